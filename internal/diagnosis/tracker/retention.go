package tracker

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// Retention is how long a resolved finding is kept.
	Retention = 24 * time.Hour
	// maxRecords is the limit for a kind in a partition. The oldest resolved ones go first.
	maxRecords = 500
	// maxReturns is the limit for one finding in one outage, whose causes may alternate for hours.
	maxReturns = 5
)

// EndedAsEffect reports whether a resolved finding has ended with its cause, or as soon afterwards as the callers' reports allow.
func (r *Record) EndedAsEffect() bool {
	return r.Item.Resolved.Sub(r.Explained) < changeTime+reopenTime
}

// retained returns the records of a list to keep after a round, in their order.
func retained(records []Record, now time.Time) (kept []Record) {
	replaced := replacedRecords(records, now)
	counts := map[string]int{}
	type findingInOutage struct {
		key   string
		since int64
	}
	returns := map[findingInOutage]int{}
	for n := range records {
		r := &records[n]
		r.Dated = true
		r.Closed = r.isResolved() && (r.Closed || r.isStray() || now.Sub(r.Item.Resolved) >= reopenTime)
		expired := r.isResolved() && now.Sub(r.Item.Resolved) >= Retention
		same := findingInOutage{r.Key, r.Item.Since.Unix()}
		if !replaced[r] && !expired && counts[r.Item.Partition] < maxRecords && returns[same] < maxReturns {
			returns[same]++
			counts[r.Item.Partition]++
			kept = append(kept, *r)
		}
	}
	sortRecords(kept)
	return kept
}

// sortRecords puts the current records first, and then the resolved ones from the newest.
func sortRecords(records []Record) {
	slices.SortStableFunc(records, func(a, b Record) int {
		if a.isResolved() && b.isResolved() {
			return b.Item.Resolved.Compare(a.Item.Resolved)
		}
		return a.Item.Resolved.Compare(b.Item.Resolved)
	})
}

// replacedRecords returns the resolved records that another one stands for, so that the history has each cause of an outage once.
func replacedRecords(records []Record, now time.Time) map[*Record]bool {
	var resolved []*Record
	latest := map[finding.Subject][]*Record{} // those that are current, or have ended in this round
	for n := range records {
		r := &records[n]
		if r.isResolved() {
			resolved = append(resolved, r)
		}
		if !r.isResolved() || r.Item.Resolved.Equal(now) {
			latest[subjectOf(&r.Item)] = append(latest[subjectOf(&r.Item)], r)
		}
	}

	replaced := map[*Record]bool{}
	slices.SortStableFunc(resolved, func(a, b *Record) int { return a.Began.Compare(b.Began) })
	for _, r := range resolved {
		for _, next := range latest[subjectOf(&r.Item)] {
			switch {
			case next == r, replaced[r], replaced[next]:
			case r.Item.Resolved.Equal(now) && r.isBrief() && next.explains(r):
				replaced[r] = true
			case !next.follows(r), next.isSeparateCause(r):
			case next.Item.Severity.Compare(r.Item.Severity) >= 0 && (!next.Aftermath || r.Item.Cause == unknownCause):
				replaced[r] = true
				if !r.EndedAsEffect() {
					next.Explained = time.Time{} // It now stands for a problem of its own.
				}
			case next.isResolved(): // A warning or an aftermath says less, but the failures have ended with it.
				replaced[next] = true
				r.Item.Resolved = next.Item.Resolved
			}
		}
	}
	return replaced
}

// follows reports whether a record is a later part of the outage of a resolved one, and has not stood beside it from long before.
func (r *Record) follows(resolved *Record) bool {
	if resolved.isStray() && r.isStray() && resolved.Item.Resolved.Sub(resolved.Item.Since) <= changeTime {
		return r.repeats(resolved) // The calls of a bot would fill the history.
	}
	sameOutage := r.Item.Since.Sub(resolved.Item.Since).Abs() < reopenTime
	isOlder := resolved.Began.Sub(r.Began) >= reopenTime
	return sameOutage && !isOlder && (r.repeats(resolved) || r.canReplace(resolved))
}

// isSeparateCause reports whether a record that follows a resolved one has a cause with a period of its own.
func (r *Record) isSeparateCause(resolved *Record) bool {
	if r.Item.CauseStart().Sub(resolved.Item.CauseStart()).Abs() <= sameStart {
		return false
	}
	paused := r.Began.After(resolved.Item.Resolved)
	switch order := r.Item.Severity.Compare(resolved.Item.Severity); {
	case r.List != Calls: // The findings of a server or a task are stages of one failure.
		return paused
	case order > 0: // An error can begin and end as a warning, since the proxies count a whole minute.
		return !resolved.isBrief()
	case order < 0:
		return paused || !r.isBrief()
	}
	return true
}

func (r *Record) isBrief() bool { return r.isResolved() && r.Item.Resolved.Sub(r.Began) <= changeTime }
