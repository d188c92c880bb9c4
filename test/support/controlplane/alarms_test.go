//go:build ci || release

package controlplane

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/tracker"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/alarm"
	"github.com/lictor/lictor/test/support/tier"
)

// night models the way from the calls to a service to the module's alarms, in whole seconds from the first failed call. Reports, rounds,
// status lines and CloudWatch's evaluations have random phases, and each round has a random code.
type night struct {
	interval int               // between two calls
	fails    func(at int) bool // whether the call at a time fails
	election int               // when the leader is lost; 0 for never
	standing bool              // another service has had an error for long
}

const (
	nightStart   = -600
	nightEnd     = 900
	leaderless   = 20 // until the next leader
	unreported   = 20 // from then until it has the proxies' reports
	maxReportAge = 15
	ingestion    = 5 // of CloudWatch Logs
)

// lastMinute returns the calls of the minute that ends at a time. Unlike a proxy, it keeps failures after 20 successes.
func (n *night) lastMinute(end int) (failed, calls uint64) {
	for at := end - 59; at <= end; at++ {
		if at%n.interval == 0 {
			calls++
			if n.fails(at) {
				failed++
			}
		}
	}
	return failed, calls
}

func errorOf(code finding.Code, service string) finding.Finding {
	f := finding.New(code, finding.OfService(configentry.Service{Name: service, Scope: tenancy.Default}), nil)
	f.Severity = finding.Error
	return f
}

func (n *night) statusLines(r *rand.Rand) (log []alarm.Event) {
	codes := []finding.Code{finding.AppErrors, finding.AppClientErrors, finding.CallsFail, finding.CalledStopped}
	round, line := r.IntN(20), r.IntN(30)
	var state tracker.State
	var copied tracker.Copy
	for at := nightStart; at < nightEnd; at++ {
		now, sinceElection := time.Unix(int64(at), 0), at-n.election
		if n.election != 0 && sinceElection >= 0 && sinceElection < leaderless {
			state = copied.State()
			continue
		}

		if (at-round)%20 == 0 {
			failed, calls := n.lastMinute(at - r.IntN(maxReportAge+1))
			if n.election != 0 && sinceElection >= 0 && sinceElection < leaderless+unreported {
				failed, calls = 0, 0
			}
			checks := tracker.List{Kind: "checks", Partition: tenancy.DefaultName}
			found := tracker.Findings{tracker.Calls: nil, checks: nil}
			if judge.HealthOf(failed, calls) == callstats.Failing {
				found[tracker.Calls] = []finding.Finding{errorOf(codes[r.IntN(len(codes))], "api")}
			}
			if n.standing {
				found[checks] = []finding.Finding{errorOf(finding.InstanceUnhealthy, "legacy")}
			}
			copied = state.Copy()
			succeeding := map[configentry.Service]bool{{Name: "api", Scope: tenancy.Default}: calls > failed}
			state = tracker.Step(state, tracker.Round{Now: now, Found: found, Succeeding: succeeding})
		}
		if (at-line)%30 == 0 {
			report := view.Unrestricted(state, now).Alarms()
			message := fmt.Sprintf(`{"lictor": {"LastingErrors": %d, "AnotherError": %d}}`, report.Count, report.Another)
			log = append(log, alarm.Event{Time: now.Add(ingestion * time.Second), Message: message})
		}
	}
	return log
}

// fired reports whether an alarm of the module has fired by a time.
func (n *night) fired(t *testing.T, r *rand.Rand, m *module, name string, by int) bool {
	t.Helper()
	a := m.Alarms[3][slices.IndexFunc(m.Alarms[3], func(a alarm.Alarm) bool { return a.Name == name })]
	filter := m.MetricFilters[slices.IndexFunc(m.MetricFilters, func(f alarm.Filter) bool { return f.Metric == a.Metric })]
	samples, err := filter.Samples(n.statusLines(r))
	if err != nil {
		t.Fatal(err)
	}
	fired, err := a.Fired(samples, time.Unix(nightStart+r.Int64N(60), 0), time.Unix(int64(by), 0))
	if err != nil {
		t.Fatal(err)
	}
	return fired
}

func TestAlarms_LastingErrors(t *testing.T) {
	tier.In(t, "release:local-aws")
	const first, another = "lictor-lasting-error", "lictor-another-lasting-error"
	m, err := readModule("")
	if err != nil {
		t.Fatal(err)
	}
	during := func(from, until int) func(int) bool { return func(at int) bool { return at >= from && at <= until } }

	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		interval := []int{1, 3, 10, 30, 45, 60, 90, 120}[seed%8]
		deadline := 375
		if interval > 60 { // the next call may be needed
			deadline = 405
		}
		twoOfThree := func(at int) bool { return during(0, 300)(at) && at/interval%3 != 1 }
		twoCalls := func(at int) bool { return at == 0 || at == 4*max(interval, 60) }
		for _, c := range []struct {
			name  string
			night night
			alarm string
			by    int
			want  bool
		}{
			{name: "five minutes of failures", night: night{fails: during(0, 300)}, alarm: first, by: deadline, want: true},
			{name: "most calls fail", night: night{fails: twoOfThree}, alarm: first, by: deadline, want: true},
			{name: "new leader", night: night{fails: during(0, 300), election: 60 + r.IntN(120)}, alarm: first, by: deadline, want: true},
			{name: "new leader at any time", night: night{fails: during(0, 420), election: 1 + r.IntN(300)}, alarm: first, by: 480, want: true},
			{name: "beside a standing error", night: night{fails: during(0, 300), standing: true}, alarm: another, by: deadline, want: true},
			{name: "a standing error alone", night: night{fails: during(1, 0), standing: true}, alarm: another, by: nightEnd},
			{name: "one outage is not another", night: night{fails: during(0, nightEnd)}, alarm: another, by: nightEnd},
			{name: "100 s of failures", night: night{fails: during(0, 100), election: r.IntN(200)}, alarm: first, by: nightEnd},
			{name: "two failures with successes between", night: night{fails: twoCalls}, alarm: first, by: nightEnd},
		} {
			c.night.interval = interval
			if got := c.night.fired(t, r, &m, c.alarm, c.by); got != c.want {
				t.Errorf("seed %d, %s, a call every %d s: %s has fired after %d s: %t, want %t", seed, c.name, interval, c.alarm, c.by, got, c.want)
			}
		}
	}
}
