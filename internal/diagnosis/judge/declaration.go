package judge

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/lasting"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Declarations has the service-alarm entries, by their names in lower case. nil has none.
type Declarations map[configentry.Service]*configentry.ServiceAlarm

// Declaration is what the entries for a service say together. The zero value says nothing. See decision 143.
type Declaration struct {
	callstats.Declared
	Abandoned string        // see configentry.ServiceAlarm.AbandonedCalls
	SlowAfter time.Duration // 0 is no limit
	Percent   *float64
	Calls     *int
	For       time.Duration // 0 is lasting.After
	PlainOnly bool          // nothing that is learned counts

	// Entries has the entries that apply, the service's own last.
	Entries []configentry.Service
}

// Of returns the declaration for a service. The entries of this cluster do not apply to a peer's services.
func (all Declarations) Of(service configentry.Service) (d Declaration) {
	if len(all) == 0 || service.Peer != "" {
		return d
	}
	partition := configentry.Service{Name: tenancy.Wildcard, Scope: service.PartitionRoot()}
	namespace := configentry.Service{Name: tenancy.Wildcard, Scope: service.Scope}
	for _, name := range slices.Compact([]configentry.Service{partition, namespace, service.Folded()}) {
		if entry := all[name]; entry != nil {
			d.override(entry)
			d.Entries = append(d.Entries, name)
		}
	}
	return d
}

func (d *Declaration) override(entry *configentry.ServiceAlarm) {
	for _, status := range configentry.AlarmStatuses {
		if slices.Contains(entry.ExpectedStatuses, status) {
			d.Expected |= callstats.CodesOf(status)
			d.Failed &^= callstats.CodesOf(status)
		} else if slices.Contains(entry.FailedStatuses, status) {
			d.Failed |= callstats.CodesOf(status)
			d.Expected &^= callstats.CodesOf(status)
		}
	}
	d.Failed &^= callstats.ServerErrors // They are failures without a declaration too.

	d.Abandoned = cmp.Or(entry.AbandonedCalls, d.Abandoned)
	d.Percent = cmp.Or(entry.FailedPercent, d.Percent)
	d.Calls = cmp.Or(entry.FailedCalls, d.Calls)
	if entry.SlowAfter != nil {
		d.SlowAfter = time.Duration(*entry.SlowAfter)
	}
	if entry.For != nil {
		d.For = time.Duration(*entry.For)
	}
	if entry.LearnedFindings != "" {
		d.PlainOnly = entry.LearnedFindings == configentry.LearnedAsWarning
	}
}

// EntryNames returns the names of the entries for a message, the service's own first.
func (d *Declaration) EntryNames() string {
	var names []string
	for _, entry := range slices.Backward(d.Entries) {
		names = append(names, entry.String())
	}
	return strings.Join(names, " with ")
}

// HasLimit reports whether the plain rule decides how many failed calls are an error, in place of Health.
func (d *Declaration) HasLimit() bool { return d.Percent != nil || d.Calls != nil || d.PlainOnly }

// CountsStrayCalls reports whether a single failed call from outside the mesh counts like one of the team's own programs.
func (d *Declaration) CountsStrayCalls() bool { return d.Calls != nil || d.PlainOnly }

// ExcusesErrors reports whether calls are expected that are failures by default.
func (d *Declaration) ExcusesErrors() bool {
	return d.Expected&callstats.ServerErrors != 0 || d.Abandoned == configentry.AbandonedExpected
}

// LimitPercent returns the share of failed calls that is an error.
func (d *Declaration) LimitPercent() float64 {
	if d.Percent == nil {
		return 100 * failingShare
	}
	return *d.Percent
}

// AlarmAfter returns how long errors about the calls have to last.
func (d *Declaration) AlarmAfter() time.Duration { return cmp.Or(d.For, lasting.After) }

// IsError is the plain rule: it reports whether the failed calls of a minute are an error.
func (d *Declaration) IsError(minute Sample) bool {
	share := failures(minute).share()
	enough := minute.Failed >= minFailed || minute.Failed > 0 && share >= isolatedShare
	if d.Calls != nil {
		enough = minute.Failed >= uint64(*d.Calls)
	}
	return enough && share >= d.LimitPercent()/100
}

// SlowRequests returns the number of requests that took longer than SlowAfter.
func (d *Declaration) SlowRequests(t *callstats.Traffic) (slow uint64) {
	if d.SlowAfter == 0 {
		return 0
	}
	bound, _ := slices.BinarySearch(callstats.LatencyBounds[:], float64(d.SlowAfter.Milliseconds()))
	for _, n := range t.Latency[bound+1:] {
		slow += uint64(n)
	}
	return slow
}

// PlainSample returns the calls of some traffic as the plain rule counts them: with those that hang, and without what is learned.
func PlainSample(t *callstats.Traffic) Sample {
	s := Sample{Calls: t.Requests + t.Connections, Failed: less(t.Errors, t.Learned) + t.Waiting}
	if t.Connections == 0 { // A connection counts when it opens, and a request when it ends.
		s.Calls += t.Waiting
	}
	s.Calls = max(s.Calls, s.Failed)
	return s
}
