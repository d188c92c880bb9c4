package judge

import (
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// ReportTime is the time between two reports of a proxy, each of which covers a minute.
const ReportTime = 10 * time.Second

const (
	baselineCalls = 10 * EnoughCalls

	// A recovery takes minRecovered calls, whose share of failures is lower than before by recoveryFactor.
	minRecovered   = 5
	recoveryFactor = 2 * errorFactor
)

// Record is how a revision did when it last had calls, which is the baseline for its successor. The zero value has seen no calls.
//
// Its last minute alone would be too small a sample, since calls run out while tasks drain. A large sample alone would hide an outage,
// since callers often make fewer calls when these fail. So it keeps a large sample, and an outage takes its place while that lasts.
// After a recovery the sample begins again, since the earlier failures would excuse a bad successor.
type Record struct {
	Calls  Window
	Outage outage `json:",omitzero"`
	Failed uint64 `json:",omitempty"` // in the latest minute

	Better    Window `json:",omitzero"`  // the latest calls, while far fewer of them fail but that may be chance
	Discarded uint64 `json:",omitempty"` // the calls that recoveries have removed from Calls

	busiest     Sample
	latestCalls uint64
}

// outage is a time in which a revision fails more calls than it did before.
type outage struct {
	Worst       Sample // the minute with the most failed calls; it stays after the end, until the recovery is certain
	Began, Seen time.Time
}

// Update adds the calls of the minute before now, which may overlap that of the last call.
func (r *Record) Update(now time.Time, minute Sample) {
	if minute.Calls == 0 {
		r.Failed = 0
		return
	}
	r.updateOutage(now, minute)
	r.updateRecovery(now, minute)
	r.Failed = minute.Failed
	r.latestCalls = minute.Calls

	if minute.Calls >= r.busiest.Calls || FailsMore(r.busiest, minute) {
		r.busiest = minute
	}
	r.Calls.Update(now, minute, baselineCalls)
	if Compare(minute, r.Calls.Sample) == Slower {
		r.Calls.Latency = minute.Latency
	}
}

func (r *Record) updateOutage(now time.Time, minute Sample) {
	o := &r.Outage
	switch {
	case !r.inOutage():
		// It takes a new failure, since the share of the earlier ones rises by itself while the counts of a draining task run out.
		isHealthy := HealthOf(minute.Failed, minute.Calls) == callstats.Healthy
		if minute.Failed > r.Failed && !isHealthy && FailsMore(minute, r.Calls.Sample) {
			*o = outage{Worst: minute, Began: now, Seen: now}
		}
	case 2*failures(minute).share() >= failures(o.Worst).share():
		o.Seen = now
		if minute.Failed >= o.Worst.Failed || FailsMore(minute, o.Worst) {
			o.Worst = minute
		}
	case FailsMore(o.Worst, minute), now.Sub(o.Seen) > time.Minute:
		*o = outage{Worst: o.Worst}
	}
}

// updateRecovery does not depend on an outage, since a revision that has failed from its first calls on has none.
func (r *Record) updateRecovery(now time.Time, minute Sample) {
	before := r.Calls.Sample
	if failures(r.Outage.Worst).share() > failures(before).share() {
		before = r.Outage.Worst
	}
	if recoveryFactor*failures(minute).share() >= failures(before).share() {
		r.Better = Window{}
		return
	}

	r.Better.Update(now, minute, baselineCalls)
	mayBeDraining := minute.Calls < r.latestCalls // quick failures then leave the counts before slow successes do
	if !mayBeDraining && r.Better.Calls >= minRecovered && FailsMore(before, r.Better.Sample) {
		*r = Record{Calls: r.Better, Discarded: less(r.observedCalls(), r.Better.Calls)}
	}
}

// observedCalls returns a lower bound of the calls that the revision has had.
func (r *Record) observedCalls() uint64 { return r.Calls.Calls + r.Discarded }

func (r *Record) inOutage() bool { return !r.Outage.Began.IsZero() }

// Minute returns the counts of one minute that stands for the revision.
func (r *Record) Minute() Sample {
	if r.inOutage() {
		return r.Outage.Worst
	}
	return r.busiest
}

// sample returns the calls for a comparison. If an outage has lasted less than a minute, the successes from before it are left out.
func (r *Record) sample() Sample {
	if !r.inOutage() {
		return r.Calls.Sample
	}
	s := r.Outage.Worst
	lasted := r.Outage.Seen.Sub(r.Outage.Began) + ReportTime
	s.Calls = max(s.Failed, uint64(float64(s.Calls)*min(1, lasted.Minutes())))
	s.Latency = r.Calls.Latency // errors are often much quicker than successes
	return s
}
