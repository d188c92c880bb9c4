//go:build ci || release

package integration

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// An application may use the port of an upstream for a moment during its start. Releasing the port causes no change in
// the mesh.
func TestEnvoy_PortInUse(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.sidecar("db", greetingServer(t))
	busy, err := net.Listen("tcp", onLoopback(0))
	m.must(err)
	defer busy.Close()
	m.sidecar("web", 1, api.Upstream{DestinationName: "db", LocalBindPort: busy.Addr().(*net.TCPAddr).Port})
	testkit.Eventually(t, "a rejected connection on Envoy's port", func() bool { return strings.Contains(m.log.String(), "the proxy rejected its configuration") })
	m.must(busy.Close())
	testkit.Eventually(t, "web calls db", func() bool { _, first := greeting(t, busy.Addr().String()); return first == "hello" })
}

// Left to itself Envoy asks less and less often, every 30 s in the end: it would not get to this number before the test gives up.
func TestEnvoy_ReconnectToTheAgent(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	cfg := testConfig(t)
	cfg.ConnectEnabled, cfg.Ports.GRPC = true, freePort(t)
	agent := start(t, cfg, nil)
	m := dialMesh(t, cfg, agent.log)
	api := m.sidecar("api", helloServer(t))
	testkit.Eventually(t, "api is configured", func() bool { return api.listens(t, 1) })
	agent.signals <- syscall.SIGTERM
	<-agent.done
	testkit.Eventually(t, "12 requests of Envoy", func() bool {
		var times int
		_, _ = fmt.Sscanf(api.stats(t, "local_agent.upstream_cx_connect_fail"), "cluster.local_agent.upstream_cx_connect_fail: %d", &times)
		return times >= 12
	})
	start(t, cfg, nil)
	testkit.Eventually(t, "the agent's address in Envoy's configuration", func() bool {
		return strings.Contains(api.stats(t, "control_plane.connected_state"), "control_plane.connected_state: 1")
	})
}

func TestSelf_SupportedEnvoyReleases(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	var port int
	m := startMesh(t, func(c *config.Config) { port = c.Ports.HTTP })
	m.register()
	self, err := m.client.Agent().Self()
	m.must(err)
	served := self["xDS"]["SupportedProxies"].(map[string]any)["envoy"].([]any)
	// Some clients accept only these minor releases.
	for _, version := range []string{"1.40.2", "1.36.2", "1.26.2", "1.25.7", "1.24.8", "1.23.10", realenvoy.Version(t)} {
		minor := version[:strings.LastIndexByte(version, '.')+1]
		if !slices.ContainsFunc(served, func(s any) bool { return strings.HasPrefix(s.(string), minor) }) {
			t.Errorf("%s is not among %v", version, served)
		}
	}
	token, _, err := m.client.ACL().TokenCreate(&api.ACLToken{ServiceIdentities: []*api.ACLServiceIdentity{{ServiceName: "web"}}}, nil)
	m.must(err)
	r, err := http.NewRequestWithContext(m.ctx, http.MethodGet, "http://"+onLoopback(port)+"/v1/agent/service/web-sidecar-proxy", nil)
	m.must(err)
	r.Header.Set("X-Consul-Token", token.SecretID)
	answer, err := http.DefaultClient.Do(r)
	m.must(err)
	_ = answer.Body.Close()
	if port := answer.Header.Get(localapi.GRPCPort); !strings.HasSuffix(m.grpc, ":"+port) || port == "" || answer.Header.Get(localapi.GRPCTLSPort) != "" {
		t.Errorf("the service hears of port %q: %v", port, answer.Header)
	}
}
