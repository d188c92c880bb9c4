package clusterdiag

import (
	"cmp"
	"time"

	"github.com/lictor/lictor/internal/model/finding"
)

// Import is the last report of lictor import consul.
type Import struct {
	Received time.Time
	Overdue  bool
	Problems []ImportProblem
	Omitted  int // number of further problems
}

// ImportProblem is an object that an import cannot copy.
type ImportProblem struct {
	Severity     finding.Severity
	What, Remedy string
	Object       finding.Need // the permission to read it
}

// importProblems reports the problems of a running import, or that it has stopped. Its last problems may be fixed by then.
func importProblems(facts *Facts) (found []finding.Finding) {
	report, partition := facts.Import, ofPartition(facts.Partition)
	if report == nil {
		return nil
	}
	if report.Overdue {
		f := finding.New(finding.ImportStopped, partition, finding.Values{"time": timestamp(report.Received)})
		f.Last = report.Received.UTC()
		return []finding.Finding{f}
	}

	for _, p := range report.Problems {
		f := finding.New(finding.ImportCannotCopy, finding.Subject{Scope: p.Object.Scope},
			finding.Values{"object": cmp.Or(p.Object.Name, "everything"), "reason": p.What})
		f.Severity = p.Severity
		f.Remedy = cmp.Or(p.Remedy, f.Remedy)
		f.Key = p.What
		f.Needs = []finding.Need{p.Object}
		found = append(found, f)
	}
	if report.Omitted > 0 {
		found = append(found, finding.New(finding.ImportHasMoreProblems, partition, finding.Values{"count": report.Omitted}))
	}
	return found
}
