package xds

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strconv"
	"testing"
	"weak"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// versions returns the versions of all resources.
func versions(all Resources) map[string]string {
	out := map[string]string{}
	for kind, byName := range all {
		for name, r := range byName {
			out[string(kind)+" "+name] = r.Version
		}
	}
	return out
}

// withoutInstance returns the common snapshot of all sidecars like that of s.
func withoutInstance(s *proxycfg.Snapshot) *proxycfg.Common {
	out := *s
	out.Leaf, out.Common, out.Proxy = proxycfg.Leaf{}, nil, *proxycfg.WithoutInstance(&s.Proxy)
	return proxycfg.NewCommon(&out)
}

// oddSettings are settings that are invalid, or have custom Envoy configuration.
var oddSettings = []func(*proxycfg.Snapshot){
	configured("envoy_public_listener_json", "{"), configured("envoy_public_listener_json", ownListener), configured("envoy_local_cluster_json", "{"),
	configured("protocol", 7), configured("bind_port", 70000), configured("protocol", "http"),
	func(s *proxycfg.Snapshot) { s.Proxy.Address = "10.0.0.99" },
	func(s *proxycfg.Snapshot) {
		s.Upstreams = []proxycfg.Upstream{stock(func(u *proxycfg.Upstream) {
			u.Scope, u.Protocol, u.Config = tenancy.Default, proxycfg.TCP, map[string]any{"envoy_cluster_json": "{"}
		})}
	},
	func(s *proxycfg.Snapshot) {
		s.Upstreams = []proxycfg.Upstream{stock(func(u *proxycfg.Upstream) { u.Scope, u.LocalBindAddress = tenancy.Default, "not an address" })}
	},
}

// Proxies with shared and cached resources get the same resources and errors as without, after any changes.
func TestBuilder_SharedParts(t *testing.T) {
	tier.In(t, "ci:long")
	var cache Cache
	random := rand.New(rand.NewPCG(1, 2))
	type proxy struct {
		shared, single Builder
		last           *proxycfg.Snapshot
		sent           Resources
		versions       map[string]string // of sent
	}
	old, count := Version{Major: 1, Minor: 21}, 0
	proxies := [4]proxy{}
	for i := range proxies {
		p := &proxies[i]
		p.single = Builder{Internal: i < 3, Gateway: BuildGateway}
		if i == 3 {
			p.single.Version = old
		}
		p.shared = p.single
		p.shared.Cache = &cache
	}
	for n := range 1000 {
		p, now := &proxies[random.IntN(len(proxies))], *golden[random.IntN(len(golden))].snapshot
		if other := proxies[random.IntN(len(proxies))].last; other != nil && n%8 > 0 { // a change of this proxy, or of one like another
			next := *other
			switch random.IntN(8) {
			case 0:
				next.Rules = now.Rules
			case 1:
				next.Upstreams, next.Virtual = now.Upstreams, now.Virtual
			case 2:
				next.Mesh, next.Leaf.Chain = now.Mesh, now.Proxy.ID
			case 3:
				next.Proxy.Proxy.Config = now.Proxy.Proxy.Config
			case 4:
				next.Proxy.Port, next.Proxy.Proxy.AccessLogs = 20000+n, now.Proxy.Proxy.AccessLogs
			case 5:
				oddSettings[random.IntN(len(oddSettings))](&next)
			case 6:
				next.Leaf.Chain = "leaf " + strconv.Itoa(n)
			case 7: // no change but that of the proxy
			}
			now = next
		}
		switch {
		case now.Proxy.Kind != catalog.KindConnectProxy || random.IntN(8) == 0:
			now.Common = nil
		case now.Common == nil || !reflect.DeepEqual(now.Common.Snapshot, withoutInstance(&now).Snapshot):
			now.Common = withoutInstance(&now)
		}
		single := now
		single.Common, p.last = nil, &now
		for range 2 { // the second time without custom configuration, if Envoy rejects it
			got, err := p.shared.Build(&now)
			want, wantErr := p.single.Build(&single)
			if fmt.Sprint(err) != fmt.Sprint(wantErr) || !maps.Equal(versions(got), versions(want)) {
				t.Fatalf("step %d: %v\n%v\nwant %v\n%v", n, err, versions(got), wantErr, versions(want))
			}
			if !maps.Equal(versions(p.sent), p.versions) {
				t.Fatalf("step %d changed earlier resources", n)
			}
			if p.sent, p.versions = got, versions(got); p.shared.instance != nil {
				count++
			}
			complaint := ""
			for name := range p.single.custom {
				complaint += " " + name + ": rejected"
			}
			if random.IntN(4) > 0 {
				break
			}
			if again := p.single.Rejected(complaint); again != p.shared.Rejected(complaint) {
				t.Fatalf("step %d: Rejected differs", n)
			}
		}
	}
	if count < 250 {
		t.Errorf("only %d configurations had common resources", count)
	}
	for i := range proxies {
		proxies[i].shared.Close()
	}
	if n := cache.Len(); n != 0 {
		t.Errorf("%d results are cached after the last proxy, want 0", n)
	}
}

// Common resources are built once for each snapshot, also where custom configuration prevents their use, and no builder
// keeps an earlier snapshot in memory.
func TestBuilder_CommonResourcesInMemory(t *testing.T) {
	for _, custom := range []bool{false, true} {
		var cache Cache
		var latest *commonResources
		builders, built := [2]Builder{{Cache: &cache}, {Cache: &cache}}, 0
		var first weak.Pointer[proxycfg.Upstream]
		for n := range 3 {
			s := shop(calls(stock()), intended(from("web"+strconv.Itoa(n), configentry.Allow, 9)))
			if custom {
				configured("envoy_public_listener_json", ownListener)(s)
			}
			s.Common = withoutInstance(s)
			for i := range builders {
				for renewed := range 2 {
					now := *s
					now.Leaf.Chain = "leaf " + strconv.Itoa(min(n+renewed, 1))
					if _, err := builders[i].Build(&now); err != nil {
						t.Fatal(err)
					}
					if builders[i].common != latest {
						latest, built = builders[i].common, built+1
					}
					runtime.GC()
				}
			}
			if built != n+1 {
				t.Errorf("custom configuration %v: built %d times for %d snapshots", custom, built, n+1)
			}
			if n == 0 {
				first = weak.Make(&s.Upstreams[0])
			}
		}
		if !custom && first.Value() != nil {
			t.Error("the first snapshot is still in memory")
		}
		runtime.KeepAlive(&builders)
	}
}

// The cache has the parts that a proxy uses, also those that its last builds did not touch, and no earlier ones.
func TestCache_HoldsPartsInUse(t *testing.T) {
	var cache Cache
	b, s := &Builder{Cache: &cache}, shop(calls(stock()))
	var sizes []int
	var resources Resources
	for n := range 10 {
		s = withEndpoints(s, func([]proxycfg.Endpoint) []proxycfg.Endpoint {
			return []proxycfg.Endpoint{{Address: "127.0.0.1", Port: 20000 + n, Weight: 1, Healthy: true}}
		})
		resources, _ = b.Build(s)
		sizes = append(sizes, cache.Len())
	}
	if sizes[1] != sizes[9] {
		t.Errorf("the sizes of the cache are %v, want no growth", sizes)
	}
	s.Common = withoutInstance(s) // another group
	other, _ := (&Builder{Cache: &cache}).Build(s)
	for _, name := range []string{"roots", SecretLeaf} {
		if got := other[Secret][name].Body; got == nil || got != resources[Secret][name].Body {
			t.Errorf("a new proxy does not share the secret %s", name)
		}
	}
}
