package traffic

import (
	"slices"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Problems are those of the overview, of all kinds and each with its effects.
type Problems []finding.Finding

// ReadProblems returns the problems of the page's partition. It fails without a leader, and then only ReadFindings has any.
func ReadProblems(r *frame.Request) (all Problems, err error) {
	var kinds []struct{ Items Problems }
	_, err = r.Client.Raw().Query("/v1/operator/attention", &kinds, frame.NeedsLeader(r.Once()))
	for _, kind := range kinds {
		all = append(all, kind.Items...)
	}
	return all, err
}

// Complete returns some findings about the calls of a service together with its other problems, errors first. These are the ones that
// lictor doctor selects too: those of its tasks, and those of the services to which its routes lead.
func (all Problems) Complete(calls Findings, s configentry.Service) Findings {
	found := slices.Clone(calls)
	for n := range all {
		f := &all[n]
		isRouted := slices.Contains(f.RoutedFrom, s.Folded())
		isListed := slices.ContainsFunc(calls, func(other *Finding) bool { return other.ID() == f.ID() })
		// A cause among the calls has an effect there for each service that it concerns.
		if view.Concerns(f, s) && !isListed && (isRouted || !IsAboutCalls(f)) {
			found = append(found, &Finding{CallProblem: finding.CallProblems([]finding.Finding{*f})[0]})
		}
	}
	return found.errorsFirst()
}

// IsAboutCalls reports whether a finding is one of /v1/connect/problems.
func IsAboutCalls(f *finding.Finding) bool {
	return f.Code.Definition().Group == "calls"
}
