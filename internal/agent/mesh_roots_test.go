package agent

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/testkit"
)

// A starting server without a leader has not applied its log with the mesh CA. It must still accept client agents,
// since they would otherwise assume that their certificates are invalid.
func TestStart_ClientAgentCertificates(t *testing.T) {
	t.Parallel()
	authority := newAuthority(t)
	servers := threeServers(t)
	for i := range servers {
		servers[i].ConnectEnabled, servers[i].AutoEncrypt.AllowTLS = true, true
		servers[i].TLS.InternalRPC = writeRPC(t, t.TempDir(), authority, authority)
	}
	all := startAll(t, servers)
	agent := testConfig(t)
	agent.NodeName, agent.Server, agent.Bootstrap, agent.AutoEncrypt.TLS = "task1", false, false, true
	agent.ACL.Tokens.Agent = management
	agent.Encrypt, agent.EncryptVerifyIn, agent.EncryptVerifyOut = servers[0].Encrypt, true, true
	agent.RetryJoin = servers[0].RetryJoin
	agent.Ports.Server = servers[0].Ports.Server
	agent.TLS.InternalRPC = config.TLSListener{CAFile: servers[0].TLS.InternalRPC.CAFile, VerifyOutgoing: true, VerifyServerHostname: true}
	client := start(t, agent, nil)

	for _, r := range all {
		r.signals <- syscall.SIGTERM
		if err := <-r.done; !errors.Is(err, ErrStopped) {
			t.Fatalf("a server ended with %v", err)
		}
	}
	launch(t, servers[0], Options{})
	testkit.Eventually(t, "the agent joins", func() bool {
		status, text := call(t, agent, http.MethodGet, "/v1/status/peers", "")
		return status == http.StatusOK && strings.Contains(text, fmt.Sprint(servers[0].Ports.Server))
	})
	if log := client.log.String(); strings.Contains(log, "rejected this agent's certificate") {
		t.Errorf("the agent doubts its certificate:\n%s", log)
	}
}
