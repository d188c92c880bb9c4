package judge

import (
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// ReportTime is the time between two reports of a proxy, each of which covers a minute.
const ReportTime = 10 * time.Second

const baselineCalls = 10 * EnoughCalls

// Record is how a revision did when it last had calls, which is the baseline for its successor. The zero value has seen no calls.
//
// Its last minute alone would be too small a sample, since calls run out while tasks drain. A large sample alone would hide an outage,
// since callers often make fewer calls when these fail. So it keeps a large sample, and an outage takes its place while that lasts.
type Record struct {
	Calls  Window
	Outage outage `json:",omitzero"`
	Failed uint64 `json:",omitempty"` // in the latest minute

	busiest Sample
}

// outage is a time in which a revision fails more calls than it did before.
type outage struct {
	Worst       Sample // the minute with the most failed calls
	Began, Seen time.Time
}

// Update adds the calls of the minute before now, which may overlap that of the last call.
func (r *Record) Update(now time.Time, minute Sample) {
	if minute.Calls == 0 {
		r.Failed = 0
		return
	}
	r.updateOutage(now, minute)
	r.Failed = minute.Failed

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
		*o = outage{}
	}
}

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
