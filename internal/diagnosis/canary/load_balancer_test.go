package canary

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/tier"
)

// addLoadBalancer adds calls of customers, which all tasks measure.
func (s *simulation) addLoadBalancer(rate float64) {
	s.customers = rate
	s.lag = s.random.IntN(12)
	for _, k := range s.tasks {
		k.Meta[deployment.MetaLoadBalancerPort] = "20080"
	}
}

// balancerShare returns a task's part of the load balancer's calls. The controller reports a shift, and a task that ECS stops, later.
func (s *simulation) balancerShare(k *simulatedTask, second int) float64 {
	rolling := s.stored.Strategy == deployment.Rolling
	isTarget := func(k *simulatedTask) bool { return second >= k.begin && (k.isNew || second < k.end-s.lag) }
	if !isTarget(k) {
		return 0
	}
	peers := 0.0
	for _, other := range s.tasks {
		if isTarget(other) && (rolling || other.isNew == k.isNew) {
			peers++
		}
	}
	switch weight := s.weightAt(second+s.lag) / 100; {
	case rolling:
		return 1 / peers
	case k.isNew:
		return weight / peers
	default:
		return (1 - weight) / peers
	}
}

// firstCustomer returns the second in which the load balancer begins to call the target.
func (s *simulation) firstCustomer() int {
	if s.stored.Strategy == deployment.Rolling {
		return shiftTime
	}
	return shiftTime - s.lag
}

func TestJudge_GoodDeploymentsStayBehindLoadBalancer(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	runs := tier.Rounds(20, 400)
	if tier.Release.Enabled() {
		runs = 5000
	}
	for seed, strategy := range strategies {
		random := rand.New(rand.NewPCG(5, uint64(seed)))
		var rolledBack [2]int // without mesh calls, and with them
		for run := range runs {
			s := newSimulation(random, strategy, 1+random.IntN(6), float64(run%2)*math.Pow(100, random.Float64()))
			s.addLoadBalancer(0.5 * math.Pow(400, random.Float64()))
			s.abandoned = []float64{0, 0.01, 0.05, 0.2}[random.IntN(4)]
			s.addWeather()
			if verdict, _, _ := s.run(); verdict.Result == deployment.Worse {
				rolledBack[run%2]++
			}
		}
		t.Logf("%s: of %d good deployments each, %d without mesh calls and %d with them are rolled back",
			strategy, runs/2, rolledBack[0], rolledBack[1])
		if 100*(rolledBack[0]+rolledBack[1]) >= runs {
			t.Errorf("%s: want under 1 %%", strategy)
		}
	}
}

func TestJudge_FailedCustomersRollBack(t *testing.T) {
	tier.In(t, "ci:long")
	const runs = 100
	for _, c := range []struct {
		customers, mesh, failing, abandoned float64
		only                                caller
		within                              int // seconds, for nine in ten
	}{
		{customers: 40, failing: 1, within: 38},
		{customers: 40, failing: 0.2, within: 60},
		{customers: 40, failing: 1, abandoned: 0.1, within: 38},
		{customers: 40, mesh: 40, failing: 1, within: 38},
		{customers: 40, mesh: 400, failing: 1, only: customer, within: 38},
		{customers: 400, mesh: 40, failing: 1, only: meshCaller, within: 50},
		{customers: 2, failing: 1, within: 60},
		{customers: 0.6, failing: 1, within: 90},
	} {
		for _, strategy := range []deployment.Strategy{deployment.Rolling, deployment.BlueGreen} {
			random := rand.New(rand.NewPCG(6, 0))
			var times []int
			withdrawn := 0
			for range runs {
				s := newSimulation(random, strategy, 1+random.IntN(6), c.mesh)
				s.addLoadBalancer(c.customers)
				s.noise, s.abandoned = 0.005, c.abandoned
				s.faults = []fault{{end: s.length, share: c.failing, hits: newTask, only: c.only}}
				verdict, seconds, _ := s.run()
				times = append(times, seconds+shiftTime-s.firstCustomer())
				if verdict.Result == deployment.Worse {
					withdrawn++
				} else if !ShowsFailure(verdict) {
					t.Errorf("%s, %+v: the verdict %+v shows no failure", strategy, c, verdict)
				}
			}
			slices.Sort(times)
			t.Logf("%s, %+v: %d withdrawn; median %d s, nine in ten %d s, all %d s",
				strategy, c, withdrawn, times[runs/2], times[runs*9/10], times[runs-1])
			if times[runs*9/10] > c.within {
				t.Errorf("want nine in ten within %d s", c.within)
			}
		}
	}
}

// An outage is tried at every few seconds. Only one that begins with the switch of a service without mesh calls looks like a fault.
func TestJudge_OutagesBehindLoadBalancer(t *testing.T) {
	tier.In(t, "ci:long")
	random := rand.New(rand.NewPCG(7, 0))
	for _, strategy := range strategies {
		for _, mesh := range []float64{0, 20} {
			for offset := -60; offset < 120; offset += 4 {
				if strategy == deployment.BlueGreen && mesh == 0 && max(offset, -offset) <= 3 {
					continue
				}
				s := newSimulation(random, strategy, 2, mesh)
				s.addLoadBalancer(40)
				s.addFault(s.firstCustomer()+offset, s.length, 1, everyTask)
				if got, _, _ := s.run(); got.Result == deployment.Worse {
					t.Errorf("%s with %v mesh calls a second, and an outage %d s after the first call: %+v", strategy, mesh, offset, got)
				}
			}
		}
	}
}

// The counts of tasks that the load balancer drains stay free of failures, whatever happens later.
func TestJudge_OutageWhileOldTasksDrain(t *testing.T) {
	for stopping, want := range map[bool]deployment.Result{false: deployment.Worse, true: deployment.NotJudged} {
		d := newDeployment(deployment.Rolling, 1, 0)
		tasks := []Task{
			{Instance: addTasks(d, blue, 1, false)[0], LoadBalancer: callstats.Traffic{Requests: 1000}},
			{Instance: addTasks(d, green, 1, true)[0], LoadBalancer: callstats.Traffic{Requests: 1500, Errors: 900}},
		}
		tasks[0].Stopping = stopping
		var judge Judge
		var view deployment.View
		for second := int64(0); second <= 30; second += 2 {
			*d, view = judge.Round(time.Unix(second, 0), *d, tasks)
		}
		if got := view.Verdict; got.Result != want || !ShowsFailure(got) {
			t.Errorf("with Stopping %t the verdict is %+v, want %q with a failure", stopping, got, want)
		}
	}
}

func withoutMeasuring(hits func(*simulatedTask) bool) func(*simulation) {
	return func(s *simulation) {
		for _, k := range s.tasks {
			if hits(k) {
				delete(k.Meta, deployment.MetaLoadBalancerPort)
			}
		}
	}
}

func TestJudge_LoadBalancerVerdicts(t *testing.T) {
	const rolling, blueGreen = deployment.Rolling, deployment.BlueGreen
	texts := currentWording.reasons
	ofLoadBalancer := currentWording.ofLoadBalancer
	turnOn, turnOff := withoutMeasuring(oldTask), withoutMeasuring(newTask)
	abandon := func(s *simulation) { s.abandoned = 0.15 }
	for _, c := range []struct {
		name          string
		strategy      deployment.Strategy
		mesh, failing float64 // calls a second; share of the customers that the target fails
		change        func(*simulation)
		want          deployment.Result
		reason        string
	}{
		{name: "good", strategy: rolling, want: deployment.NoWorse, reason: ofLoadBalancer},
		{name: "good switch", strategy: blueGreen, want: deployment.NoWorse, reason: ofLoadBalancer},
		{name: "abandoned calls", strategy: rolling, change: abandon, want: deployment.NoWorse, reason: ofLoadBalancer},
		{name: "abandoned calls at a switch", strategy: blueGreen, change: abandon, want: deployment.NoWorse, reason: ofLoadBalancer},
		{name: "some customers", strategy: rolling, mesh: 400, failing: 0.02, want: deployment.NotJudged, reason: texts[ReasonMoreFailures]},
		{name: "turned on", strategy: rolling, change: turnOn, want: deployment.NotJudged, reason: texts[ReasonNoBaseline]},
		{name: "turned on, mesh calls", strategy: rolling, mesh: 40, change: turnOn, want: deployment.NoWorse, reason: texts[ReasonNoBaseline]},
		{
			name: "on, failing", strategy: rolling, mesh: 40, failing: 1, change: turnOn,
			want: deployment.NotJudged, reason: texts[ReasonNoBaseline],
		},
		{name: "turned on, some fail", strategy: blueGreen, mesh: 40, failing: 0.03, change: turnOn, want: deployment.NotJudged},
		{name: "turned off", strategy: rolling, change: turnOff, want: deployment.NotJudged},
		{
			name: "turned off, mesh calls", strategy: rolling, mesh: 40, change: turnOff,
			want: deployment.NoWorse, reason: texts[ReasonNotMeasured],
		},
		{
			name: "weights that the mesh ignores", strategy: blueGreen, failing: 1, change: func(s *simulation) { s.stored.Ignored = true },
			want: deployment.Worse, reason: ofLoadBalancer,
		},
	} {
		s := newSimulation(rand.New(rand.NewPCG(8, 0)), c.strategy, 2, c.mesh)
		s.addLoadBalancer(40)
		s.length = shiftTime + 90 // the old tasks still run
		s.faults = []fault{{end: s.length, share: c.failing, hits: newTask, only: customer}}
		if c.change != nil {
			c.change(s)
		}
		got, _, _ := s.run()
		if got.Result != c.want || !strings.HasPrefix(got.Reason, c.reason) || ShowsFailure(got) != (c.failing > 0) {
			t.Errorf("%s: the verdict is %+v, want %q with the reason %q", c.name, got, c.want, c.reason)
		}
	}
}

func TestJudge_WhatLoadBalancerPortsSee(t *testing.T) {
	texts := currentWording.reasons
	ofLoadBalancer := currentWording.ofLoadBalancer
	requests, connections := callstats.Traffic{Requests: 2000}, callstats.Traffic{Connections: 50}
	abandoned := func(n, of uint64) callstats.Traffic {
		t := callstats.Traffic{Requests: of}
		t.AddCode(callstats.CodeAbandoned, n)
		return t
	}
	for _, c := range []struct {
		name           string
		source, target callstats.Traffic
		want           deployment.Result
		reason         string
	}{
		{"a hang", requests, callstats.Traffic{Waiting: 300}, deployment.Worse, ofLoadBalancer},
		{"a hang of few customers", requests, callstats.Traffic{Waiting: 4}, deployment.Worse, ofLoadBalancer},
		{"a hang that customers give up", abandoned(200, 2000), abandoned(400, 400), deployment.Worse, ofLoadBalancer},
		{"a hang of some calls", abandoned(20, 2000), abandoned(300, 400), deployment.Worse, ofLoadBalancer},
		{
			"a hang of few customers at both", callstats.Traffic{Requests: 2000, Waiting: 4}, callstats.Traffic{Waiting: 4},
			deployment.NotJudged, texts[ReasonFewCalls] + "; " + ofLoadBalancer,
		},
		{"a hang of both", abandoned(2000, 2000), abandoned(400, 400), deployment.NotJudged, texts[ReasonOutage] + "; " + ofLoadBalancer},
		{"TLS", connections, connections, deployment.NotJudged, texts[ReasonProtocol]},
		{"TLS, refused", connections, callstats.Traffic{Connections: 50, Errors: 50}, deployment.Worse, ofLoadBalancer},
	} {
		for _, strategy := range []deployment.Strategy{deployment.Rolling, deployment.BlueGreen} {
			d := newDeployment(strategy, 1, 100)
			tasks := []Task{
				{Instance: addTasks(d, blue, 1, false)[0], LoadBalancer: c.source},
				{Instance: addTasks(d, green, 1, true)[0], LoadBalancer: c.target},
			}
			var judge Judge
			var view deployment.View
			for second := int64(0); second <= 30; second += 2 {
				*d, view = judge.Round(time.Unix(second, 0), *d, tasks)
			}
			if got := view.Verdict; got.Result != c.want || got.Reason != c.reason {
				t.Errorf("%s, %s: the verdict is %+v, want %q with the reason %q", c.name, strategy, got, c.want, c.reason)
			}
			if got := view.Traffic[1]; got.Calls != 0 || got.LoadBalancer.Counts != countsOf(&c.target) {
				t.Errorf("%s, %s: the view has %+v and %+v, want only calls of the load balancer", c.name, strategy, got, got.LoadBalancer)
			}
		}
	}
}

func TestJudge_TestTrafficBeforeSwitch(t *testing.T) {
	d := newDeployment(deployment.BlueGreen, 1, 0)
	tasks := []Task{
		{Instance: addTasks(d, blue, 1, false)[0], LoadBalancer: callstats.Traffic{Requests: 2400}},
		{Instance: addTasks(d, green, 1, true)[0], LoadBalancer: callstats.Traffic{Requests: 20}},
	}
	var judge Judge
	for second := int64(0); second < 200; second += 2 {
		*d, _ = judge.Round(time.Unix(second, 0), *d, tasks)
	}
	if !d.FirstCalls.IsZero() {
		t.Errorf("test traffic has started the probation at %v", d.FirstCalls)
	}

	d.Revision(blue).Weight, d.Revision(green).Weight = 0, 100
	for second := int64(200); second <= 230; second += 2 {
		if second%10 == 0 {
			tasks[0].LoadBalancer.Requests -= 400
			tasks[1].LoadBalancer.Add(&callstats.Traffic{Requests: 400, Errors: 400})
		}
		*d, _ = judge.Round(time.Unix(second, 0), *d, tasks)
	}
	if !d.NeedsStop() {
		t.Errorf("the verdict is %+v after the switch, want worse", d.Verdict)
	}
}
