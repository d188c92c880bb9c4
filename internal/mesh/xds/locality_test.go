package xds

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// zone returns the locality of a zone in a region, nil for "".
func zone(name string) *catalog.Location {
	if name == "" {
		return nil
	}
	return &catalog.Location{Region: "eu", Zone: name}
}

// inZones returns an instance for each zone.
func inZones(zones ...string) (all []proxycfg.Endpoint) {
	for i, name := range zones {
		e := proxycfg.Endpoint{Address: fmt.Sprint("10.0.0.", i+1), Port: 21000, Weight: 1, Healthy: true}
		if name != "" {
			e.Locality = *zone(name)
		}
		all = append(all, e)
	}
	return all
}

// An address that a task in another zone had before counts once, in the zone of the healthy instance.
func TestLoadAssignment_AddressInTwoZones(t *testing.T) {
	old, now := critical(inZones("a")[0]), inZones("b")[0]
	for _, list := range [][]proxycfg.Endpoint{{old, now}, {now, old}} {
		all, err := loadAssignment(&destination{endpoints: list, locality: zone("a")})
		if err != nil || len(all.Endpoints) != 3 || len(all.Endpoints[0].LbEndpoints) != 0 || len(all.Endpoints[1].LbEndpoints) != 1 {
			t.Errorf("%v, %v", all, err)
		}
	}
}

// callerIn returns a caller whose upstreams are called from a zone, and prefer instances in it.
func callerIn(t *testing.T, name string) caller {
	u := caller{t, shop()}
	u.snapshot.Proxy.Port, u.snapshot.Proxy.Locality = takePorts(t, 1)[0], &catalog.Locality{Region: "eu", Zone: name}
	return u
}

// start runs Envoy for the caller.
func (u caller) start() {
	for i := range u.snapshot.Upstreams {
		u.snapshot.Upstreams[i].Locality = zone(u.snapshot.Proxy.Locality.Zone)
	}
	resources, err := build(u.snapshot, Version{})
	if err != nil {
		u.t.Fatal(err)
	}
	startStatic(u.t, resources, nil)
}

// in returns an instance as one of a zone.
func in(name string, e proxycfg.Endpoint) proxycfg.Endpoint {
	e.Locality = *zone(name)
	return e
}

// Where requests go from each of three zones, of which a has three healthy instances, b has one, and c has none.
func TestEnvoyLocality_ThreeZones(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	const calls = 300
	list := []proxycfg.Endpoint{in("b", httpInstance(t, answers("b"))), in("c", critical(stopped(t)))}
	for range 3 {
		list = append(list, in("a", httpInstance(t, answers("a"))))
	}
	both := map[string]int{"200 a": calls * 3 / 4, "200 b": calls / 4}
	for from, want := range map[string]map[string]int{"a": {"200 a": calls}, "b": {"200 b": calls}, "c": both, "": both} {
		u := callerIn(t, from)
		at := u.add("api", proxycfg.HTTP, map[string]any{}, map[string][]proxycfg.Endpoint{"api": list})
		u.start()
		got := results(calls, 1, func(int) string { return get(t, "http://"+at) })
		t.Logf("from %q: %v", from, got)
		if !maps.EqualFunc(got, want, func(a, b int) bool { return a >= b-3 && a <= b+3 }) {
			t.Errorf("from %q: %v, want %v", from, got, want)
		}
	}
}

// Each target of a failover has its own zones, in order.
func TestEnvoyLocality_Failover(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	const calls = 50
	near := func(name, more string) string {
		return `{"Kind":"service-resolver","Name":"` + name + `","PrioritizeByLocality":{"Mode":"failover"}` + more + `}`
	}
	http := func(name string) proxycfg.Endpoint { return httpInstance(t, answers(name)) }
	tcp := func(name string) proxycfg.Endpoint { return tcpInstance(t, name) }
	u := callerIn(t, "a")
	tests := []struct {
		name       string
		api, spare []proxycfg.Endpoint
		want       string
	}{
		{"an instance in another zone comes before another service", []proxycfg.Endpoint{in("a", critical(stopped(t))), in("b", http("api b"))},
			[]proxycfg.Endpoint{in("a", http("spare a"))}, "200 api b"},
		{"the other service in the zone", []proxycfg.Endpoint{in("a", critical(stopped(t))), in("b", critical(stopped(t)))},
			[]proxycfg.Endpoint{in("b", http("spare b")), in("a", http("spare a"))}, "200 spare a"},
		{"a stopped zone whose checks pass", []proxycfg.Endpoint{in("a", stopped(t)), in("a", stopped(t)), in("a", stopped(t)), in("b", http("api b"))},
			[]proxycfg.Endpoint{in("a", http("spare a"))}, "200 api b"},
		{"a stopped service whose checks pass", []proxycfg.Endpoint{in("a", stopped(t)), in("b", stopped(t))},
			[]proxycfg.Endpoint{in("a", http("spare a"))}, "200 spare a"},
		{"a stopped zone of TCP whose checks pass", []proxycfg.Endpoint{in("a", stopped(t)), in("b", tcp("api b"))},
			[]proxycfg.Endpoint{in("a", tcp("spare a"))}, "api b"},
		{"two stopped instances of TCP", []proxycfg.Endpoint{in("a", stopped(t)), in("a", stopped(t)), in("b", tcp("api b"))},
			[]proxycfg.Endpoint{in("a", tcp("spare a"))}, "api b"},
	}
	at := make([]string, len(tests))
	for i, test := range tests {
		protocol, name, spare := proxycfg.HTTP, fmt.Sprint("api", i), fmt.Sprint("spare", i)
		if !strings.HasPrefix(test.want, "200") {
			protocol = proxycfg.TCP
		}
		at[i] = u.add(name, protocol, map[string]any{}, map[string][]proxycfg.Endpoint{name: test.api, spare: test.spare},
			near(name, `,"Failover":{"*":{"Service":"`+spare+`"}}`), near(spare, ""))
	}
	u.start()
	for i, test := range tests {
		got := results(calls, 1, func(int) string {
			if strings.HasPrefix(test.want, "200") {
				return get(t, "http://"+at[i])
			}
			return read(at[i])
		})
		t.Logf("%s: %v", test.name, got)
		if got[test.want] < calls {
			t.Errorf("%s: %v, want %q", test.name, got, test.want)
		}
	}
}

// Requests through a gateway reach the next zone too, while the instance in its own has stopped and its checks still pass.
func TestEnvoyLocality_Gateway(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	const calls = 20
	u := callerIn(t, "a")
	u.add("api", proxycfg.HTTP, map[string]any{}, map[string][]proxycfg.Endpoint{"api": {in("a", stopped(t)), in("b", httpInstance(t, answers("b")))}})
	r := toStock("/", nil)
	r.Services[0].Name = "api"
	at := takePorts(t, 1)[0]
	u.snapshot.Proxy.Kind, u.snapshot.Proxy.Address = catalog.KindAPIGateway, "127.0.0.1"
	u.snapshot.Ports = []ports.Port{{Port: at, Protocol: proxycfg.HTTP, FilterChains: []ports.FilterChain{{Name: "web", Hosts: []ports.VirtualHost{
		{Domains: []string{"*"}, Routes: []ports.Route{r}},
	}}}}}
	u.start()
	got := results(calls, 1, func(int) string { return get(t, fmt.Sprintf("http://127.0.0.1:%d", at)) })
	if got["200 b"] != calls {
		t.Errorf("%v", got)
	}
}
