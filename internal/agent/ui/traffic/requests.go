package traffic

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Requests has the statuses and the failing requests of a service, as returned by /v1/connect/requests.
type Requests struct{ requesttable.Tables }

// ReadRequests returns the tables of a service. If they cannot be read, their only note is the reason.
func ReadRequests(r *frame.Request, service configentry.Service) *Requests {
	query := r.Once()
	query.Partition = service.Partition
	query.Namespace = service.Namespace
	var found Requests
	if _, err := r.Client.Raw().Query("/v1/connect/requests/"+frame.Segment(service.Name), &found, query); err != nil {
		return &Requests{requesttable.Tables{StatusesNotes: []string{frame.Missing(err)}}}
	}
	return &found
}

// Format formats a number of requests.
func (*Requests) Format(n uint64) string { return formatCount(n) }

// FoldedStatuses has the rows that are shown at first, and the others.
type FoldedStatuses struct{ First, Rest *Requests }

// Folded folds some rows of a service with many callers, which would push its failing requests off the screen. The callers with the
// highest share of failures stay.
func (q *Requests) Folded() FoldedStatuses {
	const maxRows, maxCallers = 7, 4
	folded := map[string]bool{}
	if len(q.Statuses) > maxRows {
		callers := slices.DeleteFunc(slices.Clone(q.Statuses), func(row requesttable.StatusRow) bool { return row.Caller.Service.Name == "" })
		slices.SortStableFunc(callers, func(a, b requesttable.StatusRow) int { return cmp.Compare(b.FailedShare(), a.FailedShare()) })
		for i, row := range callers {
			folded[row.Name] = i >= maxCallers
		}
	}

	f := FoldedStatuses{First: &Requests{}, Rest: &Requests{}}
	for _, row := range q.Statuses {
		part := f.First
		if folded[row.Name] {
			part = f.Rest
		}
		part.Statuses = append(part.Statuses, row)
	}
	return f
}
