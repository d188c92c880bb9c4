//go:build ci || release

package diagnosis

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

// property is a claim of README.md.
type property string

const (
	readersAgree     property = "the overview, the map, the pages and explain agree"
	followersAgree   property = "a follower agrees with the leader"
	gaugesAgree      property = "the gauges agree with the overview"
	alarmAgrees      property = "the alarm has the overview's texts"
	tokenSeesSubset  property = "a restricted token sees a subset"
	namesStayHidden  property = "a restricted token sees no other service's name"
	sinceStays       property = "Since never moves"
	sinceIsOwn       property = "an outage has its own start"
	alarmHasSince    property = "the alarm has the overview's Since"
	alarmIsListed    property = "an alarm has a listed error"
	alarmIsExplained property = "explain shows the error of an alarm"
	liveComesFirst   property = "an old error never stands above a live outage"
	readingIsPure    property = "reading changes nothing"
	noFalseAlarm     property = "an alarm names only a service with a planted fault"
	alarmFires       property = "a lasting fault fires the alarm"
	alarmEnds        property = "the alarm ends after the repair"
	neverCalledWell  property = "a service without its usual successes is not called well"
	rollbackHelps    property = "a rollback is advised if and only if it helps"
)

const (
	// alarmTime is the longest time from the first failed call to the alarm, and from the repair to its end.
	alarmTime = 5 * time.Minute
	// reportedTime is how long a failed call can be in the proxies' reports.
	reportedTime = 90 * time.Second
	// reportLag is the time after which it is certain to be there.
	reportLag = 30 * time.Second
	// missingTasksTime is the delay of the finding tasks-missing, if ECS cannot place any task.
	missingTasksTime = time.Minute
)

// oracle compares the responses with each other, and with what was planted.
type oracle struct {
	*world
	sampler  *rand.Rand
	starts   map[string]*start // by service
	previous *reading          // after this leader's last round; nil before its first
	reported time.Time         // from when the reports are complete after an election
}

// reading is what an administrator gets from the leader at one instant.
type reading struct {
	overview findings
	alarm    lasting.Report
}

func (r *reading) String() string {
	return "\nthe overview:" + r.overview.String() + "\nthe alarm: " + toJSON(r.alarm)
}

func (r *reading) errorsOf(service string) findings {
	return r.overview.withEffects().errors().about(service)
}

func (r *reading) alarms(service string) bool {
	return slices.ContainsFunc(r.alarm.Errors, func(e lasting.Error) bool { return serviceOf(e) == service })
}

// start is the Since of a service's errors.
type start struct {
	errors findings  // as last listed
	listed time.Time // when the errors were first listed
	fixed  bool      // their Since is more than the time of the request

	rounds   int       // after which the errors were listed
	recorded time.Time // of the second of those rounds, since only one of two looks at calls
}

func newOracle(w *world) *oracle {
	return &oracle{world: w, sampler: rand.New(rand.NewPCG(w.seed, 1)), starts: map[string]*start{}}
}

func (o *oracle) afterRound() {
	r := o.checkInstant()
	o.checkGauges(r)
	o.checkAlarmTexts(r)
	o.previous = r
	for _, s := range o.starts {
		s.rounds++
		if s.rounds == 2 {
			s.recorded = time.Now()
		}
	}

	isCalm := len(r.overview.errors()) == 0 && r.alarm.Count == 0
	if isCalm && o.sampler.IntN(6) > 0 {
		return
	}
	o.checkReaders(r)
	o.checkRestricted(r)
	o.after(time.Duration(1+o.sampler.IntN(9))*time.Second, func() {
		if o.leader != nil {
			o.checkInstant()
		}
	})
}

// afterElection excuses what a new leader cannot know: all since its last copy, and the calls of the gap without a leader or reports.
func (o *oracle) afterElection(gap time.Duration) {
	o.previous = nil
	o.reported = time.Now().Add(gap + reportLag)
	for name, s := range o.starts {
		if s.recorded.IsZero() || !s.recorded.Before(o.leader.copied) {
			delete(o.starts, name)
		}
	}
	for _, s := range o.services {
		if s.isDown() && s.outage.alarmDue.After(o.leader.copied) {
			s.outage.alarmDue = s.outage.alarmDue.Add(gap)
		}
	}
	o.checkInstant()
}

// checkInstant checks the properties that also hold between two rounds.
func (o *oracle) checkInstant() *reading {
	r := &reading{overview: o.admin().overview(), alarm: o.admin().alarm()}
	for _, s := range o.services {
		o.checkSince(r, s)
		o.checkFired(r, s)
	}
	for _, e := range r.alarm.Errors {
		o.checkPlanted(r, e)
		o.checkListed(r, e)
	}
	o.checkOrder(r)
	return r
}

func (o *oracle) checkSince(r *reading, s *service) {
	now := time.Now()
	listed, known := r.errorsOf(s.name), o.starts[s.name]
	if len(listed) == 0 {
		continues := s.isDown() && known != nil && !known.recorded.IsZero()
		if !continues {
			delete(o.starts, s.name)
		}
		return
	}
	if known == nil {
		known = &start{listed: now}
		o.starts[s.name] = known
	}

	since := listed.since()
	if known.fixed && !since.Equal(known.errors.since()) {
		o.violate(sinceStays, "the errors of %s now begin at %s%v\nbefore, they were:%v", s.name, clock(since), r, known.errors)
	}
	known.errors = listed

	// Until a round has looked at the calls, a new error may have no start, or the time of the request.
	known.fixed = !since.IsZero() && since.Before(now)
	if !known.fixed && now.Sub(known.listed) > callsInterval {
		o.violate(sinceStays, "the errors of %s are listed since %s, and have no fixed start%v", s.name, clock(known.listed), r)
	}
	if known.fixed && s.isDown() && since.Before(s.outage.planted) {
		o.violate(sinceIsOwn, "the errors of %s began at %s, before its fault%v", s.name, clock(since), r)
	}
}

func (o *oracle) checkFired(r *reading, s *service) {
	if !s.isDown() || s.outage.alarmDue.IsZero() || time.Since(s.outage.alarmDue) < o.blindTime(s) {
		return
	}
	if !r.alarms(s.name) {
		o.violate(alarmFires, "no alarm names %s, which was due at %s%v", s.name, clock(s.outage.alarmDue), r)
	}
}

// blindTime returns for how long no proxy may see the failed calls to a service. The alarm needs an error at the end of its time, or
// it would also fire for a short outage after which nobody calls.
func (o *oracle) blindTime(s *service) (longest time.Duration) {
	calls := o.meshFlows(func(f *flow) bool { return f.to == s.name })
	if len(calls) == 0 && s.outage.lackedCapacity {
		return missingTasksTime
	}
	for _, f := range calls {
		longest = max(longest, f.backoff-time.Minute) // Reports keep each attempt for a minute.
	}
	return longest
}

// followsRepair reports whether a service has failed with an upstream that was just repaired. Their reports do not end together.
func (o *oracle) followsRepair(name string) bool {
	return slices.ContainsFunc(o.flows, func(f *flow) bool {
		if f.from != name || f.interval != 0 {
			return false
		}
		upstream := o.service(f.to).outage
		return upstream != nil && time.Since(upstream.repaired) <= reportedTime || o.followsRepair(f.to)
	})
}

func (o *oracle) checkPlanted(r *reading, e lasting.Error) {
	if o.followsRepair(serviceOf(e)) {
		return
	}
	s := o.service(serviceOf(e))
	if s == nil || s.outage == nil {
		o.violate(noFalseAlarm, "the alarm names %s%v", e.Subject, r)
		return
	}
	if s.isDown() {
		return
	}

	limit := alarmTime
	if s.lastSuccess.Before(s.outage.repaired) { // no call has shown the repair
		limit += reportedTime + callsInterval
	}
	if time.Since(s.outage.repaired) > limit {
		o.violate(alarmEnds, "the alarm names %s, %v after its repair%v", s.name, time.Since(s.outage.repaired), r)
	}
}

func (o *oracle) checkListed(r *reading, e lasting.Error) {
	name := serviceOf(e)
	switch listed := r.errorsOf(name); {
	case len(listed) == 0:
		o.violate(alarmIsListed, "the overview has no error of %s%v", e.Subject, r)
	case !listed.since().Equal(e.Since):
		o.violate(alarmHasSince, "the errors of %s began at %s, and its alarm at %s%v", name, clock(listed.since()), clock(e.Since), r)
	}

	var explained findings
	calls := o.meshFlows(func(f *flow) bool { return f.to == name })
	for _, f := range calls {
		response := read[explanation](o.admin(), explainPath(f))
		explained = append(explained, response.Problems...)
		if response.denies() || len(explained.withEffects().errors().about(name)) > 0 {
			return
		}
	}
	if len(calls) > 0 {
		o.violate(alarmIsExplained, "for the calls to %s, explain has:%v%v", name, explained, r)
	}
}

func (w *world) meshFlows(keep func(*flow) bool) []*flow {
	return slices.DeleteFunc(slices.Clone(w.flows), func(f *flow) bool { return f.from == loadBalancer || !keep(f) })
}

func (o *oracle) checkOrder(r *reading) {
	if time.Now().Before(o.reported) {
		return
	}
	var old string
	live := map[string]bool{}
	for _, f := range r.overview.errors() {
		switch s := o.service(f.Name); {
		case s == nil || s.outage == nil || live[s.name]:
		case s.isKnownRepaired(f.Code):
			old = s.name
		case s.isKnownFailing():
			live[s.name] = true
			if old != "" {
				o.violate(liveComesFirst, "the repaired %s stands above %s%v", old, s.name, r)
			}
		}
	}
}

// isKnownRepaired reports whether the servers can know that an error is over. The catalog shows at once that tasks have returned.
func (s *service) isKnownRepaired(code finding.Code) bool {
	return !s.isDown() && (time.Since(s.lastFailure) > reportedTime || code == finding.CalledStopped)
}

// isKnownFailing reports whether the proxies' current reports have failed calls of an outage.
func (s *service) isKnownFailing() bool {
	return s.isDown() && time.Since(s.firstFailure) > reportLag && time.Since(s.lastFailure) < reportLag
}
