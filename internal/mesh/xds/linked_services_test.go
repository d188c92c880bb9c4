package xds

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// serverNamesOf returns the SNI names of all filter chains, and fails if Envoy would reject the listener.
func serverNamesOf(t *testing.T, all Resources) map[string]string {
	t.Helper()
	var ways map[string]string
	for _, r := range all[Listener] {
		l := &listener.Listener{}
		if err := r.Body.UnmarshalTo(l); err != nil {
			t.Fatal(err)
		}
		if l.GetInternalListener() != nil {
			continue
		}
		ways = map[string]string{} // all listeners have the same chains
		for _, c := range l.FilterChains {
			for _, name := range c.FilterChainMatch.ServerNames {
				if other, taken := ways[name]; taken || strings.Contains(strings.TrimPrefix(name, "*."), "*") {
					t.Errorf("%q leads to %q and %q", name, other, c.Name)
				}
				ways[name] = c.Name
			}
		}
	}
	return ways
}

// A user with write access to the defaults of one service must not receive connections for another service or break the
// gateway.
func TestAttack_ExternalSNIOfAnotherService(t *testing.T) {
	db := "db.default.dc1.internal." + trustDomain
	billing := "billing" + strings.TrimPrefix(db, "db")
	for external, wrong := range map[string]bool{
		"Billing.example": false, "": false, strings.ToUpper(billing): false, "v1." + billing: false,
		"v1.billing.example": false, db: true, "v1." + db: true, "*." + db: true, "*": true, "a*.example": true, "far.example": true,
	} {
		all, err := build(gateway(func(s *proxycfg.Snapshot) { s.Linked[0].ExternalSNI, s.Linked[1].ExternalSNI = "far.example", external }), Version{})
		if (err != nil) != wrong {
			t.Errorf("%q: %v", external, err)
		}
		ways := serverNamesOf(t, all)
		if ways[db] != db || ways["far.example"] != db || ways[billing] != billing || ways["v1."+db] != "" {
			t.Errorf("%q: %v", external, ways)
		}
		if external == "Billing.example" && ways["billing.example"] != billing {
			t.Errorf("%q is not reachable: %v", external, ways)
		}
	}
}

// Proxies of older releases call v1.db by the name of the subset v1 of db.
func TestTerminatingGateway_ServiceNamedLikeASubset(t *testing.T) {
	const domain = ".default.dc1.internal." + trustDomain
	for _, ofSubset := range []bool{false, true} {
		all, err := build(gateway(func(s *proxycfg.Snapshot) {
			s.Linked[1] = linked("v1.db", proxycfg.TCP, "10.0.0.4")
			s.Linked[1].NameOfSubset = ofSubset
		}), Version{})
		if err != nil {
			t.Fatal(err)
		}
		ways := serverNamesOf(t, all)
		if ways["*.v1.db"+domain] != "_.v1.db"+domain || ways["*.db"+domain] != "db"+domain || (ways["v1.db"+domain] == "") != ofSubset {
			t.Errorf("with such a subset %v: %v", ofSubset, ways)
		}
	}
}

// The same for mesh gateways, where each name has a cluster.
func TestMeshGateway_ServiceNamedLikeASubset(t *testing.T) {
	const domain = ".default.dc1.internal." + trustDomain
	service, subset := proxycfg.Endpoint{Address: "10.0.0.1", Port: 1, Healthy: true}, proxycfg.Endpoint{Address: "10.0.0.2", Port: 2, Healthy: true}
	for _, withSubset := range []bool{false, true} {
		all, err := build(gateway(func(s *proxycfg.Snapshot) {
			s.Proxy.Kind, s.Linked = catalog.KindMeshGateway, nil
			s.Upstreams = []proxycfg.Upstream{
				{Upstream: catalog.Upstream{DestinationName: "v1.db"}, Scope: tenancy.Default, Endpoints: []proxycfg.Endpoint{service}},
				{Upstream: catalog.Upstream{DestinationName: "db"}, Scope: tenancy.Default},
			}
			if withSubset {
				s.Upstreams[1].Targets = map[string]proxycfg.Endpoints{"v1": {List: []proxycfg.Endpoint{subset}}}
			}
		}), Version{})
		if err != nil {
			t.Fatal(err)
		}
		at := func(name string) string {
			r, found := all[Endpoint][name+domain]
			if !found {
				t.Fatalf("there is no cluster %s", name)
			}
			l := &endpoint.ClusterLoadAssignment{}
			if err := r.Body.UnmarshalTo(l); err != nil {
				t.Fatal(err)
			}
			return l.Endpoints[0].LbEndpoints[0].GetEndpoint().Address.GetSocketAddress().Address
		}
		if got := at("_.v1.db"); got != service.Address {
			t.Errorf("with such a subset %v: the service v1.db is at %s, want %s", withSubset, got, service.Address)
		}
		if withSubset && at("v1.db") != subset.Address {
			t.Errorf("the subset v1 of db is at %s, want %s", at("v1.db"), subset.Address)
		}
	}
}

func TestGateway_AllAddresses(t *testing.T) {
	at := func(address string) map[string]any { return map[string]any{"address": address, "port": 8443} }
	all, err := build(gateway(configured("envoy_gateway_bind_tagged_addresses", true), configured("envoy_gateway_bind_addresses",
		map[string]any{"default": at("10.0.0.8"), "wan": at("10.0.0.9"), "same": at("10.0.0.7")})), Version{})
	if all = withoutRules(all); err != nil || len(all[Listener]) != 4 {
		t.Errorf("%d listeners: %v", len(all[Listener]), err)
	}
}

// anyLinked returns a gateway with unusual but valid linked services.
func anyLinked(r *rand.Rand) *proxycfg.Snapshot {
	return gateway(func(s *proxycfg.Snapshot) {
		s.Linked = nil
		one := func(all ...string) string { return all[r.IntN(len(all))] }
		for i := range r.IntN(6) {
			l := linked(fmt.Sprintf("%s%d", one("db", "Billing.v", "a_b-"), i), one(proxycfg.TCP, proxycfg.HTTP, proxycfg.HTTP2, proxycfg.GRPC), "10.0.0.3")
			l.Scope = tenancy.Scope{Partition: one("default", "team"), Namespace: one("default", "blue")}
			l.ExternalSNI = one("", "", "far.example", "*", "*.example", "a*", "db0.default.dc1.internal."+trustDomain, "Far.Example")
			l.Endpoints = nil
			for range r.IntN(4) {
				l.Endpoints = append(l.Endpoints, proxycfg.Endpoint{
					Address: one("10.0.0.1", "2001:db8::1", "db.example", "DB.example", "b ad", ""), Port: r.IntN(3), Weight: r.IntN(3), Healthy: r.IntN(3) > 0,
				})
			}
			l.Config = map[string]any{"limits": map[string]any{"max_connections": r.IntN(2)}}
			l.DefaultAllow = r.IntN(2) == 0
			s.Linked = append(s.Linked, l)
		}
		s.Proxy.Address = one("", "10.0.0.7", "gateway.example")
		s.Proxy.TaggedAddresses["lan"] = catalog.ServiceAddress{Address: one("", "10.0.0.7", "10.0.0.8"), Port: 8443}
		configured("envoy_gateway_bind_tagged_addresses", r.IntN(2) == 0)(s)
		configured("envoy_dns_discovery_type", one("STRICT_DNS", "LOGICAL_DNS"))(s)
	})
}

func TestEnvoyTerminatingGateway_RandomServices(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	for seed := range uint64(25) {
		all, _ := (&Builder{Internal: seed%2 == 0, Gateway: BuildGateway}).Build(anyLinked(rand.New(rand.NewPCG(seed, 0))))
		serverNamesOf(t, all)
		if complaint := validationError(t, all); complaint != "" {
			t.Errorf("seed %d: %s", seed, complaint)
		}
	}
}

// Services registered before the length limit for names stay reachable.
func TestUpstream_LongServerName(t *testing.T) {
	u := stock()
	u.DestinationName = strings.Repeat("x", 250)
	all, err := build(shop(func(s *proxycfg.Snapshot) { s.Upstreams = []proxycfg.Upstream{u} }), Version{})
	if err != nil {
		t.Fatal(err)
	}
	for name, r := range all[Cluster] {
		c := &cluster.Cluster{}
		if err := r.Body.UnmarshalTo(c); err != nil {
			t.Fatal(err)
		}
		if err := c.ValidateAll(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if c.TransportSocket == nil {
			continue
		}
		context := &tls.UpstreamTlsContext{}
		if err := c.TransportSocket.GetTypedConfig().UnmarshalTo(context); err != nil {
			t.Fatal(err)
		}
		if err := context.ValidateAll(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
