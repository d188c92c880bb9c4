package judge

import (
	"cmp"
	"maps"
	"slices"
)

// Task is a task with its calls. Its revision and zone are "" if they are unknown.
type Task struct {
	Revision, Zone string
	Sample
}

// Baseline is the calls to a revision.
type Baseline struct {
	Revision string
	Sample
	inOutage bool // see Record
}

// replaces reports whether a remembered baseline is better evidence than the last minute of the tasks that still run.
func (b Baseline) replaces(running Baseline) bool {
	if b.inOutage && b.Revision == running.Revision {
		return failures(b.Sample).share() > failures(running.Sample).share()
	}
	return running.Calls < EnoughCalls && b.Calls > running.Calls
}

// Difference is a revision or a zone whose tasks are worse than the others. The zero value means that there is none.
type Difference struct {
	Verdict Verdict // MoreErrors or Slower
	Name    string  // of the revision or zone
	Tasks   int     // how many of its tasks are affected
	Group   Sample  // its calls
	Others  Baseline
}

// CompareRevisions orders revisions of a task definition, which are numbers.
func CompareRevisions(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) }

// ByRevision returns the newest revision whose tasks are worse than those of the earlier ones. previous counts as one of these if none
// has calls any more; see Revisions.
func ByRevision(tasks []Task, previous Baseline) (found Difference) {
	groups := groupBy(tasks, func(t Task) string { return t.Revision })
	var earlier Baseline
	for _, revision := range slices.SortedFunc(maps.Keys(groups), CompareRevisions) {
		baseline := earlier
		if previous.replaces(earlier) && CompareRevisions(previous.Revision, revision) < 0 {
			baseline = previous
		}
		if d := difference(revision, groups[revision], baseline); d.Verdict.Worse() {
			found = d
			continue
		}
		earlier.Revision = revision
		earlier.Add(sum(groups[revision]))
	}
	return found
}

// ByZone returns the zone whose tasks are worse than those of the other zones.
func ByZone(tasks []Task) Difference {
	groups := groupBy(tasks, func(t Task) string { return t.Zone })
	var all Sample
	for _, group := range groups {
		all.Add(sum(group))
	}
	for _, zone := range slices.Sorted(maps.Keys(groups)) {
		if d := difference(zone, groups[zone], Baseline{Sample: all.without(sum(groups[zone]))}); d.Verdict.Worse() {
			return d
		}
	}
	return Difference{}
}

// SlowTasks returns the indexes of the tasks that are slower than the fastest ones, and the calls of those. All other tasks would be
// no baseline when many are slow.
func SlowTasks(tasks []Task) (slow []int, fastest Sample) {
	total := sum(tasks).Calls
	for _, t := range slices.SortedFunc(slices.Values(tasks), func(a, b Task) int { return cmp.Compare(a.P95(), b.P95()) }) {
		if t.P95() > 0 && fastest.Calls < max(MinSlow, total/10) {
			fastest.Add(t.Sample)
		}
	}
	for i, t := range tasks {
		if Compare(Sample{Calls: t.Calls, Latency: t.Latency}, fastest) == Slower {
			slow = append(slow, i)
		}
	}
	return slow, fastest
}

// difference compares a group with a baseline. One broken task makes any group worse, so three quarters of its tasks must be affected.
func difference(name string, group []Task, others Baseline) Difference {
	d := Difference{Name: name, Group: sum(group), Others: others}
	d.Verdict = Compare(d.Group, others.Sample)
	if !d.Verdict.Worse() {
		return Difference{}
	}
	count := failures
	if d.Verdict == Slower {
		count = slowerThan(others.Sample)
	}
	share, unaffected := count(d.Group).share(), 0
	for _, t := range group {
		switch r := count(t.Sample); {
		case r.share() >= share/4:
			d.Tasks++
		case float64(r.all)*share >= 1: // otherwise it has had too few calls to be affected
			unaffected++
		}
	}
	if d.Tasks < 3*unaffected {
		return Difference{}
	}
	return d
}

// groupBy omits the tasks without calls, and those whose key is unknown.
func groupBy(tasks []Task, key func(Task) string) map[string][]Task {
	groups := map[string][]Task{}
	for _, t := range tasks {
		if name := key(t); name != "" && t.Calls > 0 {
			groups[name] = append(groups[name], t)
		}
	}
	return groups
}

func sum(tasks []Task) (all Sample) {
	for _, t := range tasks {
		all.Add(t.Sample)
	}
	return all
}

func (s Sample) without(part Sample) Sample {
	s.Calls -= part.Calls
	s.Failed -= part.Failed
	s.NotFound -= part.NotFound
	for i, n := range part.Latency {
		s.Latency[i] -= n
	}
	return s
}
