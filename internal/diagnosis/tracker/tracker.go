// Package tracker follows findings through time: when each has begun and ended, and which errors have lasted long enough to wake
// somebody. Step is a pure function, which only the leader's round calls. See decision 140.
package tracker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/silence"
)

// List names the findings of one kind in a partition. Those about the cluster and about calls have no partition.
type List struct{ Kind, Partition string }

// Calls is the list of the findings about calls, which can cross partitions.
var Calls = List{Kind: "calls"}

// Findings has the results of the rules, the most urgent first in each list. A list is missing if its rules have not run.
type Findings map[List][]finding.Finding

// State is what the leader remembers. It is never changed, so readers share it. The zero value is empty.
type State struct {
	Begun    time.Time          // of the first step, on whichever server
	Time     time.Time          // of the last step
	Records  map[List][]Record  // the current ones, and then the resolved ones from the newest
	Problems map[string]Problem // by Record.Subject

	timers map[List]timers
	// interrupted is set if another server has made the last step, or an election has followed it.
	interrupted bool
	// elected is the time of the first step after an interruption.
	elected time.Time
}

// Round is what the leader has found at one time.
type Round struct {
	Now   time.Time
	Found Findings
	// Partial has the lists for which a source has not responded, so that a missing finding may not have ended.
	Partial map[List]bool
	// Succeeding has the services with a successful call in the last minute, by their names in lower case. It matters only if Found
	// has the list Calls, and the state has problems.
	Succeeding map[configentry.Service]bool
	// Silences has the silences by service. Some may have expired.
	Silences map[configentry.Service]*silence.Silence
	// Partitions has the names of all partitions, or is nil if they are not known.
	Partitions []string
}

// isComplete reports whether the round has all findings of a list.
func (r *Round) isComplete(list List) bool {
	_, found := r.Found[list]
	return found && !r.Partial[list]
}

// Step returns the state after a round.
func Step(s State, round Round) State {
	if s.interrupted {
		s.resume(round.Now)
	}
	next := s.match(&round)
	next.Begun = cmp.Or(s.Begun, round.Now)
	next.Time = round.Now
	for list := range round.Found {
		next.Records[list] = retained(next.Records[list], round.Now)
	}
	next.forgetDeletedPartitions(round.Partitions)
	next.Problems = next.advanceProblems(&round)
	return next
}

// Lookup returns a record for each finding that has lasted for its delay. One that no round has seen yet has the start of what it
// continues, or else begins now.
func (s *State) Lookup(found Findings, now time.Time) map[List][]Record {
	matched := s.match(&Round{Now: now, Found: found})
	current := matched.Current()
	maps.DeleteFunc(current, func(list List, _ []Record) bool {
		_, requested := found[list]
		return !requested
	})
	return current
}

// Current returns the records of each list that are not resolved.
func (s *State) Current() map[List][]Record {
	current := map[List][]Record{}
	for list, records := range s.Records {
		end := slices.IndexFunc(records, func(r Record) bool { return r.isResolved() })
		if end < 0 {
			end = len(records)
		}
		current[list] = records[:end:end]
	}
	return current
}

// forgetDeletedPartitions removes what a new partition of the same name must not show.
func (s *State) forgetDeletedPartitions(existing []string) {
	if existing == nil {
		return
	}
	for list := range s.Records {
		if list.Partition != "" && !slices.Contains(existing, list.Partition) {
			delete(s.Records, list)
			delete(s.timers, list)
		}
	}
	s.Records[Calls] = slices.DeleteFunc(slices.Clone(s.Records[Calls]), func(r Record) bool {
		return !slices.ContainsFunc(existing, r.Item.InPartition)
	})
}

// SortedLists returns the keys of a map in a fixed order.
func SortedLists[V any](byList map[List]V) []List {
	return slices.SortedFunc(maps.Keys(byList), func(a, b List) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Partition, b.Partition))
	})
}

// cloneMap is maps.Clone with a result that is never nil.
func cloneMap[K comparable, V any](m map[K]V) map[K]V { return maps.Collect(maps.All(m)) }
