package canary

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/deployment"
)

// statuses counts the responses of ten seconds by their status.
type statuses map[int]uint64

// statusStory is a deployment with one task of each revision.
type statusStory struct {
	name       string
	old, new   statuses
	scanner    uint64 // further 404 at each task with calls, from the new revision's start on
	oldSidecar bool   // the old task does not count redirects
	vanished   bool   // the service had status 200 before the old revision
	takesOver  bool   // the new task gets all calls at once, also in a rolling deployment
	expected   string // a status in the service-alarm
	wantFails  bool
}

// vanishedAt returns what the history has for a service whose 600 successes in a minute have vanished.
func vanishedAt(from caller) judge.Vanished {
	r := &judge.Replacement{Usual: judge.Responses{Accepted: 600, Confirmed: 600}}
	if from == customer {
		return judge.Vanished{LoadBalancer: r}
	}
	return judge.Vanished{Mesh: r}
}

// checkRows checks that the target's row agrees with a verdict of the same round.
func checkRows(t *testing.T, view deployment.View) {
	t.Helper()
	for _, row := range view.Traffic {
		if row.Revision != view.Target {
			continue
		}
		counts := row.Counts
		if view.Verdict.OfLoadBalancer {
			counts = row.LoadBalancer.Counts
		}
		if counts != view.Verdict.Target {
			t.Errorf("the target's row has %+v beside the verdict %+v", counts, view.Verdict)
		}
	}
}

// run returns the deployment after each round without its verdict, and the last verdict. With hidden, all statuses below 500 are 200.
func (c statusStory) run(t *testing.T, strategy deployment.Strategy, from caller, hidden bool) (
	rounds []deployment.Deployment, v deployment.Verdict,
) {
	const start, election, oldStops, callsEnd = 10, 19, 22, 32
	d := newDeployment(strategy, 1, 100)
	tasks := []Task{{Instance: addTasks(d, blue, 1, false)[0]}, {Instance: addTasks(d, green, 1, true)[0]}}
	var monitors [2]callstats.Monitor
	var judge Judge
	for round := range 40 {
		now := time.Unix(1e9+10*int64(round), 0)
		called := []bool{round < start || strategy == deployment.Rolling && !c.takesOver, round >= start && round < callsEnd}
		for n, responses := range []statuses{c.old, c.new} {
			respond := func(status int, count uint64) {
				calls := callstats.Traffic{Requests: count}
				if !hidden || status >= 500 {
					calls.AddHTTPStatus(status, count)
				}
				if called[n] {
					monitors[n].Inbound(calls, callstats.AppErrors)
				}
			}
			for status, count := range responses {
				respond(status, count)
			}
			if round >= start {
				respond(404, c.scanner)
			}

			minute := monitors[n].LoadBalancerCalls(now).Traffic
			if n == 0 && c.oldSidecar {
				minute.Codes = callstats.Codes{}
			}
			if !hidden {
				tasks[n].Expected = callstats.CodesOf(c.expected)
			}
			if c.vanished && !hidden {
				tasks[n].Vanished = vanishedAt(from)
			}
			if from == customer {
				tasks[n].LoadBalancer = minute
			} else {
				tasks[n].Inbound = minute
			}
		}

		if round == election {
			judge = Judge{}
		}
		registered := tasks
		if round >= oldStops {
			registered = tasks[1:]
		}
		next, view := judge.Round(now, *d, registered)
		*d = next
		v = view.Verdict
		if LacksSuccesses(v) && v.At.Equal(now) {
			checkRows(t, view)
		}

		if next.Verdict.Result != deployment.Worse { // Only that result has an effect.
			next.Verdict = deployment.Verdict{}
		}
		rounds = append(rounds, next)
	}
	return rounds, v
}

func TestJudge_RevisionWithoutSuccesses(t *testing.T) {
	ok := statuses{200: 100}
	for _, c := range []statusStory{
		{name: "404", old: ok, new: statuses{404: 100}, wantFails: true},
		{name: "401 but for a login page", old: ok, new: statuses{401: 95, 200: 5}, wantFails: true},
		{name: "301", old: ok, new: statuses{301: 100}, wantFails: true},
		{name: "a loop of redirects", old: ok, new: statuses{302: 2000}, wantFails: true},
		{name: "12 calls a minute", old: statuses{200: 2}, new: statuses{403: 2}, wantFails: true},
		{name: "404 after an old sidecar", old: ok, new: statuses{404: 100}, oldSidecar: true, wantFails: true},
		{name: "404 in place of redirects", old: statuses{302: 100}, new: statuses{404: 100}, wantFails: true},
		{name: "404 after many errors", old: statuses{200: 40, 500: 60}, new: statuses{404: 100}, wantFails: true},
		{name: "404 and errors", old: ok, new: statuses{404: 40, 500: 60}, wantFails: true},
		{name: "302 again", old: statuses{302: 100}, new: statuses{302: 100}, vanished: true, wantFails: true},
		{name: "404 again, with few calls", old: statuses{404: 100}, new: statuses{404: 1}, vanished: true, wantFails: true},
		{name: "404 after wrong redirects", old: statuses{302: 100}, new: statuses{404: 100}, vanished: true, wantFails: true},
		{name: "500 after wrong redirects", old: statuses{302: 100}, new: statuses{500: 100}, vanished: true, wantFails: true},
		{name: "the fix for wrong redirects", old: statuses{302: 100}, new: statuses{200: 5, 302: 5}, vanished: true},
		{name: "the fix beside a scanner", old: statuses{401: 100}, new: ok, scanner: 10000, vanished: true},
		{name: "the fix for 404", old: statuses{404: 100}, new: ok},
		{name: "the fix for 500 redirects", old: statuses{500: 100}, new: statuses{302: 100}},
		{name: "always redirects", old: statuses{301: 100}, new: statuses{301: 100}},
		{name: "always redirects, with a new sidecar", old: statuses{301: 100}, new: statuses{301: 100}, oldSidecar: true},
		{name: "always 401", old: statuses{401: 100}, new: statuses{401: 100}},
		{name: "a scanner", old: ok, new: ok, scanner: 10000},
		{name: "a scanner at a small canary", old: ok, new: statuses{200: 15}, scanner: 1000},
		{name: "customers leave, and an uptime check stays", old: statuses{200: 4, 302: 3}, new: statuses{302: 3}, takesOver: true},
		{name: "a job ends, and a poller stays", old: statuses{200: 10, 404: 3}, new: statuses{404: 3}, takesOver: true},
		{name: "404 after some usual ones", old: statuses{200: 70, 404: 30}, new: statuses{404: 100}, takesOver: true, wantFails: true},
		{name: "a scanner at night", scanner: 100},
	} {
		for _, strategy := range []deployment.Strategy{deployment.Rolling, deployment.BlueGreen} {
			for _, from := range []caller{meshCaller, customer} {
				name := fmt.Sprintf("%s, %s, load balancer %t", c.name, strategy, from == customer)
				rounds, verdict := c.run(t, strategy, from, false)
				if ShowsFailure(verdict) != c.wantFails {
					t.Errorf("%s: the verdict is %+v, want it to show a failure: %t", name, verdict, c.wantFails)
				}
				if c.vanished && verdict.ReasonCode == ReasonNoSuccesses {
					t.Errorf("%s: the reason is %q, but the old revision has not succeeded", name, verdict.Reason)
				}

				// For weights and rollbacks, which follow from the stored deployment, these statuses are like 200.
				released, releasedVerdict := c.run(t, strategy, from, true)
				if !reflect.DeepEqual(rounds, released) {
					t.Errorf("%s: the statuses have changed the deployment:\n%+v\nwant\n%+v", name, rounds, released)
				}
				if !c.wantFails && verdict.Result != releasedVerdict.Result {
					t.Errorf("%s: the verdict is %+v, want %+v", name, verdict, releasedVerdict)
				}
			}
		}
	}
}

func TestJudge_ExpectedStatuses(t *testing.T) {
	ok := statuses{200: 100}
	for _, c := range []statusStory{
		{name: "an intended redirect", old: ok, new: statuses{302: 100}, expected: "3xx"},
		{name: "the next revision", old: statuses{302: 100}, new: statuses{302: 100}, vanished: true, expected: "3xx"},
		{name: "401", old: ok, new: statuses{401: 100}, expected: "4xx"},
		{name: "another status", old: ok, new: statuses{404: 100}, expected: "3xx", wantFails: true},
		{name: "half of them", old: ok, new: statuses{302: 50, 404: 50}, expected: "3xx", wantFails: true},
		{name: "a server error", old: ok, new: statuses{503: 100}, expected: "503", wantFails: true},
	} {
		for _, strategy := range []deployment.Strategy{deployment.Rolling, deployment.BlueGreen} {
			for _, from := range []caller{meshCaller, customer} {
				name := fmt.Sprintf("%s, %s, load balancer %t", c.name, strategy, from == customer)
				rounds, verdict := c.run(t, strategy, from, false)
				if ShowsFailure(verdict) != c.wantFails {
					t.Errorf("%s: the verdict is %+v, want it to show a failure: %t", name, verdict, c.wantFails)
				}
				if undeclared, _ := c.run(t, strategy, from, true); !reflect.DeepEqual(rounds, undeclared) {
					t.Errorf("SAFETY: %s: the declaration has changed the deployment:\n%+v\nwant\n%+v", name, rounds, undeclared)
				}
			}
		}
	}
}
