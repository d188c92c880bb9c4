package integration

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
)

// Calls follow each change of the setting, of the health and of the locality of instances. No call fails meanwhile, and open
// connections stay open.
func TestEnvoy_LocalityChanges(t *testing.T) {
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
		{"the near instance is critical", func() { m.must(m.client.Agent().EnableServiceMaintenance("api-a", "")) }, inB},
		{"the near instance is healthy", func() { m.must(m.client.Agent().DisableServiceMaintenance("api-a")) }, inA},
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
