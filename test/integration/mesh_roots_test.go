//go:build ci || release

package integration

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// A starting server without a leader has not applied its log with the mesh CA. It must still accept client agents,
// since they would otherwise assume that their certificates are invalid.
func TestStart_ClientAgentCertificates(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	authority := newAuthority(t)
	servers := threeServers(t)
	for i := range servers {
		servers[i].ConnectEnabled, servers[i].AutoEncrypt.AllowTLS = true, true
		servers[i].TLS.InternalRPC = writeRPC(t, t.TempDir(), authority, authority)
	}
	all := startAll(t, servers)
	client := testConfig(t)
	client.NodeName, client.Server, client.Bootstrap, client.AutoEncrypt.TLS = "task1", false, false, true
	client.ACL.Tokens.Agent = management
	client.Encrypt, client.EncryptVerifyIn, client.EncryptVerifyOut = servers[0].Encrypt, true, true
	client.RetryJoin = servers[0].RetryJoin
	client.Ports.Server = servers[0].Ports.Server
	client.TLS.InternalRPC = config.TLSListener{CAFile: servers[0].TLS.InternalRPC.CAFile, VerifyOutgoing: true, VerifyServerHostname: true}
	started := start(t, client, nil)

	for _, r := range all {
		r.signals <- syscall.SIGTERM
		if err := <-r.done; !errors.Is(err, agent.ErrStopped) {
			t.Fatalf("a server ended with %v", err)
		}
	}
	launch(t, servers[0], agent.Options{})
	testkit.Eventually(t, "the agent joins", func() bool {
		status, text := call(t, client, http.MethodGet, "/v1/status/peers", "")
		return status == http.StatusOK && strings.Contains(text, fmt.Sprint(servers[0].Ports.Server))
	})
	if log := started.log.String(); strings.Contains(log, "rejected this agent's certificate") {
		t.Errorf("the agent doubts its certificate:\n%s", log)
	}
}
