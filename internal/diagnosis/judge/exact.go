package judge

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// WithExactCounts returns the responses of agents, in which the requests to a service are counted as in the proxies' reports of exact
// statuses. The minute of a pair ends up to 20 seconds earlier than theirs, so figures from both would contradict each other on a page.
// Latencies and connections stay, and so does the traffic of proxies without such a report.
func WithExactCounts(responses []callstats.AgentCounts, reports []requeststats.Known, service configentry.Service) []callstats.AgentCounts {
	callers := map[configentry.Service]requeststats.Counts{}
	proxies := map[exactKey]*requeststats.Known{}
	for i := range reports {
		k := &reports[i]
		if !k.Current() {
			continue
		}
		proxies[exactKey{k.Service.Folded(), ProxyKey{tenancy.Fold(k.Node), k.ID}}] = k
		for _, u := range k.Outbound {
			callers[k.Service.Folded()] = callers[k.Service.Folded()].Plus(u.Counts)
		}
	}

	responses = slices.Clone(responses)
	counted := map[configentry.Service]bool{}
	for n := range responses {
		r := &responses[n]
		r.Figures = slices.Clone(r.Figures)
		for i := range r.Figures {
			pair, source := &r.Figures[i], r.Figures[i].Source.Folded()
			switch counts := callers[source]; {
			case pair.Destination.Folded() != service || pair.Traffic.Seconds == 0 || !counts.IsExact():
			case counted[source]: // another agent has the pair too
				pair.Traffic.Recount(nil)
			default:
				pair.Traffic.Recount(counts)
				counted[source] = true
			}
		}
		r.Proxies = slices.Clone(r.Proxies)
		for i := range r.Proxies {
			s := &r.Proxies[i]
			if k := proxies[exactKey{s.Service.Folded(), ProxyKey{tenancy.Fold(cmp.Or(s.Node, r.Node)), s.ID}}]; k != nil {
				recountStatus(&s.Status, k, service)
			}
		}
	}
	return responses
}

type exactKey struct {
	service configentry.Service
	ProxyKey
}

// recountStatus applies the report of a proxy to its status, which may be a few seconds older.
func recountStatus(s *callstats.Status, k *requeststats.Known, service configentry.Service) {
	for _, u := range k.Outbound {
		isSum := func(f callstats.Failure) bool { return f.Cause == callstats.Errors && f.Upstream.Folded() == service }
		if i := slices.IndexFunc(s.Failures, isSum); i >= 0 && u.Counts.IsExact() {
			var t callstats.Traffic
			t.Recount(u.Counts)
			s.Failures = recountFailures(s.Failures, s.Failures[i].Upstream, s.Failures[i].Failed, &t)
		}
	}
	if k.Service.Folded() != service {
		return
	}
	s.Failures = recountInbound(&s.Inbound, s.Failures, k.Inbound)
	if s.LoadBalancer != nil {
		s.LoadBalancer = new(*s.LoadBalancer)
		s.LoadBalancer.Failures = recountInbound(&s.LoadBalancer.Traffic, s.LoadBalancer.Failures, k.LoadBalancer)
	}
}

func recountInbound(t *callstats.Traffic, failures []callstats.Failure, counts requeststats.Counts) []callstats.Failure {
	if t.Requests == 0 || !counts.IsExact() {
		return failures
	}
	before := t.Errors
	t.Recount(counts)
	t.ResolveRejections(nil)
	return recountFailures(failures, configentry.Service{}, before, t)
}

// withoutError are the causes whose calls are not among the errors of a Traffic.
var withoutError = []callstats.Cause{
	callstats.Attempt, callstats.ClientErrors, callstats.OneWay, callstats.Silent, callstats.Slow, callstats.Stalled,
}

// recountFailures returns the failures with the counts of t for each cause that has explained all earlier errors. The zero upstream
// stands for inbound calls.
func recountFailures(all []callstats.Failure, upstream configentry.Service, errors uint64, t *callstats.Traffic) []callstats.Failure {
	all = slices.Clone(all)
	for i := range all {
		if f := &all[i]; f.Upstream == upstream && f.Failed == errors && t.Errors > 0 && !slices.Contains(withoutError, f.Cause) {
			f.Failed, f.Calls = t.Errors, max(t.Requests, t.Errors)
		}
	}
	return all
}
