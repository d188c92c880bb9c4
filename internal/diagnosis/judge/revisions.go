package judge

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

const (
	// changeoverTime is how long after a revision's last calls its successor is compared with it, unless that has had too few calls.
	// Later trouble has other causes.
	changeoverTime = 3 * time.Minute
	// A successor that was worse then stays comparable until it has been no worse for recoveryTime, and at most for retention.
	recoveryTime = time.Hour
	retention    = 24 * time.Hour

	minNotFound = 10 // fewer can be those of one user
)

// Window is the calls of the last minute, or of as many minutes as a quiet service needs for a comparison.
type Window struct {
	Sample
	Counted time.Time // the end of its last minute
}

// Update adds the calls of the minute before now, which may overlap the one of the last call. The window keeps between enough and
// twice as many calls.
func (w *Window) Update(now time.Time, minute Sample, enough uint64) {
	switch {
	case minute.Calls >= enough || minute.Calls > w.Calls:
		w.Sample = minute
	case minute.Calls > 0 && now.Sub(w.Counted) >= time.Minute:
		w.Add(minute)
	default:
		return
	}
	w.Counted = now
	if minute.Calls < enough && w.Calls > 2*enough {
		w.halve()
	}
}

func (s *Sample) halve() {
	s.Calls /= 2
	s.Failed /= 2
	s.NotFound /= 2
	for i := range s.Latency {
		s.Latency[i] /= 2
	}
}

// Revisions remembers the calls to a service's previous revision, since a rollout removes the baseline. Servers exchange it as JSON.
// The zero value is empty.
type Revisions struct {
	Newest, Previous revisionRecord `json:",omitzero"`
	Recent           Window         `json:",omitzero"` // the latest calls to Newest
	Regressed        time.Time      `json:",omitzero"` // when Newest was last worse, if it was so at the changeover
	NotFoundAt       time.Time      `json:",omitzero"` // the last time that a minute of Newest had a 404
	Changeover       time.Time      `json:",omitzero"` // when the revision before Newest last had calls

	// Calls and CallsBefore are the calls to all revisions in the last minute, and in the one before Newest had any.
	Calls, CallsBefore uint64 `json:",omitempty"`
	// Scanned is set if the 404s of the changeover have come on top of those calls, as a scanner's do.
	Scanned bool `json:",omitempty"`
}

type revisionRecord struct {
	Revision string
	Record
	Seen time.Time // when it last had calls
}

func (r *revisionRecord) update(now time.Time, minute Sample) {
	r.Seen = now
	r.Update(now, minute)
}

// Record adds the last minute of a service's tasks. Call it at least every minute.
func (r *Revisions) Record(now time.Time, tasks []Task) {
	if now.Sub(r.Previous.Seen) > retention {
		r.forgetPrevious()
	}
	groups := groupBy(tasks, func(t Task) string { return t.Revision })
	if len(groups) == 0 {
		return
	}

	running := slices.SortedFunc(maps.Keys(groups), CompareRevisions)
	newest := running[len(running)-1]
	isRegistered := slices.ContainsFunc(tasks, func(t Task) bool { return t.Revision != "" && t.Revision == r.Newest.Revision })
	if isRegistered && CompareRevisions(r.Newest.Revision, newest) > 0 { // in a quiet minute only old tasks may get calls
		newest = r.Newest.Revision
	}
	all := sum(tasks)
	if newest != r.Newest.Revision {
		r.replaceNewest(newest)
		r.CallsBefore = r.Calls
	}
	r.Calls = all.Calls
	if group := groups[newest]; group != nil {
		minute := sum(group)
		r.Newest.update(now, minute)
		r.Recent.Update(now, minute, EnoughCalls)
		if minute.NotFound > 0 {
			r.NotFoundAt = now
		}
	}

	if len(running) > 1 && r.Previous.Revision == "" && running[len(running)-1] == newest {
		r.Previous.Revision = running[len(running)-2]
	}
	if CompareRevisions(r.Previous.Revision, newest) >= 0 { // a rollback
		r.forgetPrevious()
	}
	if group := groups[r.Previous.Revision]; group != nil {
		r.Previous.update(now, sum(group))
		r.Changeover = now
	}
	r.Scanned = r.Scanned || r.inChangeover(now) && r.addsCalls(all)
	r.judge(now)
}

// addsCalls reports whether the calls have risen by at least half of a minute's 404s, and beyond chance.
func (r *Revisions) addsCalls(minute Sample) bool {
	added := float64(less(minute.Calls, r.CallsBefore))
	explains := minute.NotFound > 0 && 2*added >= float64(minute.NotFound) && added <= 2*float64(minute.NotFound)
	return explains && added > minZScore*math.Sqrt(float64(r.CallsBefore))
}

func (r *Revisions) inChangeover(now time.Time) bool {
	return now.Sub(r.Changeover) <= changeoverTime || r.Newest.observedCalls() < 2*EnoughCalls
}

func (r *Revisions) replaceNewest(revision string) {
	next := revisionRecord{Revision: revision}
	switch {
	case revision == r.Previous.Revision: // a rollback
		next = r.Previous
	case CompareRevisions(revision, r.Newest.Revision) > 0:
		r.Changeover = r.Newest.Seen
		// A second bad revision is compared with the last good one.
		if r.Regressed.IsZero() && r.Newest.observedCalls() >= min(EnoughCalls, r.Previous.Calls.Calls) {
			r.Previous = r.Newest
		}
	}
	r.Newest = next
	r.Recent = Window{}
	r.Scanned = false
	r.Regressed = time.Time{}
}

// judge forgets the previous revision once the newest one has proved to be no worse.
func (r *Revisions) judge(now time.Time) {
	worse := Compare(r.Recent.Sample, r.Previous.sample()).Worse() || r.findsLess()
	inChangeover := r.inChangeover(now)
	switch {
	case worse && (inChangeover || !r.Regressed.IsZero()):
		r.Regressed = now
	case inChangeover:
		r.Regressed = time.Time{}
	case now.Sub(r.Regressed) > recoveryTime:
		r.forgetPrevious()
	}
}

func (r *Revisions) forgetPrevious() {
	r.Previous = revisionRecord{}
	r.Regressed = time.Time{}
}

// Baseline returns the baseline for ByRevision, which is zero if there is none.
func (r *Revisions) Baseline() Baseline {
	return Baseline{Revision: r.Previous.Revision, Sample: r.Previous.sample(), inOutage: r.Previous.inOutage()}
}

// findsLess reports whether the newest revision responds with 404 far more often than the previous one did.
func (r *Revisions) findsLess() bool {
	recent := r.Recent.notFound()
	many := recent.Failed >= minNotFound && HealthOf(recent.Failed, recent.Calls) == callstats.Failing
	return many && Compare(recent, r.Previous.Calls.notFound()) == MoreErrors
}

// MissingPaths is a revision that responds with 404 far more often than the previous one did. The zero value is none.
type MissingPaths struct {
	Difference           // with these responses as the failed calls; Tasks is not set
	Last       time.Time // when a minute has last had such a response
}

// NotFound returns the newest revision if it lacks paths. No proxy can notice that: an old task never sees these responses, and a new one
// nothing else.
func (r *Revisions) NotFound(now time.Time) MissingPaths {
	if !r.findsLess() || now.Sub(r.NotFoundAt) > recoveryTime {
		return MissingPaths{}
	}
	previous := Baseline{Revision: r.Previous.Revision, Sample: r.Previous.Calls.notFound()}
	found := Difference{Verdict: MoreErrors, Name: r.Newest.Revision, Group: r.Recent.notFound(), Others: previous}
	return MissingPaths{Difference: found, Last: r.NotFoundAt}
}

func (s Sample) notFound() Sample { return Sample{Calls: s.Calls, Failed: s.NotFound} }
