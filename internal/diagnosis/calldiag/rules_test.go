package calldiag

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/finding"
)

func describeAll(all []finding.Finding) (text string) {
	for _, f := range all {
		text += fmt.Sprintf("\n%s %s: %s → %s", f.Severity, f.Code, f.What, f.Remedy)
	}
	return text
}

// randomGraph adds services with tasks in three zones, and returns their names. The source "front" calls the first.
func (m *mesh) randomGraph(cycles bool) (names []string) {
	m.addTask("front", "1", "a", works)
	for i, letter := range m.random.Perm(2 + m.random.IntN(5)) { // so that the order of the names is no hint
		name := string(rune('m' + letter))
		for _, zone := range []string{"a", "b", "c"} {
			m.addTask(name, "1", zone, works)
		}
		parent := m.random.IntN(max(i, 1))
		for j, earlier := range names {
			if j == parent || m.random.IntN(4) == 0 {
				m.upstreams[earlier] = append(m.upstreams[earlier], name)
			}
		}
		names = append(names, name)
	}
	m.upstreams["front"] = names[:1]
	if cycles {
		last := names[len(names)-1]
		m.upstreams[last] = append(m.upstreams[last], names[m.random.IntN(len(names)-1)])
	}
	return names
}

// plant puts a fault at a place, and returns what the first finding must contain.
func (m *mesh) plant(place string, f fault, victim, other string) (want string) {
	tasks := m.Service(named(victim)).Sidecars
	switch place {
	case "service":
		for _, p := range tasks {
			m.faults[p] = f
		}
	case "task":
		return m.addTask(victim, "1", "a", f).ID
	case "revision":
		m.addTask(victim, "2", "a", f)
		m.addTask(victim, "2", "b", f)
		return "revision 2"
	case "zone":
		m.faults[tasks[2]], m.faults[m.Service(named(other)).Sidecars[2]] = f, f
		return "zone c"
	case "denial":
		m.denied = victim
	case "no instance":
		for _, p := range tasks {
			p.Healthy = false
		}
	}
	return ""
}

func TestFindings_FirstNamesThePlantedFault(t *testing.T) {
	for seed := range uint64(250) {
		m := newMesh(seed)
		names := m.randomGraph(seed%3 == 0)
		order := m.random.Perm(len(names))
		victim, other := names[order[0]], names[order[1]]
		place := []string{"service", "task", "revision", "zone", "denial", "no instance"}[m.random.IntN(6)]
		f := fault(1 + m.random.IntN(int(lacksFiles)))
		if f == lacksFiles && place != "service" && place != "task" {
			f = fails
		}
		m.timeouts = m.random.IntN(2) == 0
		want := m.plant(place, f, victim, other)

		all := Findings(m.run("front", 240))
		input := fmt.Sprintf("seed %d: fault %d in the %s of %s (and %s), calls %v", seed, f, place, victim, other, m.upstreams)
		if len(all) == 0 || place != "zone" && all[0].Name != victim || !strings.Contains(all[0].What, want) {
			t.Errorf("%s: want %q in the first of%s", input, want, describeAll(all))
			continue
		}
		if problems := finding.Summaries(finding.Group(all)); len(problems) != 1 && place != "denial" { // each caller needs an intention
			t.Errorf("%s: want one problem, got%s", input, describeAll(problems))
		}
		for i, got := range all {
			if rollback := strings.Contains(got.Remedy, "roll back"); rollback != (place == "revision" && i == 0) {
				t.Errorf("%s: only a bad revision is to be rolled back:%s", input, describeAll(all))
			}
			if got.Origin.Name == "" && got.Subject != all[0].Subject {
				t.Errorf("%s: %s of %s does not follow from the first:%s", input, got.Code, got.Name, describeAll(all))
			}
			if strings.ContainsAny(got.Headline+got.What+got.Remedy, "{}") {
				t.Errorf("%s: a placeholder is left in%s", input, describeAll(all[i:i+1]))
			}
		}
		for _, p := range m.Pairs {
			failed := p.Traffic.Errors + p.Traffic.Rejected()
			if 2*failed > p.Traffic.Requests && judge.Health(&p.Traffic) != callstats.Failing {
				t.Errorf("%s: most calls of %+v fail, and they are %s", input, p.Pair, judge.Health(&p.Traffic))
			}
		}
	}
}

// shop returns a mesh in which web calls api, and api calls store.
func shop() *mesh {
	m := newMesh(1)
	m.upstreams = map[string][]string{"web": {"api"}, "api": {"store"}}
	m.addTask("web", "1", "a", works)
	return m
}

func TestFindings_Cases(t *testing.T) {
	starting := func(age time.Duration) func(*mesh) {
		return func(m *mesh) {
			m.upstreams = nil
			m.addTask("api", "1", "a", works).Status.Inbound.Connections = 300
			p := m.addTask("api", "2", "a", works)
			p.Meta[catalog.MetaTaskStarted], p.Status.Proxy = m.Now.Add(-age).Format(time.RFC3339), callstats.BuiltInProxy
			m.failures[p][callstats.Failure{Cause: callstats.AppRefused}] = 12
			pair := callstats.Pair{Source: named("web"), Destination: named("api")}
			m.pairs[pair] = &callstats.Counts{Pair: pair, Last: m.Now, Traffic: callstats.Traffic{Seconds: 60, Connections: 300}}
		}
	}
	stalled := func(forLong bool) func(*mesh) {
		return func(m *mesh) {
			m.upstreams = nil
			f := callstats.Failure{Cause: callstats.Stalled, Failed: 9, Calls: 9, All: forLong, UsualMs: 50}
			m.addTask("api", "1", "a", works).Status.Failures = []callstats.Failure{f}
		}
	}
	for _, c := range []struct {
		name  string
		setUp func(*mesh)
		want  string // severity, code and name of each finding
		text  string // in the last one
	}{
		{"store fails", func(m *mesh) {
			m.addTask("api", "1", "a", works)
			m.addTask("store", "1", "a", fails)
		}, "error app-errors store, error consequence api", "This follows from a problem of store"},
		{"a bad revision beside an upstream that the old one does without", func(m *mesh) {
			m.upstreams["api"] = nil
			m.addTask("store", "1", "a", works)
			for revision, f := range map[string]fault{"1": works, "2": fails} {
				p := m.addTask("api", revision, "a", f)
				m.outbound[p][named("audit")] = 120
				m.failures[p][callstats.Failure{Cause: callstats.Errors, Upstream: named("audit")}] = 120
			}
		}, "error revision-fails api, error called-unknown audit", ""},
		{"api fails by itself beside a rarely called upstream", func(m *mesh) {
			p := m.addTask("api", "1", "a", fails)
			m.outbound[p][named("audit")] = 5
			m.failures[p][callstats.Failure{Cause: callstats.Errors, Upstream: named("audit")}] = 5
		}, "error called-unknown audit, error app-errors api", ""},
		{"an upstream with TCP", func(m *mesh) {
			m.addTask("api", "1", "a", fails)
			m.failures[m.addTask("store", "1", "a", works)][callstats.Failure{Cause: callstats.AppRefused}] = 4
			pair := callstats.Pair{Source: named("api"), Destination: named("store")}
			m.pairs[pair] = &callstats.Counts{Pair: pair, Last: m.Now, Traffic: callstats.Traffic{Seconds: 60, Connections: 4}}
		}, "error app-not-listening store, error consequence api", ""},
		{"health checks that call the upstream", func(m *mesh) {
			p := m.addTask("api", "1", "a", works)
			p.Healthy, m.outbound[p][named("store")] = false, 6
			m.failures[p][callstats.Failure{Cause: callstats.Errors, Upstream: named("store")}] = 6
		}, "error called-unknown store, error consequence api", ""},
		{"the old revision is the bad one", func(m *mesh) {
			m.upstreams["api"] = nil
			m.addTask("api", "1", "a", fails)
			m.addTask("api", "2", "b", works)
		}, "error app-errors api", "of revision 1"},
		{"a zone of one service", func(m *mesh) {
			m.upstreams["api"] = nil
			m.addTask("api", "1", "a", works)
			m.addTask("api", "1", "b", fails)
			m.addTask("api", "1", "b", fails)
		}, "error zone-fails b", "the tasks of api in zone b"},
		{"a slow revision after its rollout", func(m *mesh) {
			m.addTask("api", "7", "a", isSlow)
			previous := judge.Baseline{Revision: "6", Sample: judge.Sample{Calls: 600}}
			previous.Latency.Add(50, 600)
			m.Service(named("api")).Previous = previous
		}, "warning revision-slow api", "in revision 6"},
		{"a revision of the caller is rejected", func(m *mesh) {
			m.upstreams["api"] = nil
			m.addTask("api", "1", "a", works)
			m.failures[m.addTask("web", "2", "a", works)][callstats.Failure{Cause: callstats.ClientErrors, Upstream: named("api")}] = 120
		}, "error caller-gets-client-errors api", "Only revision 2 of web"},
		{"a task hangs, and its callers avoid it", func(m *mesh) {
			m.upstreams["api"] = nil
			m.addTask("api", "1", "a", works)
			hung := m.addTask("api", "1", "a", works)
			hung.Status.Failures = []callstats.Failure{{Cause: callstats.Abandoned, Failed: 4, Calls: 4, All: true}}
		}, "warning app-too-late api", "task api-1"},
		{"api is slow because it waits for errors", func(m *mesh) {
			m.addTask("store", "1", "a", works).Status.Failures = []callstats.Failure{{Cause: callstats.AppErrors, Failed: 240, Calls: 240}}
			pair := callstats.Pair{Source: named("api"), Destination: named("store")}
			m.pairs[pair] = &callstats.Counts{Pair: pair, Last: m.Now, Traffic: callstats.Traffic{Seconds: 60, Requests: 240}}
			m.pairs[pair].Traffic.Latency.Add(2000, 240)
			m.addTask("api", "7", "a", isSlow)
			m.Service(named("api")).Previous = judge.Baseline{Revision: "6", Sample: judge.Sample{Calls: 600}}
			m.Service(named("api")).Previous.Latency.Add(50, 600)
		}, "error app-errors store, warning consequence api", ""},
		{"a denied caller responds with errors", func(m *mesh) {
			m.addTask("api", "1", "a", fails)
			m.addTask("store", "1", "a", works)
			pair := callstats.Pair{Source: named("api"), Destination: named("store")}
			m.pairs[pair] = &callstats.Counts{Pair: pair, Last: m.Now, LastDenied: m.Now, Traffic: callstats.Traffic{Seconds: 60, Requests: 40}}
		}, "error calls-denied-by-default store, error consequence api", ""},
		{"a new task needs 170 s to listen", starting(170 * time.Second), "", ""},
		{"a new task never listens", starting(time.Hour), "warning revision-fails api", "nothing listens"},
		{"requests that may be long polls", stalled(false), "warning app-responses-pending api", ""},
		{"requests that wait for longer", stalled(true), "error app-stalled api", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := shop()
			c.setUp(m)
			all := Findings(m.run("web", 240))
			var got []string
			for _, f := range all {
				got = append(got, fmt.Sprint(f.Severity, " ", f.Code, " ", f.Name))
			}
			if strings.Join(got, ", ") != c.want || len(all) > 0 && !strings.Contains(all[len(all)-1].What, c.text) {
				t.Errorf("Findings() = %s\nwant %s, with %q in the last", describeAll(all), c.want, c.text)
			}
		})
	}
}

func TestRules_EachCauseHasOneCode(t *testing.T) {
	for _, codes := range [][]finding.Code{inboundCodes, slices.Concat(errorCodes, trendCodes)} {
		seen := map[callstats.Cause]bool{"": true}
		for _, code := range codes {
			if seen[causeOf(code)] {
				t.Errorf("%s has no cause, or that of another code: %q", code, causeOf(code))
			}
			seen[causeOf(code)] = true
		}
	}
}
