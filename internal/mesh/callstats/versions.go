package callstats

import (
	"slices"

	"github.com/lictor/lictor/internal/model/observed"
)

// Agents reject fields that they do not know, so a sender tries the forms of ever earlier releases.

// Versions returns the report, and then its earlier forms.
func (r Report) Versions(yield func(Report) bool) {
	if r.Proxy != nil && len(r.Proxy.Staying) > 0 {
		if !yield(r) {
			return
		}
		r.Proxy = new(*r.Proxy)
		r.Proxy.Staying = nil
	}
	if !yield(r) {
		return
	}
	if r.Calls = withoutCodes(r.Calls); r.Proxy != nil {
		r.Proxy = new(r.Proxy.withoutDetails())
	}
	if yield(r) && len(r.Calls) > 0 {
		r.Calls = WithoutTraffic(r.Calls)
		yield(r)
	}
}

// Versions returns the counts, and then their earlier forms.
func (a AgentCounts) Versions(yield func(AgentCounts) bool) {
	if slices.ContainsFunc(a.Proxies, func(s KnownStatus) bool { return len(s.Staying) > 0 }) {
		if !yield(a) {
			return
		}
		a.Proxies = slices.Clone(a.Proxies)
		for i := range a.Proxies {
			a.Proxies[i].Staying = nil
		}
	}
	if len(a.Requests) > 0 && !yield(a) {
		return
	}
	a.Requests = nil
	if !yield(a) {
		return
	}
	a.Gaps, a.Figures, a.Proxies = nil, withoutCodes(a.Figures), slices.Clone(a.Proxies)
	for i := range a.Proxies {
		a.Proxies[i].Status = a.Proxies[i].withoutDetails()
	}
	for i := range a.Figures {
		f := &a.Figures[i]
		f.Checks, f.Total.Checks, f.Total.Reporter = Checks{}, Checks{}, observed.Reporter{}
	}
	if !yield(a) {
		return
	}
	if a.Proxies = nil; yield(a) {
		a.Figures = WithoutTraffic(a.Figures)
		yield(a)
	}
}

func withoutCodes(all []Counts) []Counts {
	out := slices.Clone(all)
	for i := range out {
		out[i].Traffic.Codes = Codes{}
	}
	return out
}

// withoutDetails returns the status with the fields of release d7b552c.
func (s Status) withoutDetails() Status {
	out := Status{ID: s.ID, Node: s.Node, Proxy: s.Proxy, Inbound: s.Inbound}
	out.Inbound.Codes = Codes{}
	for _, f := range s.Failures {
		out.Failures = append(out.Failures, Failure{Cause: f.Cause, Upstream: f.Upstream, Failed: f.Failed, Calls: f.Calls})
	}
	return out
}
