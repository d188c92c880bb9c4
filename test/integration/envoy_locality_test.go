//go:build ci || release

package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Calls follow each change of the setting, of the health and of the locality of instances. No call fails meanwhile, and open
// connections stay open.
func TestEnvoy_LocalityChanges(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	register := map[string]func(zone string){} // registers an instance again, by ID
	for _, service := range []string{"api", "db"} {
		for _, zone := range []string{"a", "b"} {
			s := api.AgentServiceRegistration{ID: service + "-" + zone, Name: service, Locality: &api.Locality{Region: "eu", Zone: zone}}
			if service == "api" {
				s.Port = upgradeServerOf(t, zone)
			} else {
				s.Port = greetingServer(t)
			}
			public := freePort(t)
			m.sidecarOf(s, public, api.AgentServiceConnectProxyConfig{})
			register[s.ID] = func(zone string) {
				again := s
				again.Locality = &api.Locality{Region: "eu", Zone: zone}
				again.Connect = &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
					Address: "127.0.0.1", Port: public, Checks: api.AgentServiceChecks{{Name: "lives", AliasService: s.ID}}, Proxy: &api.AgentServiceConnectProxyConfig{},
				}}
				m.must(m.client.Agent().ServiceRegister(&again))
			}
		}
	}
	toAPI, toDB := freePort(t), freePort(t)
	m.sidecarOf(api.AgentServiceRegistration{ID: "web", Name: "web", Port: 1, Locality: &api.Locality{Region: "eu", Zone: "a"}}, freePort(t),
		api.AgentServiceConnectProxyConfig{Upstreams: []api.Upstream{{DestinationName: "api", LocalBindPort: toAPI}, {DestinationName: "db", LocalBindPort: toDB}}})
	url, caller := "http://"+onLoopback(toAPI)+"/", &http.Client{Transport: &http.Transport{}, Timeout: soon}
	t.Cleanup(caller.CloseIdleConnections)
	zones := func() string { // of 20 calls
		got := map[string]bool{}
		for range 20 {
			got[responseOf(caller, url)] = true
		}
		return fmt.Sprint(got)
	}
	const inA, inB, both = "map[a:true]", "map[b:true]", "map[a:true b:true]"
	testkit.Eventually(t, "calls reach both zones", func() bool { return zones() == both })
	var open []net.Conn
	testkit.Eventually(t, "connections to db", func() bool {
		c, first := greeting(t, onLoopback(toDB))
		if first == "hello" {
			open = append(open, c)
		}
		return len(open) == 4 // to both instances
	})
	for range 4 {
		c := upgradedConn(t, onLoopback(toAPI))
		if c == nil {
			t.Fatal("api accepts no upgrade")
		}
		open = append(open, c)
	}
	lost := m.callContinuously(url)
	prefer := func(mode string) func() {
		return func() {
			m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", PrioritizeByLocality: &api.ServiceResolverPrioritizeByLocality{Mode: mode}})
		}
	}
	for _, step := range []struct {
		name string
		do   func()
		want string
	}{
		{"near instances are preferred", prefer("failover"), inA},
		{"the near instances are critical", func() { // they leave Envoy's clusters, but keep their connections
			m.must(m.client.Agent().EnableServiceMaintenance("db-a", ""))
			m.must(m.client.Agent().EnableServiceMaintenance("api-a", ""))
		}, inB},
		{"the near instances are healthy", func() {
			m.must(m.client.Agent().DisableServiceMaintenance("db-a"))
			m.must(m.client.Agent().DisableServiceMaintenance("api-a"))
		}, inA},
		{"the near instances are in another zone", func() { register["api-a"]("c"); register["db-a"]("c") }, both},
		{"the other instances are in the zone", func() { register["api-b"]("a"); register["db-b"]("a") }, inB},
		{"no preference", prefer("none"), both},
	} {
		step.do()
		testkit.Eventually(t, step.name, func() bool { return zones() == step.want })
		for i, c := range open {
			if !echoes(c) {
				t.Errorf("%s: connection %d has ended", step.name, i)
			}
		}
	}
	if n := lost(); n > 0 {
		t.Errorf("%d calls failed", n)
	}
}

// A zone with more callers than instances keeps only a part of its calls, which follows the callers.
func TestLocality_Overflow(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	for _, builtIn := range []bool{true, false} {
		t.Run(fmt.Sprintf("built-in proxy %v", builtIn), func(t *testing.T) {
			if !builtIn {
				realenvoy.Path(t)
			}
			m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
			register := func(id, name string, port int, upstreams ...api.Upstream) {
				m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
					ID: id, Name: name, Port: port, Locality: &api.Locality{Region: "eu", Zone: id[len(id)-1:]},
					Connect: &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
						Address: "127.0.0.1", Port: freePort(t), Checks: api.AgentServiceChecks{{Name: "lives", AliasService: id}},
						Proxy: &api.AgentServiceConnectProxyConfig{Upstreams: upstreams},
					}},
				}))
			}
			for _, id := range []string{"db-1a", "db-1b", "db-2b", "db-3b"} {
				register(id, "db", serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) { _, _ = io.WriteString(c, id) }).(*net.TCPAddr).Port)
				m.runBuiltIn(id+"-sidecar-proxy", "db")
			}
			port := freePort(t)
			register("web-a", "web", 1, api.Upstream{DestinationName: "db", LocalBindPort: port})
			register("web-b", "web", 1)
			if builtIn {
				m.runBuiltIn("web-a-sidecar-proxy", "web")
			} else {
				m.envoy(envoyconfig.Bootstrap{ID: "web-a-sidecar-proxy", Cluster: "web", Token: management})
			}
			// localCalls returns how many of 40 calls stay in the zone, or -1 if one fails.
			localCalls := func() (local int) {
				for range 40 {
					c, id := greeting(t, onLoopback(port))
					if id == "" {
						return -1
					}
					_ = c.Close()
					if id == "db-1a" {
						local++
					}
				}
				return local
			}
			expect := func(what string, want int) {
				t.Helper()
				testkit.Eventually(t, fmt.Sprintf("%s: %d of 40 calls stay in the zone", what, want), func() bool {
					local := localCalls()
					return local >= want-2 && local <= want+2
				})
				// One of many samples can match by chance, or because the share changes during it.
				if local := localCalls(); local < want-4 || local > want+4 {
					t.Errorf("%s: %d of the next 40 calls stay in the zone, want %d", what, local, want)
				}
			}
			mode := func(name string) *api.ServiceResolverPrioritizeByLocality {
				return &api.ServiceResolverPrioritizeByLocality{Mode: name}
			}
			m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", PrioritizeByLocality: mode("proportional")})
			expect("half of the callers, a quarter of the instances", 20)
			m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", PrioritizeByLocality: mode("failover")})
			expect("failover", 40)
			m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "db", PrioritizeByLocality: mode("proportional")})
			expect("a resolver", 20)
			register("web-2b", "web", 1)
			expect("a third of the callers", 30)
			if order := fmt.Sprint(m.explain("source=web&destination=db").Order); !strings.Contains(order, "25% of the calls overflow") {
				t.Errorf("explain = %s, want the part that leaves the zone", order)
			}
		})
	}
}
