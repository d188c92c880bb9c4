package calldiag

import (
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestFindings_MissingPaths(t *testing.T) {
	for _, c := range []struct {
		name, running string
		notFound      uint64
		age           time.Duration
		want          []string
	}{
		{"many", "7", 90, 0, []string{"error revision-fails", "status 404", "90 of 240", "worse than revision 6"}},
		{"some", "7", 20, 0, []string{"warning revision-fails"}},
		{"none lately", "7", 90, 2 * time.Minute, []string{"warning revision-fails"}},
		{"after the rollback", "6", 90, 0, []string{"!revision"}},
	} {
		m := shop()
		m.upstreams["api"] = nil
		m.addTask("api", c.running, "a", works)
		m.Service(named("api")).NotFound.Last = m.Now.Add(-c.age)
		m.Service(named("api")).NotFound.Difference = judge.Difference{
			Verdict: judge.MoreErrors, Name: "7", Group: judge.Sample{Calls: 240, Failed: c.notFound},
			Others: judge.Baseline{Revision: "6", Sample: judge.Sample{Calls: 600}},
		}
		wantFirst(t, c.name, m.run("web", 240), c.want...)
	}
}

// No proxy has noticed a jump.
func TestFindings_CreepingLatency(t *testing.T) {
	for _, c := range []struct {
		name     string
		fault    fault
		requests int
		source   configentry.Service
		want     []string
	}{
		{"busy", isSlow, 240, named("web"), []string{"warning calls-slow", "up to 24 ms"}},
		{"quiet", isSlow, 2, named("web"), []string{"warning calls-slow"}},
		{"recovered", works, 240, named("web"), []string{"!slow"}},
		{"a load balancer", isSlow, 240, configentry.Service{}, []string{"warning load-balancer-calls-slow", "24 ms"}},
	} {
		m := shop()
		m.upstreams["api"] = nil
		api := m.addTask("api", "1", "a", c.fault)
		m.Service(named("api")).Slowed = map[configentry.Service]float64{c.source: 24}
		facts := m.run("web", c.requests)
		api.Status.LoadBalancer = &callstats.LoadBalancerCalls{Traffic: api.Status.Inbound}
		for _, p := range slices.Concat(m.Service(named("web")).Sidecars, []*Proxy{api}) {
			p.Status.Failures = nil
		}
		wantFirst(t, c.name, facts, c.want...)
	}
}

func TestFindings_RisingRejections(t *testing.T) {
	m := shop()
	m.upstreams["api"] = nil
	m.Service(named("web")).Sidecars[0].Proxy.Upstreams = []catalog.Upstream{{DestinationName: "api"}}
	m.addTask("api", "1", "a", works)
	facts := m.run("web", 240)
	facts.Pairs[0].Traffic.AddHTTPStatus(400, 48)
	wantFirst(t, "as usual", facts, "!api")

	api := facts.Service(named("api"))
	api.Rejected = map[configentry.Service]float64{named("web"): 0.01}
	wantFirst(t, "a rise", facts, "warning client-errors-rise", "48 of 240", "1% before", "status 400")

	route := configentry.ServiceRoute{Destination: &configentry.RouteDestination{PrefixRewrite: "/x"}}
	api.Routing = []*configentry.Entry{{
		Kind: configentry.KindServiceRouter, Name: "api", Scope: tenancy.Default,
		ServiceRouter: &configentry.ServiceRouter{Routes: []configentry.ServiceRoute{route}},
	}}
	facts.ReadsEntry = func(acl.Caller, *configentry.Entry) bool { return true }
	wantFirst(t, "a rewrite", facts, "error route-rewrites-path")
}

func TestFindings_CallerOfMissingPathFails(t *testing.T) {
	m := shop()
	m.addTask("api", "1", "a", fails)
	m.addTask("store", "7", "a", works)
	m.Service(named("store")).NotFound.Last = m.Now
	m.Service(named("store")).NotFound.Difference = judge.Difference{
		Verdict: judge.MoreErrors, Name: "7", Group: judge.Sample{Calls: 600, Failed: 240},
		Others: judge.Baseline{Revision: "6", Sample: judge.Sample{Calls: 600}},
	}
	pair := callstats.Pair{Source: named("api"), Destination: named("store")}
	m.pairs[pair] = &callstats.Counts{Pair: pair, Last: m.Now, Traffic: callstats.Traffic{Seconds: 60, Requests: 600}}
	m.pairs[pair].Traffic.AddHTTPStatus(404, 240)

	if all := Findings(m.run("web", 240)); len(finding.Group(all)) != 1 {
		t.Errorf("Findings() = %s, want one problem", describeAll(all))
	}
}
