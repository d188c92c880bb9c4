package xds

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/test/support/tier"
)

// withEndpoints returns a sidecar's snapshot with the result of change for each list of endpoints.
func withEndpoints(s *proxycfg.Snapshot, change func([]proxycfg.Endpoint) []proxycfg.Endpoint) *proxycfg.Snapshot {
	out := *s
	out.Upstreams, out.Virtual = slices.Clone(s.Upstreams), slices.Clone(s.Virtual)
	for i := range len(out.Upstreams) + len(out.Virtual) {
		u := upstreamAt(&out, i)
		u.Endpoints, u.Index, u.Targets = change(slices.Clone(u.Endpoints)), u.Index+1, maps.Clone(u.Targets)
		for _, id := range slices.Sorted(maps.Keys(u.Targets)) {
			u.Targets[id] = proxycfg.Endpoints{List: change(slices.Clone(u.Targets[id].List)), Index: u.Index}
		}
	}
	out.Common = withoutInstance(&out)
	return &out
}

// A change of instances is encoded once for all calling services, and builds no cluster or listener.
func TestBuilder_EndpointsAlone(t *testing.T) {
	var cache Cache
	var builders []*Builder
	var snapshots []*proxycfg.Snapshot
	for i := range 10 {
		s := shop(calls(stock()))
		s.Proxy.Proxy.DestinationServiceName = fmt.Sprint("caller-", i)
		s.Common = withoutInstance(s)
		builders, snapshots = append(builders, &Builder{Internal: true, Cache: &cache}), append(snapshots, s)
	}
	for round := range 3 {
		before := cache.parts.Len()
		for i, b := range builders {
			snapshots[i] = withEndpoints(snapshots[i], func(list []proxycfg.Endpoint) []proxycfg.Endpoint {
				return append(list, proxycfg.Endpoint{Address: fmt.Sprint("10.9.0.", round), Port: 20000, Weight: 1, Healthy: true})
			})
			b.refs = nil // never released, so the cache has all parts that were built
			if _, err := b.Build(snapshots[i]); err != nil {
				t.Fatal(err)
			}
		}
		if built := cache.parts.Len() - before; round > 0 && built != 1 {
			t.Errorf("change %d built %d parts, want 1", round, built)
		}
	}
}

// After any changes of endpoints, each shape of a sidecar has the resources and errors of a full build.
func TestBuilder_RandomEndpoints(t *testing.T) {
	tier.In(t, "ci:long")
	random, updates := rand.New(rand.NewPCG(5, 6)), 0
	var cache Cache
	change := func(list []proxycfg.Endpoint) []proxycfg.Endpoint {
		if len(list) == 0 || random.IntN(8) == 0 {
			return append(list, proxycfg.Endpoint{Address: fmt.Sprint("10.9.0.", random.IntN(4)), Port: 20000, Weight: 1, Healthy: true})
		}
		switch e := &list[0]; random.IntN(16) {
		case 0, 1, 2, 3:
			return list[1:]
		case 4:
			e.Healthy = !e.Healthy
		case 5:
			e.Weight++
		case 6:
			e.Port++
		case 7:
			e.Overflow = random.IntN(3)
		case 8:
			e.Locality = catalog.Location{Region: "us-east-1", Zone: "us-east-1" + string(rune('a'+random.IntN(3)))}
		case 9:
			e.Address = "db.example.com"
		case 10:
			e.Dialed = []netip.AddrPort{netip.MustParseAddrPort("10.9.1.1:8080")}
		case 11:
			e.Weight, e.Standby = 0, 1+random.IntN(2)
		case 12:
			e.Part = []string{"", "new"}[random.IntN(2)]
		}
		return list
	}
	for _, g := range golden {
		s := g.snapshot
		if s.Proxy.Kind != catalog.KindConnectProxy || len(s.Upstreams)+len(s.Virtual) == 0 {
			continue
		}
		if len(s.Upstreams) > 0 && random.IntN(2) == 0 { // two upstreams with the same clusters
			both := *s
			both.Upstreams = append(slices.Clone(s.Upstreams), s.Upstreams[0])
			both.Upstreams[len(s.Upstreams)].LocalBindPort, s = 9999, &both
		}
		shared, single := &Builder{Internal: true, Cache: &cache}, &Builder{Internal: true}
		for n := range 30 {
			s = withEndpoints(s, change)
			alone, before := *s, shared.common
			alone.Common = nil
			got, err := shared.Build(s)
			want, wantErr := single.Build(&alone)
			if fmt.Sprint(err) != fmt.Sprint(wantErr) || !maps.Equal(versions(got), versions(want)) {
				t.Fatalf("%s, step %d: %v\n%v\nwant %v\n%v", g.name, n, err, versions(got), wantErr, versions(want))
			}
			if now := shared.common; before != nil && now != nil && now.builder == before.builder &&
				!EqualVersions(before.out[Endpoint], now.out[Endpoint]) {
				updates++
			}
		}
	}
	if updates < 50 {
		t.Errorf("only %d changes needed no full build", updates)
	}
}

// A new field of an endpoint has to be added to assignmentKey if it is sent, and to proxycfg.EqualEndpoints.
func TestAssignmentKey_KnowsAllFields(t *testing.T) {
	if n := reflect.TypeFor[proxycfg.Endpoint]().NumField() + reflect.TypeFor[catalog.Location]().NumField(); n != 15 {
		t.Errorf("an endpoint and its location have %d fields, want 15", n)
	}
}

// Each caller of a service builds its resources after a change of endpoints. The source address, which all tasks have, adds only a
// copy of the table of types to that: its clusters are not decoded and encoded again.
func TestBuilder_EndpointsWithLocalSource(t *testing.T) {
	allocations := func(s *proxycfg.Snapshot) float64 {
		const runs = 10
		var changes []*proxycfg.Snapshot
		for n := range runs + 2 {
			changes = append(changes, withEndpoints(s, func(list []proxycfg.Endpoint) []proxycfg.Endpoint {
				return append(list, proxycfg.Endpoint{Address: fmt.Sprint("10.9.0.", n), Port: 20000, Weight: 1, Healthy: true})
			}))
		}
		var cache Cache
		first, b := &Builder{Internal: true, Cache: &cache}, &Builder{Internal: true, Cache: &cache}
		for _, change := range changes {
			first.refs = nil // never released, so the cache has the common resources of each change
			if _, err := first.Build(change); err != nil {
				t.Fatal(err)
			}
		}
		return testing.AllocsPerRun(runs, func() {
			_, _ = b.Build(changes[0]) // the same as for first
			changes = changes[1:]
		})
	}
	without, with := allocations(shop(calls(stock()))), allocations(shop(calls(stock()), withDefaultSource))
	if without > 10 || with > without+5 {
		t.Errorf("a build takes %v allocations, and %v with a source address, want at most 10 and 5 more", without, with)
	}
}

// Settings of the same revision are not compared, which would cost each calling service more than its endpoints do.
func TestBuilder_KnownSettings(t *testing.T) {
	s := shop(calls(stock()))
	s.Common = withoutInstance(s)
	b := &Builder{Internal: true, Cache: &Cache{}}
	if _, err := b.Build(s); err != nil {
		t.Fatal(err)
	}
	full := b.common.builder

	next := withEndpoints(s, func(list []proxycfg.Endpoint) []proxycfg.Endpoint { return list })
	next.Common.ConfigIndex++ // only a comparison finds this
	next.Common = s.Common.WithEndpoints(next.Common.Snapshot)
	if _, err := b.Build(next); err != nil || b.common.builder != full {
		t.Errorf("Build() = %v, full build: %v, want none", err, b.common.builder != full)
	}
}
