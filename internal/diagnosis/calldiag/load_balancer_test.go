package calldiag

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// balance sends requests from a load balancer to all tasks of a service. Call it before any request of the mesh.
func (m *mesh) balance(service string, requests int) {
	tasks := m.Service(named(service)).Sidecars
	for i := range requests {
		m.serve(tasks[i%len(tasks)], []string{service})
	}
	for _, p := range tasks {
		calls := &callstats.LoadBalancerCalls{Traffic: p.Status.Inbound}
		calls.Traffic.Seconds = 60
		for f, n := range m.failures[p] {
			if f.Upstream.Name != "" || f.Cause == callstats.ProxyFiles {
				continue
			}
			delete(m.failures[p], f)
			if f.Cause != callstats.ClientErrors {
				f.Failed, f.Calls, f.All = n, calls.Traffic.Requests, n == calls.Traffic.Requests
				calls.Failures = append(calls.Failures, f)
			}
		}
		p.Status.Inbound, p.Status.LoadBalancer = callstats.Traffic{}, calls
	}
}

// The faults of TestFindings_FirstNamesThePlantedFault, where nothing in the mesh calls the first service.
func TestLoadBalancer_FirstNamesThePlantedFault(t *testing.T) {
	for seed := range uint64(250) {
		m := newMesh(seed)
		names := m.randomGraph(false)
		order := m.random.Perm(len(names))
		victim, other := names[order[0]], names[order[1]]
		place := []string{"service", "task", "revision", "zone"}[m.random.IntN(4)]
		f := []fault{fails, hangs, isSlow, refuses}[m.random.IntN(4)]
		want := m.plant(place, f, victim, other)
		m.balance(names[0], 240)

		all := Findings(m.run("front", 0))
		input := fmt.Sprintf("seed %d: fault %d in the %s of %s (and %s), calls %v", seed, f, place, victim, other, m.upstreams)
		if len(all) == 0 || place != "zone" && all[0].Name != victim || !strings.Contains(all[0].What, want) {
			t.Errorf("%s: want %q in the first of%s", input, want, describeAll(all))
			continue
		}
		for _, got := range all {
			if got.Origin.Name == "" && got.Subject != all[0].Subject {
				t.Errorf("%s: %s of %s does not follow from the first:%s", input, got.Code, got.Name, describeAll(all))
			}
			isFirst := got.Name == names[0]
			if got.About == finding.AboutService && (got.LoadBalancer != isFirst || strings.Contains(got.What, "load balancer") != isFirst) {
				t.Errorf("%s: only %s has a load balancer:%s", input, names[0], describeAll(all))
			}
		}
	}
}

func TestLoadBalancer_Cases(t *testing.T) {
	report := func(p *Proxy, requests uint64, failures ...callstats.Failure) {
		p.Status.LoadBalancer = &callstats.LoadBalancerCalls{Traffic: callstats.Traffic{Seconds: 60, Requests: requests}, Failures: failures}
	}
	failing := func(cause callstats.Cause, failed uint64) func(*mesh, *Proxy) {
		return func(_ *mesh, p *Proxy) { report(p, 240, callstats.Failure{Cause: cause, Failed: failed, Calls: 240}) }
	}
	stalled := callstats.Failure{Cause: callstats.Stalled, Failed: 30, All: true, UsualMs: 20}
	for _, tc := range []struct {
		name   string
		change func(m *mesh, api *Proxy)
		want   []string
	}{
		{name: "isolated errors", change: failing(callstats.AppErrors, 2)},
		{name: "some errors", change: failing(callstats.AppErrors, 5), want: []string{"warning app-errors: Calls from the load"}},
		{name: "errors beside a busy mesh", change: failing(callstats.AppErrors, 240), want: []string{"error app-errors: .* 240 of 240"}},
		{name: "clients give up", change: failing(callstats.Abandoned, 100), want: []string{"error app-too-late"}},
		{name: "limit", change: failing(callstats.Overload, 100), want: []string{"error load-balancer-limit"}},
		{name: "protocol", change: failing(callstats.AppProtocol, 100), want: []string{"error load-balancer-protocol"}},
		{name: "slow", change: failing(callstats.Slow, 100), want: []string{"warning load-balancer-calls-slow"}},
		{name: "hang", change: func(_ *mesh, p *Proxy) { report(p, 0, stalled) }, want: []string{"error app-stalled"}},
		{name: "long polls", change: func(_ *mesh, p *Proxy) {
			report(p, 1, stalled)
			p.Status.LoadBalancer.Traffic.Latency.Add(30000, 1)
		}},
		{name: "critical in the mesh", want: []string{"error app-errors"}, change: func(m *mesh, _ *Proxy) {
			p := m.addTask("api", "1", "a", works)
			p.Healthy = false
			failing(callstats.AppErrors, 240)(m, p)
		}},
		{name: "stopping", change: func(m *mesh, _ *Proxy) {
			p := m.addTask("api", "1", "a", works)
			p.Healthy, p.Stopping = false, true
			failing(callstats.AppErrors, 240)(m, p)
		}},
		{name: "both callers", change: func(m *mesh, p *Proxy) {
			m.faults[p] = fails
			failing(callstats.AppErrors, 240)(m, p)
		}, want: []string{"error app-errors: Calls to api .* The load balancer's calls are affected too: 240 of 240"}},
		{name: "worse than the previous revision", change: func(m *mesh, p *Proxy) {
			p.Meta["task-revision"] = "2"
			m.Service(named("api")).PreviousAtLoadBalancer = judge.Baseline{Revision: "1", Sample: judge.Sample{Calls: 240}}
			failing(callstats.AppErrors, 240)(m, p)
		}, want: []string{"error revision-fails: Calls from the load balancer .* roll back api to revision 1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := shop()
			m.upstreams = map[string][]string{"web": {"api"}}
			tc.change(m, m.addTask("api", "1", "a", works))
			all := Findings(m.run("web", 30000))
			matches := func(f finding.Finding, want string) bool {
				return regexp.MustCompile(want).MatchString(describeAll([]finding.Finding{f})) && !(f.LoadBalancer && f.Blocks)
			}
			if !slices.EqualFunc(all, tc.want, matches) {
				t.Errorf("Findings() = %s\nwant %q", describeAll(all), tc.want)
			}
		})
	}
}

func TestFindings_NoRollbackOfAFix(t *testing.T) {
	for _, caller := range []string{"mesh", "load balancer"} {
		for _, f := range []fault{fails, isSlow} {
			m := shop()
			m.upstreams = map[string][]string{"web": {"api"}}
			m.addTask("api", "2", "a", f)
			m.addTask("api", "3", "a", works)
			good := judge.Baseline{Revision: "1", Sample: judge.Sample{Calls: 240}}
			good.Latency.Add(50, 240)
			m.Service(named("api")).Previous = good
			m.Service(named("api")).PreviousAtLoadBalancer = good
			requests := 240
			if caller != "mesh" {
				m.balance("api", requests)
				requests = 0
			}

			got := describeAll(Findings(m.run("web", requests)))
			if strings.Contains(got, "roll back") || !strings.Contains(got, "of revision 2") ||
				f == fails && !strings.Contains(got, "let the deployment of revision 3 finish") {
				t.Errorf("with fault %d in the calls of the %s: want revision 2 named, and no rollback:%s", f, caller, got)
			}
		}
	}
}

func TestFindings_NoRollbackOfARollback(t *testing.T) {
	m := shop()
	m.addTask("api", "1", "a", works)
	m.addTask("api", "2", "a", fails).Draining = true
	m.upstreams = nil
	m.balance("api", 240)

	all := Findings(m.run("web", 0))
	if len(all) != 1 || all[0].Code != finding.ReplacedRevisionFails || !strings.Contains(all[0].Remedy, "deployment of revision 1") {
		t.Fatalf("Findings() = %s\nwant that revision 1 is replacing revision 2", describeAll(all))
	}
	got := finding.Summaries(finding.Group(append(all, finding.New(finding.RevisionWithdrawn, all[0].Subject, nil))))
	if len(got) != 1 || got[0].Code != finding.RevisionWithdrawn {
		t.Errorf("after a withdrawal the problems are %s, want only that", got)
	}
}

// ECS spreads the tasks of all services in the same order, so new ones are often in the same zone.
func TestFindings_BadRevisionsShareAZone(t *testing.T) {
	for _, zones := range [][]string{{"c"}, {"c", "a"}} {
		m := shop()
		m.upstreams = map[string][]string{"web": {"cart", "search"}}
		for _, service := range m.upstreams["web"] {
			m.addTask(service, "1", "a", works)
			m.addTask(service, "1", "b", works)
			for _, zone := range zones {
				m.addTask(service, "2", zone, fails)
			}
		}

		all := Findings(m.run("web", 240))
		if got := describeAll(all); len(all) == 0 || all[0].Code != finding.RevisionFails || strings.Contains(got, "Calls to zone") {
			t.Errorf("with new tasks in the zones %q: want the revisions named, and no zone:%s", zones, got)
		}
	}
}
