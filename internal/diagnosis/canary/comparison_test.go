package canary

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/tier"
)

func TestJudge_BrokenOldRevision(t *testing.T) {
	tier.In(t, "release:seeds")
	const runs = 100
	for _, c := range []struct {
		rate, customers, failing float64
		within                   int // seconds, for nine in ten
	}{
		{rate: 40, failing: 1, within: 35},
		{rate: 40, failing: 0.7, within: 50},
		{rate: 40, failing: 0.3, within: 70},
		{rate: 2, failing: 1, within: 60},
		{rate: 0.6, customers: 40, failing: 1, within: 88},
	} {
		for _, strategy := range []deployment.Strategy{deployment.Rolling, deployment.BlueGreen} {
			if c.customers > 0 && strategy == deployment.BlueGreen { // the load balancer no longer calls the old revision
				continue
			}
			random := rand.New(rand.NewPCG(9, 0))
			var times []int
			for range runs {
				s := newSimulation(random, strategy, 1+random.IntN(6), c.rate)
				if c.customers > 0 {
					s.addLoadBalancer(c.customers)
				}
				s.addFault(0, s.length, c.failing, oldTask)
				verdict, _, _ := s.run()
				if s.preferred == 0 {
					times = append(times, 90)
					continue
				}
				times = append(times, s.preferred-shiftTime)
				wantWithdrawn := strategy == deployment.Rolling && c.failing > 0.5
				isWithdrawn := slices.Contains(s.stored.Withdrawn, blue)
				if verdict.Result != deployment.NoWorse || c.customers == 0 && isWithdrawn != wantWithdrawn {
					t.Errorf("%s, %+v: the verdict is %+v, and %v are withdrawn", strategy, c, verdict, s.stored.Withdrawn)
				}
			}
			slices.Sort(times)
			t.Logf("%s, %+v: the probation ends after a median of %d s, nine in ten %d s", strategy, c, times[runs/2], times[runs*9/10])
			if times[runs*9/10] > c.within {
				t.Errorf("want nine in ten within %d s", c.within)
			}
		}
	}
}

func TestJudge_OutagesKeepTheProbation(t *testing.T) {
	random := rand.New(rand.NewPCG(10, 0))
	for _, seconds := range []int{5, 30, 60, 200} {
		for end := shiftTime - 30; end < shiftTime+60; end += 3 {
			s := newSimulation(random, deployment.Rolling, 2, 40)
			s.addFault(end-seconds, seconds, 1, everyTask)
			s.run()
			if s.preferred != 0 || len(s.stored.Withdrawn) > 0 {
				t.Errorf("after an outage of %d s until second %d, the probation ends in second %d", seconds, end, s.preferred)
			}
			if len(s.suspended) > 0 && slices.Max(s.suspended) > end+20 {
				t.Errorf("after an outage of %d s until second %d, the probation is suspended in %v", seconds, end, s.suspended)
			}
		}
	}
}

// With a tenth of 0.3 calls a second, a fix would have too few for a comparison.
func TestJudge_FixOfQuietService(t *testing.T) {
	d := newDeployment(deployment.Rolling, 1, 0)
	tasks := []Task{{Instance: addTasks(d, blue, 1, false)[0]}, {Instance: addTasks(d, green, 1, true)[0]}}
	var judge Judge
	for round, c := range []struct {
		failed uint64 // of 18 calls to the old revision
		share  float64
	}{{0, 10}, {18, 50}, {17, 50}, {12, 10}} {
		tasks[0].Inbound = callstats.Traffic{Requests: 18, Errors: c.failed}
		var view deployment.View
		*d, view = judge.Round(time.Unix(int64(1+2*round), 0), *d, tasks)
		if got := view.Traffic[1]; got.Revision != green || math.Round(got.Share) != c.share {
			t.Errorf("with %d failed calls the fix has %+v, want the share %v", c.failed, got, c.share)
		}
	}
}

func TestJudge_BrokenOldRevisionKeepsItsShareInAWS(t *testing.T) {
	for _, strategy := range []deployment.Strategy{deployment.Canary, deployment.Linear} {
		s := newSimulation(rand.New(rand.NewPCG(11, 0)), strategy, 2, 40)
		s.length = shiftTime + 58
		s.addFault(0, s.length, 1, oldTask)
		s.run()
		_, instances := s.registered(s.length - 1)
		got, want := sum(sharesOf(&s.stored, instances, instances)[2:]), s.weightAt(s.length)/100
		if got < want-0.001 || got > want+0.001 {
			t.Errorf("%s: the target has the share %v, want %v", strategy, got, want)
		}
	}
}

// Each step is the target's counts for ten seconds. The last round is that of a new leader.
func TestJudge_FailuresOutlastTheCounts(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps [][2]uint64 // failed, calls
		want  bool
	}{
		{"no calls", [][2]uint64{{0, 0}}, false},
		{"the only call fails", [][2]uint64{{1, 1}, {0, 0}}, true},
		{"all fail, then none comes", [][2]uint64{{3, 3}, {18, 18}, {2, 2}, {0, 0}}, true},
		{"all fail, then one succeeds", [][2]uint64{{18, 18}, {0, 1}}, true},
		{"a third fails", [][2]uint64{{6, 18}}, true},
		{"some fail, then none comes", [][2]uint64{{18, 475}, {2, 50}, {0, 0}}, true},
		{"the first call fails", [][2]uint64{{1, 1}, {1, 2}, {1, 5}}, false},
		{"an isolated failure", [][2]uint64{{0, 10}, {1, 18}}, false},
		{"a cold start", [][2]uint64{{20, 100}, {20, 1000}, {0, 2400}}, false},
	} {
		d := newDeployment(deployment.Rolling, 1, 0)
		tasks := []Task{{Instance: addTasks(d, green, 1, false)[0]}}
		var judge Judge
		var view deployment.View
		for n, step := range c.steps {
			tasks[0].Inbound = callstats.Traffic{Errors: step[0], Requests: step[1]}
			*d, view = judge.Round(time.Unix(int64(10*n), 0), *d, tasks)
		}
		if got := ShowsFailure(view.Verdict); got != c.want {
			t.Errorf("%s: ShowsFailure(%+v) = %t, want %t", c.name, view.Verdict, got, c.want)
		}
		_, view = new(Judge).Round(time.Unix(100, 0), *d, tasks)
		if got := ShowsFailure(view.Verdict); got != c.want {
			t.Errorf("%s: after an election ShowsFailure(%+v) = %t, want %t", c.name, view.Verdict, got, c.want)
		}
	}
}

// A service has some failed calls with any revision. They must seldom fail its pipeline, with rollback or without.
func TestJudge_NoiseShowsNoFailure(t *testing.T) {
	tier.In(t, "ci:long")
	const runs = 200
	for _, noise := range []float64{0.001, 0.01} {
		random := rand.New(rand.NewPCG(12, 0))
		failed := 0
		for run := range runs {
			s := newSimulation(random, strategies[run%2], 1+random.IntN(3), 0.3*math.Pow(300, random.Float64()))
			s.noise = noise
			if run%3 == 0 {
				s.addLoadBalancer(0.3 * math.Pow(300, random.Float64()))
				s.abandoned = 0.05
			}
			if run%5 == 0 {
				withoutSetting(s)
			}
			if verdict, _, _ := s.run(); ShowsFailure(verdict) {
				failed++
			}
		}
		t.Logf("with %v of all calls failing, %d of %d good deployments show a failure", noise, failed, runs)
		if 50*failed >= runs {
			t.Errorf("want under 2 %%")
		}
	}
}

func TestJudge_ReasonOutlastsTheOldTasks(t *testing.T) {
	d := newDeployment(deployment.Rolling, 1, 0)
	tasks := []Task{{Instance: addTasks(d, blue, 1, false)[0]}, {Instance: addTasks(d, green, 1, true)[0]}}
	var judge Judge
	for round, c := range []struct {
		old, calls, failed uint64
		want               deployment.ReasonCode
	}{{1500, 50, 1, ""}, {750, 745, 25, ReasonMoreFailures}, {0, 745, 25, ReasonMoreFailures}} {
		tasks[0].Inbound = callstats.Traffic{Requests: c.old}
		tasks[1].Inbound = callstats.Traffic{Requests: c.calls, Errors: c.failed}
		var view deployment.View
		*d, view = judge.Round(time.Unix(int64(1+10*round), 0), *d, tasks)
		if view.Verdict.ReasonCode != c.want {
			t.Errorf("the verdict on %+v is %+v", c, view.Verdict)
		}
	}
}

func TestJudge_HangingCallsAreNoConnections(t *testing.T) {
	if got := figuresOf(&callstats.Traffic{Waiting: 660}); !got.Measured || got.Failed != 660 {
		t.Errorf("660 waiting requests are %+v", got)
	}
}

// A database fails, so that callers make fewer calls. Then the old task stops, and then the leader changes.
func TestJudge_OutageOutlastsTheOldTasks(t *testing.T) {
	for _, strategy := range []deployment.Strategy{deployment.Rolling, deployment.BlueGreen} {
		for _, balanced := range []bool{false, true} {
			d := newDeployment(strategy, 1, 50)
			tasks := []Task{{Instance: addTasks(d, blue, 1, false)[0]}, {Instance: addTasks(d, green, 1, true)[0]}}
			old, target := &tasks[0].Inbound, &tasks[1].Inbound
			if balanced {
				old, target = &tasks[0].LoadBalancer, &tasks[1].LoadBalancer
			}
			var judge Judge
			var view deployment.View
			now := time.Unix(1, 0)
			for _, step := range []callstats.Traffic{{Requests: 193}, {Requests: 180, Errors: 25}, {Requests: 141, Errors: 141}} {
				*old, *target = step, step
				now = now.Add(30 * time.Second)
				*d, _ = judge.Round(now, *d, tasks)
			}

			for _, leader := range []*Judge{&judge, {}} {
				now = now.Add(2 * time.Minute)
				*d, view = leader.Round(now, *d, tasks[1:])
				got := view.Verdict
				if got.Source != (deployment.Counts{Calls: 141, Failed: 141}) || got.ReasonCode != ReasonOutage {
					t.Errorf("%s, with a load balancer: %t: the verdict is %+v, want an outage with 141 of 141", strategy, balanced, got)
				}
			}
		}
	}
}

func TestJudge_OldTasksStopEarlyInAnOutage(t *testing.T) {
	for failed, want := range map[uint64]deployment.ReasonCode{30: ReasonOutage, 6: ReasonFirst} {
		d := newDeployment(deployment.Rolling, 1, 0)
		tasks := []Task{
			{Instance: addTasks(d, blue, 1, false)[0], Inbound: callstats.Traffic{Requests: 88, Errors: failed}},
			{Instance: addTasks(d, green, 1, true)[0], Inbound: callstats.Traffic{Requests: 51, Errors: 46}},
		}
		var judge Judge
		*d, _ = judge.Round(time.Unix(1, 0), *d, tasks)
		_, view := judge.Round(time.Unix(11, 0), *d, tasks[1:])
		if got := view.Verdict; got.Result != deployment.NotJudged || got.ReasonCode != want || !ShowsFailure(got) {
			t.Errorf("%d of 88 old calls failed: the verdict is %+v, want failures that are not judged, with %q", failed, got, want)
		}
	}
}

func TestJudge_AbandonedLongPolls(t *testing.T) {
	polls := func(answered, abandoned, waiting uint64) callstats.Traffic {
		calls := callstats.Traffic{Requests: answered + abandoned, Waiting: waiting}
		calls.Latency.Add(30000, answered)
		calls.AddCode(callstats.CodeAbandoned, abandoned)
		return calls
	}
	for _, c := range []struct {
		name   string
		usual  bool
		target callstats.Traffic
		want   deployment.Result
		failed uint64
	}{
		{name: "as every day", usual: true, target: polls(71, 18, 0), want: deployment.NoWorse},
		{name: "few calls", usual: true, target: polls(16, 4, 0), want: deployment.NotJudged},
		{name: "before the first response", usual: true, target: polls(0, 18, 71), want: deployment.NotJudged},
		{name: "a hang", usual: true, target: polls(0, 89, 40), want: deployment.Worse, failed: 89},
		{name: "both newly time out", target: polls(71, 18, 0), want: deployment.NoWorse, failed: 18},
	} {
		for _, balanced := range []bool{false, true} {
			d := newDeployment(deployment.Rolling, 1, 0)
			tasks := []Task{{Instance: addTasks(d, blue, 1, false)[0]}, {Instance: addTasks(d, green, 1, true)[0]}}
			for n, calls := range []callstats.Traffic{polls(640, 160, 0), c.target} {
				if balanced {
					tasks[n].LoadBalancer = calls
					tasks[n].Usual.LoadBalancer = c.usual
				} else {
					tasks[n].Inbound = calls
					tasks[n].Usual.Mesh = c.usual
				}
			}
			var judge Judge
			var view deployment.View
			for second := int64(0); second <= 30; second += 2 {
				*d, view = judge.Round(time.Unix(second, 0), *d, tasks)
			}
			if got := view.Verdict; got.Result != c.want || got.Target.Failed != c.failed {
				t.Errorf("%s, with a load balancer: %t: the verdict is %+v, want %q with %d failed", c.name, balanced, got, c.want, c.failed)
			}
		}
	}
}
