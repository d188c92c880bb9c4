//go:build ci || release

package integration

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/clitest"
	"github.com/lictor/lictor/internal/cli/consul/troubleshoot"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// finds waits until a troubleshoot command about a proxy prints all lines.
func (m *meshAgent) finds(s sidecar, command string, lines ...string) {
	m.Helper()
	w := clitest.Environment{Root: troubleshoot.Commands()[0], Env: map[string]string{"CONSUL_HTTP_ADDR": m.address, "CONSUL_HTTP_TOKEN": management}}
	var got clitest.Result
	m.Cleanup(func() {
		if m.Failed() {
			m.Logf("%s: exit code %d\n%s%s", command, got.Code, got.Out, got.Err)
		}
	})
	testkit.Eventually(m.T, fmt.Sprintf("%s finds %q", command, lines), func() bool {
		got = w.Run(m.T, append(strings.Fields(command), "-envoy-admin-endpoint", s.admin)...)
		for _, line := range lines {
			if !strings.Contains(got.Out, line) {
				return false
			}
		}
		return got.Code == 0 && got.Err == ""
	})
}

func TestEnvoy_TroubleshootCauses(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.sidecar("api", helloServer(t))
	m.instance("127.0.0.9", api.HealthCritical)
	busy, err := net.Listen("tcp", onLoopback(0))
	m.must(err)
	defer busy.Close()
	bound := func(name string, port int) api.Upstream {
		return api.Upstream{DestinationName: name, LocalBindPort: port}
	}
	toGone := freePort(t)
	web := m.sidecar("web", 1, bound("api", freePort(t)), bound("gone", toGone), bound("nobody", freePort(t)), bound("blocked", busy.Addr().(*net.TCPAddr).Port))

	m.finds(web, "upstreams", "==> Upstreams (explicit upstreams only) (3)\napi\ngone\nnobody\n==> Upstreams IPs (transparent proxy only) (0)\n")
	m.finds(web, "proxy -upstream-envoy-id api", "==> Validation\n ✓ Certificates are valid\n", " ✓ Envoy has detected 0 connection failure(s)\n",
		" ✓ Listener for upstream \"api\" found\n ✓ Cluster \"api.default.dc1.internal.", " ✓ Healthy endpoints for cluster \"api.default.dc1.internal.",
		" ! A request from \"web\" does not reach \"api\"\n", "   -> To change it: consul intention create -allow web api\n")
	m.setIntention("web", "api", api.IntentionActionAllow)
	m.finds(web, "proxy -upstream-envoy-id api", " ! It is not known whether a request from \"web\" reaches \"api\"\n",
		"rejected a part of its configuration") // the listener of another upstream
	m.finds(web, "proxy -upstream-envoy-id blocked", " ! Envoy has 1 rejected configurations\n   -> listener blocked:", "cannot bind",
		" ! No listener for upstream \"blocked\" found\n   -> Envoy rejected the listener, see above\n")
	m.finds(web, "proxy -upstream-envoy-id other", " ! No listener for upstream \"other\" found\n", "Envoy has these upstreams: api, gone, nobody\n")
	m.finds(web, "proxy -upstream-envoy-id nobody", " ! No healthy endpoints for cluster \"nobody.default.",
		"   -> The upstream has no instance with a sidecar proxy, or the proxy's token cannot read any. ")

	_, err = m.client.Catalog().Register(&api.CatalogRegistration{Node: "elsewhere", Address: "127.0.0.1", Service: &api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: "gone-proxy", Service: "gone-proxy", Port: freePort(t), Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "gone"},
	}}, nil)
	m.must(err)
	m.finds(web, "proxy -upstream-envoy-id gone", " ✓ Healthy endpoints for cluster \"gone.default.")
	httpStatus("http://" + onLoopback(toGone))
	m.finds(web, "proxy -upstream-envoy-id gone", " ! Envoy has detected ", "   -> 127.0.0.1:")
}

func TestEnvoy_TroubleshootDiscoveryChain(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setProtocol("api", "http")
	m.setProtocol("spare", "http")
	m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "api", Failover: map[string]api.ServiceResolverFailover{"*": {Service: "spare"}}})
	m.instance("127.0.0.9", api.HealthCritical)
	m.sidecar("spare", helloServer(t))
	web := m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: freePort(t)})
	m.finds(web, "proxy -upstream-envoy-id api", " ✓ Route for upstream \"api\" found\n", " ! No healthy endpoints for cluster \"api.default.",
		"   -> Instance 127.0.0.9:21000 has a critical health check", " ✓ Healthy endpoints for cluster \"spare.default.")
}

func TestEnvoy_TroubleshootVirtualIPs(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.sidecar("api", helloServer(t))
	var ip struct{ Address string }
	testkit.Eventually(t, "api has a virtual address", func() bool {
		_, err := m.client.Raw().Query("/v1/internal/service-virtual-ip/api", &ip, nil)
		return err == nil && ip.Address != ""
	})
	plain := m.sidecar("plain", 1)
	web := m.sidecarAt("web", 1, freePort(t), api.AgentServiceConnectProxyConfig{
		Mode: api.ProxyModeTransparent, TransparentProxy: &api.TransparentProxyConfig{OutboundListenerPort: freePort(t)},
	})
	call := "proxy -upstream-ip " + ip.Address
	m.finds(plain, call, "   -> This is the address of api, but the proxy is not transparent")
	m.finds(web, call,
		" ! No listener for upstream \""+ip.Address+"\" found\n   -> This is the address of api, but intentions deny calls from web\n",
		"   -> To change it: consul intention create -allow web api\n")
	m.finds(web, "proxy -upstream-ip 240.0.0.77", "   -> No service has this address.")
	m.finds(web, "proxy -upstream-ip 10.0.0.1", "   -> The address is not the virtual IP of a service")
	m.setIntention("web", "api", api.IntentionActionAllow)
	m.finds(web, call, " ✓ Listener for upstream \"api\" found\n", " ✓ Healthy endpoints for cluster \"api.default.",
		" ✓ A request from \"web\" reaches \"api\": ")
	m.finds(web, "upstreams", "==> Upstreams (explicit upstreams only) (0)\n==> Upstreams IPs (transparent proxy only) (1)\n["+ip.Address+"] true map[api.default.dc1.internal.")
}

// A proxy gets no configuration before its registration, or without its agent.
func TestEnvoy_TroubleshootNoCertificate(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	for id, agent := range map[string]string{"unregistered": m.grpc, "alone": onLoopback(freePort(t))} {
		lost := sidecar{admin: onLoopback(freePort(t))}
		m.envoy(envoyconfig.Bootstrap{ID: id, Cluster: id, Admin: netip.MustParseAddrPort(lost.admin), Agent: envoyconfig.Agent{Addr: netip.MustParseAddrPort(agent)}})
		lines := []string{" ! Envoy has no service certificate\n", "with the ID " + id, "   -> The proxy's registration has no Upstreams."}
		if id == "alone" {
			lines = append(lines, " ! Envoy has no connection to its agent\n")
		}
		m.finds(lost, "proxy -upstream-envoy-id api", lines...)
	}
}
