package overview

import (
	"cmp"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/traffic"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// visibleRows is the number of problems that are visible before the user opens the rest. Only these get a failing path.
	visibleRows = 12
	// openRows is the number of problems up to which their details fit the first screen.
	openRows = 2
)

// problemRow is a problem of any kind on the overview.
type problemRow struct {
	*findingView
	Kind string // its heading
	Path *requesttable.FailingRequest
	Open bool

	FailedCalls uint64 // in the last minute; 0 unless they are known to be those of this problem

	size    uint64              // all failed calls in the last minute, at its service or at the one of its effects with the most
	service configentry.Service // that has these calls
}

// HasFigure reports whether a row has the number of a service's failed calls.
func (p *startPage) HasFigure(s configentry.Service) bool {
	return slices.ContainsFunc(p.rows, func(row *problemRow) bool { return row.Failed > 0 && row.Service().Folded() == s.Folded() })
}

// newRows returns a row for each problem: alarms first, then errors before warnings, and then by size. Equal ones keep their order.
func newRows(kinds []*problems, calls []callstats.ServiceTraffic, findings traffic.Findings) (rows []*problemRow) {
	failed := map[configentry.Service]uint64{}
	for i := range calls {
		failed[calls[i].Folded()] = calls[i].Errors + calls[i].Waiting
	}
	for _, kind := range kinds {
		for _, item := range kind.Items {
			row := &problemRow{findingView: item, Kind: kind.Title}
			for _, service := range calledServices(&item.Finding) {
				if n := failed[service.Folded()]; row.service.Name == "" || n > row.size {
					row.service = service
					row.size = n
				}
			}
			rows = append(rows, row)
		}
	}

	problemsOf := map[configentry.Service]int{}
	for _, row := range rows {
		problemsOf[row.service.Folded()]++
	}
	for _, row := range rows {
		row.Open = len(rows) <= openRows
		row.FailedCalls = row.ownFailures(findings)
		isOwnCalls := traffic.IsAboutCalls(&row.Finding) && row.service.Folded() == row.Service().Folded()
		if row.FailedCalls == 0 && !isOwnCalls && problemsOf[row.service.Folded()] == 1 {
			row.FailedCalls = row.size
		}
	}

	slices.SortStableFunc(rows, func(a, b *problemRow) int {
		return cmp.Or(a.rank()-b.rank(), cmp.Compare(cmp.Or(b.FailedCalls, b.size), cmp.Or(a.FailedCalls, a.size)))
	})
	return rows
}

// ownFailures returns the failed calls that the details of a row name, and those of the other callers that share its problem.
func (row *problemRow) ownFailures(findings traffic.Findings) uint64 {
	n, problem := row.Failed, finding.Problem{Cause: row.Finding}
	if n == 0 {
		return 0
	}
	for _, f := range findings {
		if problem.SharedWith(&f.Finding) && traffic.KeyOf(f.Source) != traffic.KeyOf(row.Source) {
			n += f.Failed
		}
	}
	return n
}

// calledServices returns the services whose calls fail because of a problem.
func calledServices(f *finding.Finding) (all []configentry.Service) {
	if traffic.IsAboutCalls(f) {
		all = f.Called()
	}
	for _, e := range f.Effects {
		if e.About == finding.AboutService && e.Code.Definition().Group == "calls" {
			all = append(slices.Clip(all), e.Service())
		}
	}
	return all
}

func (row *problemRow) rank() int {
	switch {
	case row.Code.Definition().Precedes && row.Severity == finding.Error: // The remedies of the others may do harm while it lasts.
		return 0
	case row.Alarm:
		return 1
	case row.Severity == finding.Warning:
		return 4
	case row.Silence != nil:
		return 3
	}
	return 2
}

// addPaths adds the main failing request to the visible rows. That of a problem's own service shows the cause better than an effect's.
func addPaths(r *frame.Request, rows []*problemRow) {
	var reads sync.WaitGroup
	for _, row := range rows[:min(len(rows), visibleRows)] {
		service := row.service
		if row.About == finding.AboutService && traffic.IsAboutCalls(&row.Finding) {
			service = row.Service()
		}
		if service.Name != "" && service.Peer == "" && row.Cause != string(callstats.Slow) {
			reads.Go(func() { row.Path = mainFailure(traffic.ReadRequests(r, service).Failing, &row.Finding) })
		}
	}
	reads.Wait()
}

// mainFailure returns the path with the most failures in the last minute that fit a finding, or nil. A scanner's 404s may outnumber
// the errors.
func mainFailure(all []requesttable.FailingRequest, f *finding.Finding) (main *requesttable.FailingRequest) {
	for i := range all {
		r := &all[i]
		isClientError := r.Class == requeststats.ClientError
		fits := f.Code == finding.DeclaredFailures || isClientError == slices.Contains(rejectionCauses, callstats.Cause(f.Cause))
		if r.Path != "" && r.Recent > 0 && fits && (main == nil || r.Recent > main.Recent) {
			main = r
		}
	}
	return main
}

// rejectionCauses are those whose calls get a client error.
var rejectionCauses = []callstats.Cause{callstats.ClientErrors, callstats.Denied, callstats.BadJWT, callstats.RateLimit, callstats.NoRoute}

// FirstRows returns the visible problems.
func (p *startPage) FirstRows() []*problemRow { return p.rows[:min(visibleRows, len(p.rows))] }

// OtherRows returns the remaining problems in the response.
func (p *startPage) OtherRows() []*problemRow { return p.rows[len(p.FirstRows()):] }

// Omitted returns the number of problems that are not in the response.
func (p *startPage) Omitted() (n int) {
	for _, kind := range p.Problems {
		n += kind.Count - len(kind.Items)
	}
	return n
}
