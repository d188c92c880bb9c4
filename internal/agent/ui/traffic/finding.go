package traffic

import (
	"cmp"
	"net/url"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

// Finding is a cause of failing calls, as returned by /v1/connect/problems, or another problem of a service.
type Finding struct {
	finding.CallProblem
	r *frame.Request // see Findings.On
}

// Period returns since when the leader knows the finding, "" if it does not.
func (f *Finding) Period() string { return frame.FormatPeriod(&f.Finding, f.r.Now()) }

// CodeLink returns the address of the description of its code.
func (f *Finding) CodeLink() string { return f.r.Link("finding", "code", string(f.Code)) }

// Link returns the address of its Subject, "" for none.
func (f *Finding) Link() string { return f.r.ServiceLink("service", f.Subject()) }

// Title returns the headline, or the details of a finding without one.
func (f *Finding) Title() string { return cmp.Or(f.Headline, f.What) }

// Status returns the severity as the status of a check.
func (f *Finding) Status() string {
	if f.Warning {
		return api.HealthWarning
	}
	return api.HealthCritical
}

// Subject returns the service to look at: the caller if the called service does not exist.
func (f *Finding) Subject() configentry.Service {
	if f.Cause == string(callstats.NoService) && f.Source.Name != "" {
		return f.Source
	}
	return f.Service
}

func (f *Finding) inZoneOf(s configentry.Service) bool {
	return slices.ContainsFunc(f.Services, func(affected configentry.Service) bool { return KeyOf(affected) == KeyOf(s) })
}

// Findings is a list of findings, errors first.
type Findings []*Finding

// ReadFindings returns the findings of the page's partition, also those that follow from others, since each marks a service or a call.
func ReadFindings(r *frame.Request) (all Findings, err error) {
	_, err = r.Client.Raw().Query("/v1/connect/problems", &all, frame.WithQuery(r.Once(), url.Values{"effects": {""}}))
	return all.On(r).errorsFirst(), err
}

func (all Findings) errorsFirst() Findings {
	return slices.Concat(all.where(func(f *Finding) bool { return !f.Warning }), all.where(func(f *Finding) bool { return f.Warning }))
}

// AlarmRule returns by which rule the finding raises an alarm, or "" for a warning.
func (f *Finding) AlarmRule() string {
	if f.Warning {
		return ""
	}
	return lasting.RuleOf(&f.Finding)
}

// On returns the findings of a response for the page of r.
func (all Findings) On(r *frame.Request) Findings {
	for _, f := range all {
		f.r = r
	}
	return all
}

// Folded returns one finding for each problem, the most urgent first.
func (all Findings) Folded() (folded Findings) {
	problems := make([]finding.CallProblem, len(all))
	for n, f := range all {
		problems[n] = f.CallProblem
	}
	for _, p := range finding.FoldCallProblems(problems) {
		folded = append(folded, &Finding{CallProblem: p, r: all[0].r})
	}
	return folded
}

func (all Findings) where(include func(*Finding) bool) Findings {
	return slices.DeleteFunc(slices.Clone(all), func(f *Finding) bool { return !include(f) })
}

// About returns the findings whose Subject is s, or a zone with its tasks.
func (all Findings) About(s configentry.Service) Findings {
	return all.where(func(f *Finding) bool { return KeyOf(f.Subject()) == KeyOf(s) || f.inZoneOf(s) })
}

// Between returns the findings about the calls from one service to another.
func (all Findings) Between(source, destination configentry.Service) Findings {
	return all.where(func(f *Finding) bool {
		if f.LoadBalancer {
			return false
		}
		return f.inZoneOf(destination) || KeyOf(f.Service) == KeyOf(destination) && (f.Source.Name == "" || KeyOf(f.Source) == KeyOf(source))
	})
}

// OfProxy returns the findings that name a sidecar.
func (all Findings) OfProxy(id string) Findings {
	return all.where(func(f *Finding) bool { return slices.Contains(f.Instances, id) })
}

// Has reports whether there is a finding with a cause.
func (all Findings) Has(cause callstats.Cause) bool {
	return slices.ContainsFunc(all, func(f *Finding) bool { return f.Cause == string(cause) })
}

// Blocks reports whether every call fails for another reason than a denial.
func (all Findings) Blocks() bool {
	return slices.ContainsFunc(all, func(f *Finding) bool { return f.Blocks && f.Cause != string(callstats.Denied) })
}

// Status returns the worst status, "" without findings.
func (all Findings) Status() (status string) {
	for _, f := range all {
		if status = f.Status(); !f.Warning {
			break
		}
	}
	return status
}

// Summary describes the findings in a few words, "" without findings.
func (all Findings) Summary() string {
	switch {
	case len(all) == 0:
		return ""
	case len(all.where(func(f *Finding) bool { return f.Cause != string(callstats.Denied) })) == 0:
		return "denies calls"
	case !IsAboutCalls(&all[0].Finding) && all[0].Warning:
		return "has a warning"
	case !IsAboutCalls(&all[0].Finding):
		return "has an error"
	case all.Status() == api.HealthWarning:
		return "degraded"
	}
	return "calls fail"
}
