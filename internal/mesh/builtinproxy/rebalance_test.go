package builtinproxy

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// pool is a caller with kept-alive connections to the tasks stable and canary.
type pool struct {
	*fakeAgent
	t              *testing.T
	web            *runningProxy
	stable, canary []proxycfg.Endpoint
	clients        []*poster
	clock          clock
	stableTask     *httpTask
}

const poolSize = 20

func newPool(t *testing.T) *pool {
	p := &pool{fakeAgent: newAgent(t), t: t}
	p.stableTask = startHTTPTask(t, p.fakeAgent, "stable", echoBody)
	p.stable = endpoint(p.stableTask.address)
	p.canary = endpoint(startHTTPTask(t, p.fakeAgent, "canary", echoBody).address)
	p.web = p.caller(Config{Now: p.clock.now})
	return p
}

func (p *pool) configure(edit func(*proxycfg.Upstream)) {
	p.change(func() { p.upstream = edit })
	p.setInstances(p.web)
}

// split applies the entries of docs/mesh/canary.md.
func (p *pool) split(percent float32, canary []proxycfg.Endpoint) {
	entries := map[configentry.Kind]*configentry.Entry{
		configentry.KindServiceDefaults: {ServiceDefaults: &configentry.ServiceDefaults{Protocol: "http"}},
		configentry.KindServiceResolver: {ServiceResolver: &configentry.ServiceResolver{
			DefaultSubset: "stable", Subsets: map[string]configentry.ResolverSubset{"stable": {}, "canary": {}},
			Failover: map[string]*configentry.ServiceFailover{"canary": {ServiceSubset: "stable"}},
		}},
		configentry.KindServiceSplitter: {ServiceSplitter: &configentry.ServiceSplitter{Splits: []configentry.ServiceSplit{
			{Weight: 100 - percent, ServiceSubset: "stable"}, {Weight: percent, ServiceSubset: "canary"},
		}}},
	}
	find := func(k configentry.Kind, _ tenancy.Scope, _ string) (*configentry.Entry, error) {
		return entries[k], nil
	}
	chain, err := discoverychain.Compile(find, discoverychain.Request{
		Service: configentry.Service{Name: "api", Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: clusterID + ".consul",
	})
	p.must(err)
	p.configure(func(u *proxycfg.Upstream) {
		u.Chain = chain
		u.Targets = map[string]proxycfg.Endpoints{
			"stable.api.default.default.dc1": {List: p.stable}, "canary.api.default.default.dc1": {List: canary},
		}
	})
}

// canaryPercent makes ten calls on each connection, in five seconds of the proxy's clock.
func (p *pool) canaryPercent() float64 {
	const calls = 10 * poolSize
	got := 0
	for i := range calls {
		if len(p.clients) < poolSize {
			p.clients = append(p.clients, newPoster(p.t, p.web.at["api"]))
		}
		p.clock.advance(5 * time.Second / calls)
		task, err := p.clients[i%poolSize].post("id", i%poolSize)
		p.must(err)
		if task == "canary" {
			got++
		}
	}
	return 100 * float64(got) / calls
}

// expect allows for the leads of the balancer. At 0 and 100 % not one call may go elsewhere.
func (p *pool) expect(want int) {
	p.t.Helper()
	margin := float64(min(10, want/2, (100-want)/2))
	if margin > 0 {
		p.canaryPercent()
	}
	if got := p.canaryPercent(); math.Abs(got-float64(want)) > margin {
		p.t.Errorf("the canary gets %.1f %% of the calls, want %d %%", got, want)
	}
}

func TestRebalance_StepsOfCanary(t *testing.T) {
	p := newPool(t)
	for _, percent := range []int{0, 10, 50, 100, 10, 0} {
		p.split(float32(percent), p.canary)
		p.expect(percent)
	}
}

func TestRebalance_WeightsOfInstances(t *testing.T) {
	p := newPool(t)
	for _, percent := range []int{10, 50, 90} {
		both := slices.Concat(p.stable, p.canary)
		both[0].Weight, both[1].Weight = 100-percent, percent
		p.configure(func(u *proxycfg.Upstream) { u.Endpoints = both })
		p.expect(percent)
	}
}

func TestRebalance_ReturnsFromFailover(t *testing.T) {
	p := newPool(t)
	p.split(100, nil)
	p.expect(0)
	p.split(100, p.canary)
	p.expect(100)

	late := sockettest.UnusedAddress(t) // its checks pass all the time
	p.split(100, endpoint(late))
	p.expect(0)
	settings := publicFor("api", startHTTPTask(t, p.fakeAgent, "canary", echoBody).Listener.Addr().String())
	settings.Public.Bind.Addr = late
	p.start(Config{Settings: settings, Drain: 1})
	testkit.Eventually(t, "all calls at the instance that had failed", func() bool { return p.canaryPercent() == 100 })
}

func TestRebalance_ReturnsToOwnZone(t *testing.T) {
	p := newPool(t)
	p.stable[0].Locality = catalog.Location{Region: "r", Zone: "far"}
	p.canary[0].Locality = catalog.Location{Region: "r", Zone: "own"}
	for _, percent := range []int{100, 0, 100} {
		both := slices.Concat(p.stable, p.canary)
		both[1].Healthy = percent > 0
		p.configure(func(u *proxycfg.Upstream) { u.Endpoints, u.Locality = both, &both[1].Locality })
		p.expect(percent)
	}
}

func TestRebalance_InstanceJoinsOrRecovers(t *testing.T) {
	p := newPool(t)
	for _, weight := range []int{0, 1, 0, 1} {
		both := slices.Concat(p.stable, p.canary)
		both[1].Weight = weight
		p.configure(func(u *proxycfg.Upstream) { u.Endpoints = both })
		p.expect(50 * weight)
	}
}

// Connections that are near the application's idle timeout are replaced in the same round in which others move.
func TestRebalance_ReconnectsKeepTheirShare(t *testing.T) {
	p := newPool(t)
	closeAll := func() {
		p.stableTask.CloseClientConnections()
		testkit.Eventually(t, "the end of the connections", func() bool { return p.stableTask.proxy.proxy.connections.count() == 0 })
	}
	p.configure(func(u *proxycfg.Upstream) { u.Endpoints = p.stable })
	newPoster(t, p.web.at["api"]).mustReach(t, "stable")
	p.clock.advance(time.Minute)
	closeAll() // the caller learns the idle timeout

	// The pool begins without links. Only the close of a withdrawn instance does not reach its clients after closeDelay.
	p.expect(0)
	p.configure(func(u *proxycfg.Upstream) { u.Endpoints = p.canary })
	closeAll()
	for _, weight := range []int{1, 0, 1, 0, 1} {
		both := slices.Concat(p.stable, p.canary)
		both[1].Weight = weight
		p.configure(func(u *proxycfg.Upstream) { u.Endpoints = both })
		p.expect(50 * weight)
		p.clock.advance(time.Minute)
	}
}

// The checks of the instance pass all the time.
func TestRebalance_FailedInstanceRecovers(t *testing.T) {
	p := newPool(t)
	late := sockettest.UnusedAddress(t)
	p.configure(func(u *proxycfg.Upstream) { u.Endpoints = slices.Concat(p.stable, endpoint(late)) })
	p.expect(0)
	p.expect(0)
	settings := publicFor("api", startHTTPTask(t, p.fakeAgent, "canary", echoBody).Listener.Addr().String())
	settings.Public.Bind.Addr = late
	p.start(Config{Settings: settings, Drain: 1})
	testkit.Eventually(t, "half of the calls at the instance that had failed", func() bool { return math.Abs(p.canaryPercent()-50) <= 5 })
	p.expect(50)
}

// Connections of an unknown protocol cannot move, so the first choice is all there is.
func TestRebalance_CallersStartAtDifferentInstances(t *testing.T) {
	a := newAgent(t)
	a.seed = nil // the default
	instances := []string{a.sidecar(echo(t, "one")), a.sidecar(echo(t, "two"))}
	reached := map[string]bool{}
	for callers := 0; len(reached) < 2; callers++ {
		if callers == 40 {
			t.Fatalf("all callers begin with %v", reached)
		}
		name, err := call(a.caller(Config{}, instances...).at["api"], "")
		a.must(err)
		reached[name] = true
	}
}

// setRebalance changes the setting until the next snapshot.
func (p *pool) setRebalance(value any) {
	last, _ := p.web.proxy.state.current()
	s := *last
	s.Proxy.Proxy.Config = map[string]any{proxycfg.RebalanceKey: value}
	p.must(p.web.proxy.SetSnapshot(&s))
}

func TestRebalance_OneConnection(t *testing.T) {
	for name, test := range map[string]struct {
		policy    string
		setting   any
		wantTasks int
	}{
		"the default":         {wantTasks: 2},
		"round robin":         {policy: "round_robin", setting: true, wantTasks: 2},
		"a hash policy":       {policy: "ring_hash", wantTasks: 1},
		"turned off":          {setting: false, wantTasks: 1},
		"turned off, as text": {setting: "False", wantTasks: 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatientPool(t)
			p.split(100, slices.Concat(p.stable, p.canary))
			last, _ := p.web.proxy.state.current()
			for _, node := range last.Upstreams[0].Chain.Nodes {
				node.LoadBalancer = &configentry.LoadBalancer{Policy: test.policy}
			}
			p.setRebalance(test.setting)

			client := newPoster(t, p.web.at["api"])
			got := map[string]int{}
			for range 60 {
				task, err := client.post("id", 0)
				p.must(err)
				got[task]++
			}
			if len(got) != test.wantTasks {
				t.Errorf("requests = %v, want them at %d tasks", got, test.wantTasks)
			}
		})
	}
}
