//go:build ci || release

package integration

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Upstreams at localhost work over IPv4 whatever holds their port on ::1, and also on a machine without IPv6.
func TestEnvoy_UpstreamsOnIPv6Loopback(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	plain, named, taken, twice := freePort(t), freePort(t), freePort(t), freePort(t)
	onIPv6 := func(port int) string { return fmt.Sprintf("[::1]:%d", port) }
	upstreams := []api.Upstream{
		{DestinationName: "db", LocalBindPort: plain}, {DestinationName: "db", LocalBindPort: named, LocalBindAddress: "localhost"},
		{DestinationName: "db", LocalBindPort: taken}, {DestinationName: "db", LocalBindPort: twice},
	}
	want := []string{onLoopback(plain), onLoopback(named), onLoopback(taken), onLoopback(twice)}
	if other, err := net.Listen("tcp", onIPv6(taken)); err == nil {
		defer other.Close()
		upstreams = append(upstreams, api.Upstream{DestinationName: "db", LocalBindPort: twice, LocalBindAddress: "::1"})
		want = append(want, onIPv6(plain), onIPv6(named), onIPv6(twice))
	}
	m.sidecar("db", greetingServer(t))
	web := m.sidecar("web", 1, upstreams...)
	for _, address := range want {
		testkit.Eventually(t, "a call to "+address, func() bool { _, first := greeting(t, address); return first == "hello" })
	}
	testkit.Eventually(t, "all listeners", func() bool { return web.listens(t, len(upstreams)+1) })
}

// A dual-stack instance is called at its IPv4 address, unless the caller prefers IPv6.
func TestEnvoy_DualStackInstance(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	public := freePort(t)
	m.sidecarAt("db", greetingServer(t), public, api.AgentServiceConnectProxyConfig{Config: map[string]any{"bind_address": "::"}})
	proxy, _, err := m.client.Agent().Service("db-sidecar-proxy", nil)
	m.must(err)
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
		Kind: proxy.Kind, ID: proxy.ID, Name: proxy.Service, Address: "127.0.0.1", Port: public, Proxy: proxy.Proxy,
		TaggedAddresses: map[string]api.ServiceAddress{"lan_ipv6": {Address: "::1", Port: public}},
	}))
	for name, host := range map[string]string{"default": "127.0.0.1", "ipv6": "[::1]"} {
		upstream := freePort(t)
		caller := m.sidecarAt(name, 1, freePort(t), api.AgentServiceConnectProxyConfig{
			Config: map[string]any{"prefer_ipv6": name == "ipv6"}, Upstreams: []api.Upstream{{DestinationName: "db", LocalBindPort: upstream}},
		})
		testkit.Eventually(t, "a call to "+host, func() bool { _, first := greeting(t, onLoopback(upstream)); return first == "hello" })
		got := responseOf(http.DefaultClient, "http://"+caller.admin+"/clusters")
		if !strings.Contains(got, fmt.Sprintf("::%s:%d::", host, public)) {
			t.Errorf("the caller %s has no endpoint at %s:\n%.2000s", name, host, got)
		}
	}
}
