package tracker

import (
	"cmp"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// reopenTime is how long after its end a finding can be continued, unless its problem goes on for longer.
	reopenTime = time.Minute
	// sameStart is the time by which the reports and rounds alone can separate two findings.
	sameStart = 30 * time.Second

	// unknownCause is the Cause of failed calls that no proxy explains.
	unknownCause = string(callstats.Errors)
)

// inheritStarts sets Since in the records that have none.
func (s *State) inheritStarts(now time.Time) {
	recent := map[string][]*Record{} // by the key of their problem
	index := func(r *Record) {
		for _, key := range r.ProblemKeys() {
			recent[key] = append(recent[key], r)
		}
	}
	var undated []*Record
	for _, list := range SortedLists(s.Records) {
		for n := range s.Records[list] {
			switch r := &s.Records[list][n]; {
			case !r.isResolved() && r.Item.Since.IsZero():
				undated = append(undated, r)
			case !r.Closed, s.isLastError(r):
				index(r)
			}
		}
	}

	// A record for all callers comes last, since it continues those of each caller.
	slices.SortStableFunc(undated, func(a, b *Record) int {
		return cmp.Or(a.Began.Compare(b.Began), cmp.Compare(b.Item.Source.Name, a.Item.Source.Name))
	})
	for _, r := range undated {
		// A record without a code has lost its Key, and so belongs to the problem that is named after its kind.
		candidates := slices.Clone(recent[keyOfKind(r.List.Kind, "", r.Item.Partition)])
		for _, key := range slices.Concat(r.ProblemKeys(), keysOfServices(r.Item.Affects)) {
			candidates = append(candidates, recent[key]...)
		}
		r.inherit(slices.DeleteFunc(candidates, func(earlier *Record) bool { return !r.continues(earlier, now) }), now)
		index(r)
	}
}

// isLastError reports whether a record has had one of the last errors of a problem that goes on.
func (s *State) isLastError(r *Record) bool {
	return len(s.Problems) > 0 && slices.ContainsFunc(r.ProblemKeys(), func(key string) bool {
		return slices.ContainsFunc(s.Problems[key].Errors, func(last Record) bool { return last.Key == r.Key && last.Began.Equal(r.Began) })
	})
}

// continues reports whether a new record belongs to the same outage as a recent one of its subject.
func (r *Record) continues(earlier *Record, now time.Time) bool {
	switch {
	case r.repeats(earlier), earlier.explains(r):
		return true
	case earlier.Item.Code == "", earlier.Item.Code.Definition().Past, r.beginsBeside(earlier, now):
		return false
	case r.Item.Severity == finding.Error && earlier.Item.Severity == finding.Error:
		return true
	case r.hasSameCause(earlier):
		return r.List == earlier.List && r.hasChangingCause()
	}
	return r.canReplace(earlier) && (earlier.isResolved() || earlier.Item.Severity == finding.Error)
}

// beginsBeside reports whether an earlier record has another cause and concerns other calls, so that it may have stood for days.
func (r *Record) beginsBeside(earlier *Record, now time.Time) bool {
	if r.hasSameCause(earlier) || earlier.Item.Resolved.Equal(now) {
		return false
	}
	return r.hasOtherCaller(earlier) || earlier.isIntended() && r.Item.Source != earlier.Item.Source
}

// inherit sets the start of a new record from those that it continues.
func (r *Record) inherit(continued []*Record, now time.Time) {
	r.Item.Since = r.Began
	if len(continued) == 0 {
		return
	}
	first := slices.MinFunc(continued, func(a, b *Record) int {
		return cmp.Or(b.Item.Severity.Compare(a.Item.Severity), a.Item.Since.Compare(b.Item.Since))
	})
	r.Item.Since = first.Item.Since

	causeSince := r.Began
	for _, earlier := range continued {
		if !r.keepsCause(earlier, now) {
			continue
		}
		if start := earlier.Item.CauseStart(); start.Before(causeSince) {
			causeSince = start
		}
		isEffect := earlier.explains(r) || earlier.isLoneEffect() && r.Item.Source.Name != ""
		if isEffect || r.Item.Cause == unknownCause && earlier.hasKnownCause() {
			r.Aftermath = true
		}
	}
	if causeSince.Sub(r.Item.Since) > sameStart {
		r.Item.CauseSince = causeSince
	}
}

// keepsCause reports whether a record shows no other cause than one that it continues.
func (r *Record) keepsCause(earlier *Record, now time.Time) bool {
	sameCause := r.repeats(earlier) || r.hasSameCause(earlier)
	if sameCause && (!earlier.Aftermath || earlier.isLoneEffect()) || !earlier.hasKnownCause() {
		return true
	}
	// A caller's proxy may report before or after the called one.
	justBegun := !earlier.Aftermath && now.Sub(earlier.Began) <= changeTime
	if justBegun && r.explains(earlier) || r.Item.Cause != unknownCause && earlier.explains(r) {
		return true
	}
	// Callers report failed calls for a minute after the failing tasks have stopped, and only those knew the cause.
	paused := earlier.isResolved() && earlier.Item.Resolved.Before(now)
	return r.Item.Cause == unknownCause && r.Item.Severity.Compare(earlier.Item.Severity) <= 0 && !paused
}

func (r *Record) hasKnownCause() bool { return r.Item.Cause != unknownCause || r.Aftermath }

// repeats reports whether two records are of the same finding.
func (r *Record) repeats(earlier *Record) bool {
	if r.List != earlier.List {
		return false
	}
	if f := &earlier.Item; f.Code == "" {
		return f.Subject == r.Item.Subject && f.Source == r.Item.Source && f.Cause == r.Item.Cause
	}
	return r.Key == earlier.Key
}

// canReplace reports whether two records of one subject can be successive causes of the same failures.
func (r *Record) canReplace(other *Record) bool {
	return r.List == other.List && r.hasChangingCause() && other.hasChangingCause() && !r.hasOtherCaller(other)
}

func (r *Record) hasChangingCause() bool {
	switch code := r.Item.Code; r.List.Kind {
	case Calls.Kind:
		return !r.isIntended()
	case "servers":
		return code != finding.ServerDataDiffers && code != finding.ServerDataRepaired
	case "proxies":
		return code.Definition().Permission == finding.ReadInstance
	}
	return r.List.Kind == "peerings"
}

// isIntended reports whether calls fail because a config entry says so.
func (r *Record) isIntended() bool {
	return r.Item.Cause == string(callstats.Denied) || r.Item.Cause == string(callstats.NeedsEnvoy)
}

func (r *Record) hasOtherCaller(other *Record) bool {
	return r.Item.Source.Name != "" && other.Item.Source.Name != "" && r.Item.Source != other.Item.Source
}

func (r *Record) hasSameCause(other *Record) bool {
	if r.Item.Cause != "" {
		return r.Item.Cause == other.Item.Cause
	}
	return r.Item.Code == other.Item.Code
}
