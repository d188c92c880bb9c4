package builtinproxy

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"testing"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	eds "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/xds"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// zonedService is the service api with instances in several zones, and a caller.
type zonedService struct {
	*testing.T
	agent *fakeAgent
	web   *runningProxy

	list   []proxycfg.Endpoint // guarded by the agent, as the next
	caller *catalog.Location   // nil: calls prefer no instances
}

func inZone(name string) *catalog.Location { return &catalog.Location{Region: "eu", Zone: name} }

// newZonedService starts an instance in each zone. The instances answer with their zone.
func newZonedService(t *testing.T, zones ...string) *zonedService {
	z := &zonedService{T: t, agent: newAgent(t)}
	for _, name := range zones {
		at := netip.MustParseAddrPort(z.agent.start(Config{Settings: publicFor("api", echo(t, name))}).at[PublicListener])
		z.list = append(z.list, proxycfg.Endpoint{Address: at.Addr().String(), Port: int(at.Port()), Weight: 1, Healthy: true, Locality: *inZone(name)})
	}
	z.agent.change(func() {
		z.agent.upstream = func(u *proxycfg.Upstream) { u.Endpoints, u.Locality = z.list, z.caller }
	})
	z.web = z.agent.start(Config{Settings: upstreamTo("web", "api")})
	return z
}

// calls returns how many of n calls reach each zone.
func (z *zonedService) calls(n int) map[string]int {
	z.Helper()
	got := map[string]int{}
	for range n {
		name, err := call(z.web.at["api"], "")
		if err != nil {
			z.Fatal(err)
		}
		got[name]++
	}
	return got
}

// change changes the service, and waits until eight calls reach the zones as in want.
func (z *zonedService) change(name string, do func(), want map[string]int) {
	z.Helper()
	z.agent.change(do)
	testkit.Eventually(z, name, func() bool { return maps.Equal(z.calls(8), want) })
}

// Where calls go from each of three zones, of which a has three healthy instances, b has one, and c has none.
func TestLocality_ThreeZones(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	z := newZonedService(t, "a", "a", "a", "b", "c")
	for _, test := range []struct {
		from string
		want map[string]int // of eight calls
	}{
		{"a", map[string]int{"a": 8}}, {"b", map[string]int{"b": 8}}, {"c", map[string]int{"a": 6, "b": 2}},
	} {
		z.change("calls from "+test.from, func() { z.caller, z.list[4].Healthy = inZone(test.from), false }, test.want)
		got := z.calls(400)
		t.Logf("from %s: %v", test.from, got)
		if got["a"] != 50*test.want["a"] || got["b"] != 50*test.want["b"] {
			t.Errorf("from %s: %v", test.from, got)
		}
	}
}

// Connections stay open while the setting, the health and the locality of instances change; new ones follow each change.
func TestLocality_ChangesWithOpenConnections(t *testing.T) {
	z := newZonedService(t, "a", "b")
	near, other, both := map[string]int{"a": 8}, map[string]int{"b": 8}, map[string]int{"a": 4, "b": 4}
	var open []*client
	for _, step := range []struct {
		name string
		do   func()
		want map[string]int
	}{
		{"no preference", func() {}, both},
		{"near instances are preferred", func() { z.caller = inZone("a") }, near},
		{"the near instance is critical", func() { z.list[0].Healthy = false }, other},
		{"the near instance is healthy", func() { z.list[0].Healthy = true }, near},
		{"the near instance is in another zone", func() { z.list[0].Locality = *inZone("c") }, both},
		{"the other instance is in the zone", func() { z.list[1].Locality = *inZone("a") }, other},
		{"the caller is in another zone", func() { z.caller = inZone("c") }, near},
		{"no preference again", func() { z.caller = nil }, both},
	} {
		z.change(step.name, step.do, step.want)
		for range 2 { // one to each instance, if both have calls
			conn, err := net.Dial("tcp", z.web.at["api"])
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			open = append(open, &client{Conn: conn, t: t})
		}
		for i, c := range open {
			if err := c.checkAnswer(); err != nil {
				t.Errorf("%s: connection %d: %v", step.name, i, err)
			}
		}
	}
}

// Calls reach random instances in the same order as with Envoy.
func TestHealthyGroups_SameAsEnvoy(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	locality := func() catalog.Location {
		return catalog.Location{Region: []string{"", "eu", "us"}[random.IntN(3)], Zone: []string{"", "a", "b"}[random.IntN(3)]}
	}
	for range 300 {
		from := locality()
		u := proxycfg.Upstream{Upstream: catalog.Upstream{DestinationName: "api", LocalBindPort: 9000}, Scope: tenancy.Default, Protocol: proxycfg.TCP}
		if random.IntN(4) > 0 {
			u.Locality = &from
		}
		for i := range random.IntN(8) {
			u.Endpoints = append(u.Endpoints, proxycfg.Endpoint{
				Address: fmt.Sprint("10.0.0.", i), Port: 21000, Weight: random.IntN(3), Healthy: random.IntN(3) > 0, Locality: locality(),
			})
		}
		var got [][]string
		for _, group := range healthyGroups(u.Endpoints, u.Locality) {
			var addresses []string
			for _, instance := range group {
				addresses = append(addresses, instance.Address)
			}
			got = append(got, addresses)
		}
		if want := envoyGroups(t, u); !reflect.DeepEqual(got, want) {
			t.Fatalf("from %v to %+v: %v, Envoy has %v", u.Locality, u.Endpoints, got, want)
		}
	}
}

// envoyGroups returns the addresses of healthy endpoints in Envoy's configuration, by priority.
func envoyGroups(t *testing.T, u proxycfg.Upstream) (groups [][]string) {
	t.Helper()
	all, err := (&xds.Builder{}).Build(&proxycfg.Snapshot{
		Proxy:      catalog.Service{Kind: catalog.KindConnectProxy, ID: "web-proxy", Port: 21000, Scope: tenancy.Default, Proxy: catalog.Proxy{DestinationServiceName: "web"}},
		Datacenter: "dc1", TrustDomain: clusterID + ".consul", Upstreams: []proxycfg.Upstream{u},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, r := range all[xds.Endpoint] {
		list := &eds.ClusterLoadAssignment{}
		if err := r.Body.UnmarshalTo(list); err != nil {
			t.Fatal(err)
		}
		if name == "local_app" {
			continue
		}
		for i, l := range list.Endpoints {
			if int(l.Priority) != i {
				t.Fatalf("priority %d at %d", l.Priority, i)
			}
			var healthy []string
			for _, e := range l.LbEndpoints {
				if at := e.GetEndpoint().Address.GetSocketAddress(); e.HealthStatus == core.HealthStatus_HEALTHY {
					healthy = append(healthy, net.JoinHostPort(at.Address, fmt.Sprint(at.GetPortValue())))
				}
			}
			if len(healthy) > 0 {
				groups = append(groups, healthy)
			}
		}
	}
	return groups
}
