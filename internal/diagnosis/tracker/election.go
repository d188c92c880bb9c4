package tracker

import (
	"maps"
	"slices"
	"time"
)

const (
	// lateTime is how long a state that has begun empty can still be joined with the one that it has missed.
	lateTime = 5 * time.Minute
	// usualGap is the longest time between two rounds that look at the same list.
	usualGap = 20 * time.Second
)

// Interrupt makes the next step the first after an election.
func (s *State) Interrupt() { s.interrupted = true }

// resume prepares the first step after an election. The time without a leader is no evidence that a problem has ended.
func (s *State) resume(now time.Time) {
	s.interrupted = false
	s.elected = now
	s.Problems = cloneMap(s.Problems)
	for key, p := range s.Problems {
		p.Unobserved += max(now.Sub(s.Time)-usualGap, 0)
		s.Problems[key] = p
	}
}

// AwaitsReports reports whether a resolved record may go on, since the proxies of a lost server have not reported to another one yet.
func (r *Record) AwaitsReports() bool {
	return r.EndedByElection && !r.Closed && r.List == Calls
}

// IsYoung reports whether a state has begun so recently that another server may still have what came before it.
func (s *State) IsYoung() bool { return s.Time.Sub(s.Begun) < lateTime }

// Misses reports whether a young state has begun without an earlier one.
func (s *State) Misses(earlier *State) bool {
	return s.IsYoung() && !earlier.Time.IsZero() && s.Begun.After(earlier.Time)
}

// Continue returns the state with which a leader goes on after it has read that of another server, and whether it is based on that one.
func (s *State) Continue(other *State) (next State, adopted bool) {
	switch {
	case s.Misses(other):
		return other.join(s), true
	case other.Time.After(s.Time) && !other.Misses(s):
		return *other, true
	}
	return *s, false
}

// join returns the state with what a later one has found in addition. Whatever both have keeps its earlier start.
func (s *State) join(later *State) State {
	joined := *s
	joined.Problems = cloneMap(later.Problems)
	maps.Copy(joined.Problems, s.Problems)

	joined.timers = cloneMap(later.timers)
	for list, earlier := range s.timers {
		joined.timers[list] = cloneMap(later.timers[list])
		maps.Copy(joined.timers[list], earlier)
	}

	joined.Records = cloneMap(s.Records)
	current := s.Current()
	for list, records := range later.Records {
		added := slices.DeleteFunc(slices.Clone(records), func(r Record) bool {
			return slices.ContainsFunc(current[list], func(earlier Record) bool { return earlier.Key == r.Key })
		})
		joined.Records[list] = slices.Concat(s.Records[list], added)
		sortRecords(joined.Records[list])
	}
	return joined
}
