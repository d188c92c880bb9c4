package traffic

import (
	"net/url"
	"slices"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/diagnosis/view"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// Problems are those of the overview, of all kinds and each with its effects.
type Problems []finding.Finding

// ReadProblems returns the problems of the page's partition, and the result of ReadFindings, which the leader derives from the same
// reports. Both are nil without a leader, and the findings also with a leader of 0.7.0.
func ReadProblems(r *frame.Request) (all Problems, findings Findings) {
	var kinds []struct {
		Items Problems
		Calls Findings
	}
	query := frame.WithQuery(frame.NeedsLeader(r.Once()), url.Values{"calls": {""}})
	if _, err := r.Client.Raw().Query("/v1/operator/attention", &kinds, query); err != nil {
		return nil, nil
	}
	for _, kind := range kinds {
		all = append(all, kind.Items...)
		if kind.Calls != nil {
			findings = append(Findings{}, kind.Calls.On(r).errorsFirst()...)
		}
	}
	return all, findings
}

// ReadAll is ReadProblems, but reads missing findings from any server. Pages work without either.
func ReadAll(r *frame.Request) (Problems, Findings) {
	all, findings := ReadProblems(r)
	if findings == nil {
		findings, _ = ReadFindings(r)
	}
	return all, findings
}

// Complete returns some findings about the calls of a service together with its other problems, errors first. These are the ones that
// lictor doctor selects too: those of its tasks, and those of the services to which its routes lead.
func (all Problems) Complete(r *frame.Request, calls Findings, s configentry.Service) Findings {
	found := slices.Clone(calls)
	for n := range all {
		f := &all[n]
		isRouted := slices.Contains(f.RoutedFrom, s.Folded())
		isListed := slices.ContainsFunc(calls, func(other *Finding) bool { return other.ID() == f.ID() })
		// A cause among the calls has an effect there for each service that it concerns.
		if view.Concerns(f, s) && !isListed && (isRouted || !IsAboutCalls(f)) {
			found = append(found, &Finding{CallProblem: finding.CallProblems([]finding.Finding{*f})[0], r: r})
		}
	}
	return found.errorsFirst()
}

// IsAboutCalls reports whether a finding is one of /v1/connect/problems.
func IsAboutCalls(f *finding.Finding) bool {
	return f.Code.Definition().Group == "calls"
}
