package requesttable

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/requeststats"
)

// statuses returns the rows of the callers, and then those of the revisions.
func (f *Facts) statuses() []StatusRow {
	callers := map[requeststats.Caller]requeststats.Counts{}
	revisions := map[string]requeststats.Counts{}
	for i := range f.Reports {
		k := &f.Reports[i]
		if !k.Current() {
			continue
		}
		for _, u := range k.Outbound {
			addCounts(callers, f.visible(requeststats.Caller{Service: k.Service}), u.Counts)
		}
		if k.Service == f.Service {
			addCounts(callers, requeststats.Caller{LoadBalancer: true}, k.LoadBalancer)
			addCounts(revisions, k.Revision, k.LoadBalancer)
			addCounts(revisions, k.Revision, k.Inbound)
		}
	}
	return append(callerRows(callers), revisionRows(revisions)...)
}

func addCounts[K comparable](sums map[K]requeststats.Counts, key K, counts requeststats.Counts) {
	if len(counts) > 0 {
		sums[key] = sums[key].Plus(counts)
	}
}

// callerRows puts the load balancer first, and the others in the order of their names.
func callerRows(callers map[requeststats.Caller]requeststats.Counts) []StatusRow {
	rows := []StatusRow{}
	for caller, counts := range callers {
		row := newStatusRow("from "+cmp.Or(callerName(caller), "services that you may not view"), counts)
		if caller.LoadBalancer {
			row.Name = "from the load balancer"
		}
		row.Caller = caller
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b StatusRow) int {
		return cmp.Or(trueFirst(a.Caller.LoadBalancer, b.Caller.LoadBalancer), cmp.Compare(a.Name, b.Name))
	})
	return rows
}

func revisionRows(revisions map[string]requeststats.Counts) (rows []StatusRow) {
	for _, revision := range slices.SortedFunc(maps.Keys(revisions), compareRevisions) {
		row := newStatusRow("to revision "+revision, revisions[revision])
		switch {
		case revision != "":
			row.Revision = revision
		case len(revisions) == 1:
			row.Name = "to all instances"
		default:
			row.Name = "to instances without a revision"
		}
		rows = append(rows, row)
	}
	return rows
}

// compareRevisions puts 9 before 10.
func compareRevisions(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

func newStatusRow(name string, counts requeststats.Counts) StatusRow {
	row := StatusRow{Name: name}
	for status, n := range counts {
		row.Requests += n
		row.Counts = append(row.Counts, StatusCount{Status: status.String(), Class: status.Class(), Count: n})
	}
	slices.SortFunc(row.Counts, func(a, b StatusCount) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Status, b.Status))
	})
	return row
}
