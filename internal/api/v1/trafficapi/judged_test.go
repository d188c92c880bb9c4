package trafficapi_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// story has calls to api, from web or from a load balancer. The monitors of real proxies count them.
type story struct {
	*fleet
	random    *rand.Rand
	balanced  bool
	perMinute float64
	web       *storyTask
	tasks     []*storyTask
	due       float64 // the part of a call that is left from the last second
	made      int
	ending    map[int64][]func() // counts the calls that end in a second
}

type storyTask struct {
	id       string
	monitor  callstats.Monitor
	respond  behaviour
	draining bool

	waiting        uint64
	reportsWaiting bool
}

// behaviour returns the result of a call and its duration, for a random number below 1.
type behaviour func(chance float64) (callstats.Traffic, time.Duration)

func responds(status int, after time.Duration) behaviour {
	return func(float64) (callstats.Traffic, time.Duration) {
		t := callstats.Traffic{Requests: 1}
		t.AddHTTPStatus(status, 1)
		t.Latency.Add(float64(after.Milliseconds()), 1)
		return t, after
	}
}

func isAbandoned(float64) (callstats.Traffic, time.Duration) {
	t := callstats.Traffic{Requests: 1}
	t.AddCode(callstats.CodeAbandoned, 1)
	return t, 5 * time.Second
}

func missesGRPCDeadline(float64) (callstats.Traffic, time.Duration) {
	t, took := responds(200, 15*time.Second)(0)
	t.AddGRPCStatus(4, 1)
	return t, took
}

func mix(share float64, some, others behaviour) behaviour {
	return func(chance float64) (callstats.Traffic, time.Duration) {
		if chance < share {
			return some(chance / share)
		}
		return others((chance - share) / (1 - share))
	}
}

var (
	quick      = responds(200, 20*time.Millisecond)
	broken     = responds(500, time.Millisecond)
	longPoll   = responds(200, 25*time.Second)
	dailyPolls = mix(0.2, isAbandoned, longPoll)
)

// runStories runs a story for both kinds of callers, and for each number of calls in a minute. The tier unit takes the first.
func runStories(t *testing.T, name string, rates []float64, run func(*story)) {
	if !tier.Release.Enabled() {
		rates = rates[:1]
	}
	for _, balanced := range []bool{false, true} {
		for _, rate := range rates {
			t.Run(fmt.Sprintf("%s,balanced=%t,rate=%v", name, balanced, rate), func(t *testing.T) {
				s := &story{fleet: newFleet(t), random: rand.New(rand.NewPCG(1, 2)), balanced: balanced, perMinute: rate}
				s.ending = map[int64][]func(){}
				s.web = s.register("web", "1")
				run(s)
			})
		}
	}
}

func (s *story) register(service, revision string) *storyTask {
	task := &storyTask{id: fmt.Sprint(service, "-", revision, "-", len(s.tasks))}
	proxy := registered("n1", task.id)
	proxy.Instance.Kind = catalog.KindConnectProxy
	proxy.Instance.Proxy = catalog.Proxy{DestinationServiceName: service}
	proxy.Instance.Meta = map[string]string{"task-revision": revision}
	s.Propose(proxy)
	return task
}

func (s *story) start(count int, revision string, respond behaviour) {
	for range count {
		task := s.register("api", revision)
		task.respond = respond
		s.tasks = append(s.tasks, task)
	}
}

// stopOldest stops a task. Behind a load balancer it goes on reporting, so that its counts run out.
func (s *story) stopOldest() {
	i := slices.IndexFunc(s.tasks, func(task *storyTask) bool { return !task.draining })
	s.tasks[i].draining = true
}

func (s *story) changeAll(respond behaviour) {
	for _, task := range s.tasks {
		task.respond = respond
	}
}

func (s *story) call() {
	serving := slices.DeleteFunc(slices.Clone(s.tasks), func(task *storyTask) bool { return task.draining })
	task := serving[s.made%len(serving)]
	s.made++
	result, took := task.respond(s.random.Float64())
	end := s.Clock.Add(took).Unix()
	task.waiting++
	s.ending[end] = append(s.ending[end], func() {
		task.waiting--
		task.monitor.Inbound(result, callstats.AppErrors)
		if s.balanced {
			return
		}
		s.web.monitor.Outbound(named("api"), result, callstats.Errors)
		result.Seconds = 1
		pair := callstats.Pair{Source: named("web"), Destination: named("api")}
		s.api.Calls.History.Add(callstats.Counts{Pair: pair, Made: 1, Last: s.Clock, Traffic: result})
	})
}

func (s *story) sendStatus(service configentry.Service, task *storyTask) {
	if task.reportsWaiting {
		task.monitor.Observe(configentry.Service{}, callstats.Activity{Waiting: task.waiting})
	}
	calls := task.monitor.LoadBalancerCalls(s.Clock)
	status := &callstats.Status{ID: task.id, Node: "n1", Proxy: callstats.BuiltInProxy}
	if s.balanced {
		status.LoadBalancer = calls
	} else if !task.draining {
		status.Inbound = calls.Traffic
		status.Failures = calls.Failures
	}
	s.api.Calls.History.SetStatus(service, status)
}

// pass runs rounds of ten seconds, and the checks after each. The history passes through JSON, as it does for a new leader.
func (s *story) pass(d time.Duration, checks ...func()) {
	for range d / (10 * time.Second) {
		for range 10 {
			s.Clock = s.Clock.Add(time.Second)
			for s.due += s.perMinute / 60; s.due >= 1; s.due-- {
				s.call()
			}
			for _, count := range s.ending[s.Clock.Unix()] {
				count()
			}
		}
		s.sendStatus(named("web"), s.web)
		for _, task := range s.tasks {
			s.sendStatus(named("api"), task)
		}
		s.record()
		for _, check := range checks {
			check()
		}
	}

	data, err := json.Marshal(s.api.Graph.Changes)
	s.must(err)
	s.must(json.Unmarshal(data, s.api.Graph.Changes))
}

func (s *story) must(err error) {
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *story) findings() []finding.Finding {
	found, err := s.api.Findings(apitest.Ctx, s.Root, s.Backend.Store.Latest(), tenancy.Wildcard)
	s.must(err)
	return found
}

func (s *story) wantRollback(want bool) func() {
	return func() {
		found := s.findings()
		if got := slices.ContainsFunc(found, func(f finding.Finding) bool { return strings.Contains(f.Remedy, "roll back") }); got != want {
			s.t.Fatalf("at %v Findings() = %v, want a rollback: %t", s.Clock, found, want)
		}
	}
}

// wantFailing checks the findings, the sums behind the graphs and the alarm, and the figures of the service's page.
func (s *story) wantFailing(want bool) func() {
	return func() {
		found := s.findings()
		if got := slices.ContainsFunc(found, func(f finding.Finding) bool { return f.Severity == finding.Error }); got != want {
			s.t.Fatalf("at %v Findings() = %v, want an error: %t", s.Clock, found, want)
		}
		sum, _, err := s.api.Graph.Traffic(apitest.Ctx, s.Root, s.api.Calls, tenancy.DefaultName, operation.Read{})
		s.must(err)
		page, _, err := s.api.Graph.Instances(apitest.Ctx, s.Root, s.api.Calls, named("api"), false, operation.Read{})
		s.must(err)
		newest := page.Revisions[len(page.Revisions)-1]
		for _, failed := range []uint64{sum.Errors, newest.Traffic.Errors} {
			if failed > 0 != want {
				s.t.Fatalf("at %v the sum has %d errors, and the revision %d; want some: %t", s.Clock, sum.Errors, newest.Traffic.Errors, want)
			}
		}
	}
}

func TestFindings_OutageDuringRollout(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	for _, c := range []struct {
		name           string
		fault          behaviour
		rates          []float64
		before, during time.Duration // how long the fault lasts before the rollout, and until the first old task stops
	}{
		{name: "during", fault: broken, rates: []float64{193, 12, 1200}, during: 70 * time.Second},
		{name: "before", fault: broken, rates: []float64{4, 193}, before: time.Minute},
		{name: "at the end", fault: broken, rates: []float64{193, 1200}},
		{name: "a third", fault: mix(0.33, broken, quick), rates: []float64{193}, during: 30 * time.Second},
		{name: "timeouts", fault: isAbandoned, rates: []float64{193}, during: 30 * time.Second},
		{name: "slow", fault: responds(200, 2*time.Second), rates: []float64{193}, during: 30 * time.Second},
	} {
		runStories(t, c.name, c.rates, func(s *story) {
			s.start(2, "6", quick)
			s.pass(8 * time.Minute)
			if c.before == 0 {
				s.start(2, "7", quick)
				s.pass(30 * time.Second)
			}
			s.changeAll(c.fault)
			s.perMinute *= 0.7
			if c.before > 0 {
				s.pass(c.before)
				s.start(2, "7", c.fault)
			}
			s.pass(c.during)
			s.stopOldest()
			s.pass(10 * time.Second)
			s.stopOldest()
			s.pass(5*time.Minute, s.wantRollback(false))
		})
	}
}

func TestFindings_BadRevisionAfterOutage(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	runStories(t, "a burst", []float64{193, 12, 1200}, func(s *story) {
		s.start(1, "6", quick)
		s.pass(8 * time.Minute)
		s.changeAll(broken)
		s.pass(20 * time.Second)
		s.changeAll(quick)
		s.pass(2 * time.Minute)
		s.start(1, "7", broken)
		s.pass(30 * time.Second)
		s.stopOldest()
		s.pass(time.Minute)
		s.pass(5*time.Minute, s.wantRollback(true))
	})
}

func TestFindings_BadRevisionAfterRecovery(t *testing.T) {
	const long, short = 8 * time.Minute, 70 * time.Second
	for _, c := range []struct {
		name     string
		usual    behaviour
		rates    []float64
		outages  []time.Duration
		deployed bool          // the old revision began in the first outage
		wait     time.Duration // after each outage
	}{
		{name: "long", usual: quick, rates: []float64{12, 60, 1200}, outages: []time.Duration{long}, wait: 90 * time.Second},
		{name: "short", usual: quick, rates: []float64{12, 120}, outages: []time.Duration{short}, wait: 90 * time.Second},
		{name: "quiet", usual: quick, rates: []float64{2, 4}, outages: []time.Duration{long}, wait: 10 * time.Minute},
		{name: "deployed", usual: quick, rates: []float64{6, 60, 120}, outages: []time.Duration{long}, deployed: true, wait: 3 * time.Minute},
		{name: "twice", usual: quick, rates: []float64{12, 60}, outages: []time.Duration{long, short}, deployed: true, wait: 3 * time.Minute},
		{name: "some always fail", usual: mix(0.05, broken, quick), rates: []float64{60}, outages: []time.Duration{long}, wait: 3 * time.Minute},
	} {
		runStories(t, c.name, c.rates, func(s *story) {
			s.start(1, "5", c.usual)
			s.pass(3 * time.Minute)
			for n, outage := range c.outages {
				s.changeAll(broken)
				if c.deployed && n == 0 {
					s.pass(time.Minute)
					s.start(1, "6", broken)
					s.stopOldest()
				}
				s.pass(outage)
				s.changeAll(c.usual)
				s.pass(c.wait)
			}

			s.start(1, "7", broken)
			s.stopOldest()
			s.pass(time.Minute)
			s.pass(4*time.Minute, s.wantRollback(true))
		})
	}
}

func TestFindings_NoLastingRecovery(t *testing.T) {
	runStories(t, "the outage returns", []float64{12, 60, 193}, func(s *story) {
		s.start(1, "6", broken)
		s.pass(5 * time.Minute)
		s.changeAll(quick)
		s.pass(3 * time.Minute)
		s.start(1, "7", quick)
		s.changeAll(broken)
		s.pass(40 * time.Second)
		s.stopOldest()
		s.pass(4*time.Minute, s.wantRollback(false))
	})

	runStories(t, "only successes end while a task drains", []float64{120}, func(s *story) {
		s.start(1, "6", mix(0.5, broken, longPoll))
		s.pass(8 * time.Minute)
		s.start(1, "7", mix(0.5, broken, longPoll))
		s.stopOldest()
		s.pass(90 * time.Second)
		s.pass(3*time.Minute, s.wantRollback(false))
	})

	runStories(t, "a bad revision fails again", []float64{30}, func(s *story) {
		s.start(1, "6", quick)
		s.pass(5 * time.Minute)
		s.start(1, "7", broken)
		s.stopOldest()
		s.pass(6 * time.Minute)
		s.changeAll(quick)
		s.pass(5 * time.Minute)
		s.changeAll(broken)
		s.pass(time.Minute)
		s.wantRollback(true)()
	})
}

func TestFindings_AbandonedLongPolls(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	for name, respond := range map[string]behaviour{
		"only polls":  dailyPolls,
		"short polls": mix(0.2, isAbandoned, responds(200, 8*time.Second)),
		"gRPC":        mix(0.2, missesGRPCDeadline, longPoll),
		"mixed":       mix(0.5, dailyPolls, quick),
	} {
		runStories(t, name, []float64{90, 6, 600}, func(s *story) {
			s.start(2, "6", respond)
			s.pass(time.Duration(2+60/s.perMinute) * time.Minute) // until some polls were answered, and some abandoned
			s.pass(10*time.Minute, s.wantFailing(false))
			s.start(2, "7", respond)
			s.pass(time.Minute, s.wantFailing(false))
			s.stopOldest()
			s.stopOldest()
			s.pass(4*time.Minute, s.wantFailing(false))
		})
	}

	runStories(t, "added to quick calls", []float64{90}, func(s *story) {
		s.start(2, "6", quick)
		s.pass(5 * time.Minute)
		s.perMinute *= 2
		s.changeAll(mix(0.5, dailyPolls, quick))
		s.pass(3 * time.Minute)
		s.pass(10*time.Minute, s.wantFailing(false))
	})
}

func TestFindings_NewTaskWithLongPolls(t *testing.T) {
	deploy := func(s *story, poll time.Duration, respond behaviour) {
		s.start(1, "6", mix(0.2, isAbandoned, responds(200, poll)))
		s.pass(10 * time.Minute)
		s.start(1, "7", respond)
		s.tasks[1].reportsWaiting = true
	}
	timesOut := func(float64) (callstats.Traffic, time.Duration) {
		result, _ := isAbandoned(0)
		return result, 14 * time.Second
	}
	runStories(t, "hangs", []float64{60, 120, 600}, func(s *story) {
		deploy(s, 12*time.Second, mix(0.2, isAbandoned, timesOut))
		s.pass(20 * time.Second)
		s.pass(3*time.Minute, s.wantFailing(true))
	})

	for _, poll := range []time.Duration{12 * time.Second, 30 * time.Second, time.Minute} {
		runStories(t, fmt.Sprint("responds after ", poll), []float64{60, 12, 600}, func(s *story) {
			deploy(s, poll, mix(0.2, isAbandoned, responds(200, poll)))
			s.pass(3*time.Minute, s.wantFailing(false))
		})
	}
}

func TestFindings_TimeoutsNeverBecomeUsual(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after behaviour
		rate          float64
		tasks         int           // that change, of ten
		within        time.Duration // until the error
	}{
		{name: "quick calls hang", before: quick, after: isAbandoned, rate: 2, tasks: 10, within: time.Minute},
		{name: "some always hung", before: mix(0.2, isAbandoned, quick), rate: 300},
		{name: "most always timed out", before: mix(0.6, isAbandoned, longPoll), rate: 90},
		{name: "all become slow", before: quick, after: dailyPolls, rate: 300, tasks: 10, within: time.Minute},
		{name: "half become slow", before: quick, after: mix(0.5, dailyPolls, quick), rate: 900, tasks: 10, within: time.Minute},
		{name: "polls newly time out", before: longPoll, after: dailyPolls, rate: 300, tasks: 10, within: time.Minute},
		{name: "polls hang", before: dailyPolls, after: isAbandoned, rate: 90, tasks: 10, within: time.Minute},
		{name: "few polls hang", before: dailyPolls, after: isAbandoned, rate: 2, tasks: 10, within: 6 * time.Minute},
		{name: "one task hangs", before: dailyPolls, after: isAbandoned, rate: 300, tasks: 1, within: 3 * time.Minute},
	} {
		runStories(t, c.name, []float64{c.rate}, func(s *story) {
			s.start(10, "6", c.before)
			s.pass(6 * time.Minute)
			for _, task := range s.tasks[:c.tasks] {
				task.respond = c.after
			}
			s.pass(c.within)
			for range 6 {
				s.wantFailing(true)()
				s.pass(5 * time.Minute)
			}
		})
	}
}
