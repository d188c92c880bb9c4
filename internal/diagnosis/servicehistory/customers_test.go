package servicehistory

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	customerRound = 20 * time.Second
	hangDeadline  = 12 * time.Second // after which the caller gives up a call that hangs
)

var (
	pageService = configentry.Service{Name: "page", Scope: tenancy.Default}
	pageCaller  = configentry.Service{Name: "front", Scope: tenancy.Default}
)

// customers call a page at random times. Some leave at a random moment before its response.
type customers struct {
	perMinute float64
	took      time.Duration // the median
	leave     float64       // share of the customers
	balanced  bool          // they come through a load balancer
}

func (c customers) String() string {
	return fmt.Sprintf("%v calls a minute of %v, of which %v leave, balanced=%t", c.perMinute, c.took, c.leave, c.balanced)
}

// site simulates customers call by call, and knows which calls hang.
type site struct {
	customers
	quickPerMinute float64 // further calls, of 20 ms
	hangs          float64 // share of the calls
	hangingTasks   int     // if set, only so many tasks have those

	t        *testing.T
	random   *rand.Rand
	history  *History
	round    int
	revision int
	tasks    int
	ended    map[int][]judge.Sample // by round and task

	judged, plain alarmModel // plain counts every abandoned call
}

// alarmModel follows the plain rule of docs/operate/monitoring.md.
type alarmModel struct {
	first, last time.Duration // of the errors
	fired       time.Duration // 0 until it has
	errors      int           // rounds
}

func (m *alarmModel) update(now time.Duration, minute judge.Sample) {
	if judge.HealthOf(minute.Failed, minute.Calls) != callstats.Failing {
		return
	}
	if m.errors == 0 || now-m.last > 90*time.Second+customerRound {
		m.first = now
	}
	m.errors++
	m.last = now
	if m.fired == 0 && now-m.first >= lasting.After {
		m.fired = now
	}
}

func newSite(t *testing.T, seed uint64, c customers) *site {
	random := rand.New(rand.NewPCG(seed, uint64(c.took)+uint64(c.perMinute*1000+c.leave*100)))
	return &site{customers: c, t: t, random: random, history: &History{}, revision: 1, tasks: 3, ended: map[int][]judge.Sample{}}
}

func (s *site) age() time.Duration { return time.Duration(s.round) * customerRound }

// call makes a call that begins in this round, and counts it as a sidecar does.
func (s *site) call(usual time.Duration, leave float64) {
	task := s.random.IntN(s.tasks)
	took := time.Duration(float64(usual) * math.Exp(0.2*s.random.NormFloat64()))
	result := judge.Sample{Calls: 1, Failed: 1, Abandoned: 1}
	switch {
	case s.random.Float64() < leave:
		took = time.Duration(s.random.Float64() * float64(took))
		if s.balanced && took < time.Second {
			return
		}
	case s.random.Float64() < s.hangs && (s.hangingTasks == 0 || task < s.hangingTasks):
		took = hangDeadline
	default:
		result = judge.Sample{Calls: 1}
		result.Latency.Add(float64(took.Milliseconds()), 1)
	}

	end := s.round + int(s.random.Float64()+float64(took)/float64(customerRound))
	if s.ended[end] == nil {
		s.ended[end] = make([]judge.Sample, s.tasks)
	}
	s.ended[end][task].Add(result)
}

func (s *site) callAtRandom(perMinute float64, usual time.Duration, leave float64) {
	for left := perMinute*customerRound.Minutes() - s.random.ExpFloat64(); left > 0; left -= s.random.ExpFloat64() {
		s.call(usual, leave)
	}
}

func (s *site) run(length time.Duration) {
	for range length / customerRound {
		s.callAtRandom(s.perMinute, s.took, s.leave)
		s.callAtRandom(s.quickPerMinute, 20*time.Millisecond, 0)
		o, minute := s.observe()
		s.history.Record(o)
		delete(s.ended, s.round-2)
		s.round++

		s.plain.update(s.age(), minute)
		if s.isExcused(o.Now) {
			minute = minute.WithoutAbandoned()
		}
		s.judged.update(s.age(), minute)
	}
}

// observe returns the last minute, and the sum of its calls.
func (s *site) observe() (o *Observation, all judge.Sample) {
	tasks := make([]Task, s.tasks)
	for i := range tasks {
		var minute judge.Sample
		for round := s.round - 2; round <= s.round; round++ {
			if ended := s.ended[round]; ended != nil {
				minute.Add(ended[i])
			}
		}
		all.Add(minute)
		revision := strconv.Itoa(s.revision)
		tasks[i] = Task{ID: revision + "-" + strconv.Itoa(i), Family: "page", Revision: revision, Inbound: minute}
		if s.balanced {
			tasks[i].Inbound, tasks[i].LoadBalancer = judge.Sample{}, minute
		}
	}

	counts := callstats.Counts{Pair: callstats.Pair{Destination: pageService}}
	if !s.balanced {
		counts.Source = pageCaller
	}
	counts.Traffic = callstats.Traffic{Seconds: 60, Requests: all.Calls, Latency: all.Latency}
	counts.Traffic.AddCode(callstats.CodeAbandoned, all.Abandoned)
	now := time.Unix(1e9, 0).Add(s.age())
	return &Observation{Now: now, Tasks: map[configentry.Service][]Task{pageService: tasks}, Calls: []callstats.Counts{counts}}, all
}

// isExcused reports whether an abandoned call of the customers is left out of the reports.
func (s *site) isExcused(now time.Time) bool {
	abandoned := callstats.Traffic{Requests: 1}
	abandoned.AddCode(callstats.CodeAbandoned, 1)
	report := callstats.AgentCounts{
		Figures: []callstats.Counts{{Pair: callstats.Pair{Source: pageCaller, Destination: pageService}, Traffic: abandoned}},
		Proxies: []callstats.KnownStatus{{Service: pageService}},
	}
	report.Proxies[0].Status.LoadBalancer = &callstats.LoadBalancerCalls{Traffic: abandoned}

	report = s.history.Usual(now).Apply([]callstats.AgentCounts{report})[0]
	if s.balanced {
		return report.Proxies[0].LoadBalancer.Traffic.Errors == 0
	}
	return report.Figures[0].Traffic.Errors == 0
}

// elect replaces the history with a follower's copy.
func (s *site) elect() {
	data, err := json.Marshal(s.history)
	if err != nil {
		s.t.Fatal(err)
	}
	s.history = &History{}
	if err := json.Unmarshal(data, s.history); err != nil {
		s.t.Fatal(err)
	}
}

// runHarmless plays three hours from the first call on, with an election and a deployment in each. The share of those who leave
// varies by a fifth.
func (s *site) runHarmless() {
	usual := s.leave
	for _, factor := range []float64{1, 0.8, 1.2} {
		s.leave = factor * usual
		s.run(20 * time.Minute)
		s.elect()
		s.run(20 * time.Minute)
		s.revision++
		s.run(20 * time.Minute)
	}
}

// runFault returns the times from the start of a fault to both alarms, each 0 if it does not fire within half an hour.
func (s *site) runFault(plant func(*site)) (judged, plain time.Duration) {
	began := s.age()
	s.judged, s.plain = alarmModel{}, alarmModel{}
	plant(s)
	s.run(2 * time.Minute)
	s.elect()
	for s.age()-began < 30*time.Minute && (s.judged.fired == 0 || s.plain.fired == 0) {
		s.run(customerRound)
	}
	return max(s.judged.fired-began, 0), max(s.plain.fired-began, 0)
}

func allCustomers(rates []float64, durations []time.Duration, shares []float64) (all []customers) {
	for _, rate := range rates {
		for _, took := range durations {
			for _, leave := range shares {
				all = append(all, customers{rate, took, leave, false}, customers{rate, took, leave, true})
			}
		}
	}
	return all
}

var pageTimes = []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second}

func TestCustomers_LeaveAsUsual(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	rates := []float64{20, 6, 60, 600}[:tier.Rounds(1, 4)]
	durations := slices.Concat(pageTimes, []time.Duration{2500 * time.Millisecond, 3 * time.Second, 10 * time.Second})
	var runs, alarms int
	for _, c := range allCustomers(rates, durations, []float64{0.05, 0.1, 0.2}) {
		s := newSite(t, 1, c)
		s.runHarmless()
		runs++
		if s.judged.fired > 0 {
			alarms++
			t.Logf("%v: an alarm after %v", c, s.judged.fired)
		}
	}
	if alarms > runs/30 {
		t.Errorf("%d of %d sites have a false alarm, want at most one in 30", alarms, runs)
	}
}

func TestCustomers_BesideOtherCalls(t *testing.T) {
	for name, story := range map[string]func(*site){
		"half of the calls are quick": func(s *site) { s.quickPerMinute = s.perMinute },
		"the first calls are smoke tests": func(s *site) {
			usual := s.customers
			s.customers = customers{perMinute: 1, took: usual.took, balanced: usual.balanced}
			s.run(15 * time.Minute)
			s.customers = usual
		},
		"a crawler has come and gone": func(s *site) {
			s.run(10 * time.Minute)
			s.quickPerMinute = 20 * s.perMinute
			s.run(30 * time.Minute)
			s.quickPerMinute = 0
		},
		"only a monitor calls at night": func(s *site) {
			s.run(time.Hour)
			usual := s.perMinute
			s.perMinute, s.quickPerMinute = 0, 1
			s.run(8 * time.Hour)
			s.perMinute = usual
		},
		"a hang has been repaired": func(s *site) {
			s.run(10 * time.Minute)
			s.hangs = 0.5
			s.run(30 * time.Minute)
			s.hangs = 0
			s.run(3 * time.Minute)
			s.judged = alarmModel{}
		},
	} {
		for _, c := range allCustomers([]float64{60}, pageTimes[2:], []float64{0.2}) {
			s := newSite(t, 1, c)
			story(s)
			s.run(time.Hour)
			if s.judged.fired > 0 || s.plain.fired == 0 {
				t.Errorf("%s, %v: the alarm fires after %v, and that of the plain rule after %v; want only the latter",
					name, c, s.judged.fired, s.plain.fired)
			}
		}
	}
}

type hang struct {
	name  string
	plant func(*site)
}

var hangs = []hang{
	{name: "all calls hang", plant: func(s *site) { s.hangs = 1 }},
	{name: "half of the calls hang", plant: func(s *site) { s.hangs = 0.5 }},
	{name: "one task hangs", plant: func(s *site) { s.hangs, s.hangingTasks = 1, 1 }},
	{name: "a fifth of the calls hang", plant: func(s *site) { s.hangs = 0.2 }},
	{name: "a new revision hangs for a fifth", plant: func(s *site) { s.hangs, s.revision = 0.2, 2 }},
	{name: "all calls become slow, and a fifth hang", plant: func(s *site) { s.hangs, s.took = 0.2, 1500*time.Millisecond }},
}

func TestCustomers_HangWhereNobodyLeft(t *testing.T) {
	durations := append([]time.Duration{20 * time.Millisecond, 1500 * time.Millisecond}, pageTimes[:2]...)
	for _, c := range allCustomers([]float64{6, 60}, durations, []float64{0}) {
		for seed, h := range hangs {
			s := newSite(t, uint64(seed), c)
			s.run(30 * time.Minute)
			if judged, plain := s.runFault(h.plant); judged != plain {
				t.Errorf("%v, then %s: the alarm fires after %v, want %v as with the plain rule", c, h.name, judged, plain)
			}
		}
	}
}

func TestCustomers_HangWhereSomeLeave(t *testing.T) {
	for _, c := range allCustomers([]float64{120}, pageTimes, []float64{0.1}) {
		for seed, h := range hangs {
			s := newSite(t, uint64(seed), c)
			s.run(30 * time.Minute)
			judged, _ := s.runFault(h.plant)
			limit := 7 * time.Minute // It takes time to distinguish a fifth from chance; the median is below 5 minutes.
			if s.hangs > 0.2 {
				limit = 5 * time.Minute
			}
			if judged == 0 || judged > limit {
				t.Errorf("%v, then %s: the alarm fires after %v, want within %v", c, h.name, judged, limit)
			}

			s.run(time.Hour)
			if s.judged.last != s.age() {
				t.Errorf("%v, then %s: the errors end at %v, want them until %v", c, h.name, s.judged.last, s.age())
			}
		}
	}
}

// The sum of all tasks stays within the tolerance.
func TestCustomers_OneOfManyTasksHangs(t *testing.T) {
	for _, c := range allCustomers([]float64{600}, pageTimes[2:], []float64{0.2}) {
		s := newSite(t, 1, c)
		s.tasks = 40
		s.run(15 * time.Minute)
		if judged, _ := s.runFault(func(s *site) { s.hangs, s.hangingTasks = 1, 1 }); judged == 0 || judged > 5*time.Minute {
			t.Errorf("%v: the alarm fires after %v, want within 5 minutes", c, judged)
		}
	}
}

func TestCustomers_HangFromTheFirstCall(t *testing.T) {
	for _, c := range []struct {
		customers
		hangs float64
	}{
		{customers: customers{perMinute: 60, took: 20 * time.Millisecond}, hangs: 0.1},
		{customers: customers{perMinute: 60, took: 500 * time.Millisecond, balanced: true}, hangs: 0.1},
		{customers: customers{perMinute: 60, took: 2 * time.Second}, hangs: 0.5},
		{customers: customers{perMinute: 60, took: 2 * time.Second}, hangs: 1},
	} {
		s := newSite(t, 1, c.customers)
		if judged, plain := s.runFault(func(s *site) { s.hangs = c.hangs }); judged == 0 || judged != plain {
			t.Errorf("%v, and %v hang: the alarm fires after %v, want %v as with the plain rule", c.customers, c.hangs, judged, plain)
		}
	}
}

// Verdicts get only the long polls.
func TestCustomers_AreNoLongPolls(t *testing.T) {
	s := newSite(t, 1, customers{perMinute: 60, took: time.Second, leave: 0.1})
	s.run(10 * time.Minute)
	o, _ := s.observe()
	if usual := s.history.Usual(o.Now)[pageService]; !usual.Leaving.Mesh || usual.Polls.Mesh {
		t.Errorf("Usual() = %+v, want customers who leave, and no long polls", usual)
	}
}
