package calldiag

import (
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

var (
	// waits are the causes for a response that comes late or never. Waiting calls also fill a limit.
	waits = []callstats.Cause{
		callstats.Abandoned, callstats.Stalled, callstats.Silent, callstats.Timeout, callstats.IdleTimeout, callstats.Overload, callstats.Slow,
	}
	// inherited are the causes that an application can have because its own calls fail.
	inherited = slices.Concat(waits, []callstats.Cause{
		callstats.AppErrors, callstats.ClientErrors, callstats.AppClosed, callstats.Truncated, callstats.Errors,
	})
	exhaustion = []callstats.Cause{callstats.ProxyFiles, callstats.ProxyPorts}
)

// graph has the problems of all services, and who calls whom.
type graph struct {
	*Facts
	calls     map[configentry.Service]*calls
	problems  map[configentry.Service][]*problem
	upstreams map[configentry.Service][]configentry.Service // by caller, those with a problem for it

	changes map[configentry.Service][]requestChange     // by the service that gets the requests
	made    map[configentry.Service][]*callstats.Counts // by caller
}

// problemsFor returns the problems of a service that affect the calls of a source.
func (g *graph) problemsFor(source, to configentry.Service) []*problem {
	return slices.DeleteFunc(slices.Clone(g.problems[to]), func(p *problem) bool {
		harmless := p.is(callstats.NeedsEnvoy, callstats.OneWay) && p.Severity == finding.Warning
		return harmless || p.LoadBalancer || p.Source.Name != "" && p.Source != source && !g.isTerminating(p.Source)
	})
}

// splitByUpstreams finds the inbound failures that follow from failing upstreams. If those of some tasks do not, they get a problem of
// their own.
func (g *graph) splitByUpstreams() {
	g.upstreams = map[configentry.Service][]configentry.Service{}
	for _, to := range sources(g.problems) {
		if len(g.problems[to]) == 0 {
			continue
		}
		c := g.calls[to]
		for _, source := range slices.Concat(sources(c.callers), sources(c.recent)) {
			if source != to && !slices.Contains(g.upstreams[source], to) && len(g.problemsFor(source, to)) > 0 {
				g.upstreams[source] = append(g.upstreams[source], to)
			}
		}
	}

	for _, service := range sources(g.problems) {
		for _, p := range g.problems[service] {
			if p.Source.Name != "" || len(p.failures) == 0 || !p.is(inherited...) {
				continue
			}
			own, following := g.explain(p)
			code := inboundCodes[slices.IndexFunc(inboundCodes, func(code finding.Code) bool { return p.is(causeOf(code)) })]
			ownPart, followingPart := p.calls.inboundProblem(code, own), p.calls.inboundProblem(code, following)
			switch {
			case ownPart != nil && followingPart != nil:
				followingPart.upstreams, followingPart.unexplained, followingPart.Key = p.upstreams, p.unexplained, "upstreams"
				ownPart.Blocks, ownPart.Severity = p.Blocks, p.Severity
				ownPart.Effects, ownPart.MoreEffects = p.Effects, p.MoreEffects
				*p = *ownPart
				g.problems[service] = append(g.problems[service], followingPart)
			case own.failed() >= following.failed():
				p.upstreams = nil
			}
		}
	}
}

// explain divides the failures of a problem by task. Those of a task follow from its upstreams if it has at least half as many failed
// calls to them. It sets p.upstreams to those with a large part of these calls.
func (g *graph) explain(p *problem) (own, following failures) {
	failed := map[configentry.Service]map[*Proxy]uint64{}
	for _, to := range g.upstreams[p.calls.to] {
		if counts := g.failedCalls(p, to); !isTolerated(p, counts) {
			failed[to] = counts
		}
	}
	var total uint64
	byUpstream := map[configentry.Service]uint64{}
	for _, f := range p.failures {
		var sum uint64
		for _, counts := range failed {
			sum += counts[f.proxy]
		}
		if 2*sum < f.Failed {
			own = append(own, f)
			continue
		}
		following = append(following, f)
		total += sum
		for to, counts := range failed {
			byUpstream[to] += counts[f.proxy]
		}
	}
	for _, to := range sources(byUpstream) {
		if n := byUpstream[to]; n > 0 && 2*n*uint64(len(byUpstream)) >= total {
			p.upstreams = append(p.upstreams, to)
		}
	}
	p.unexplained = int64(following.failed()) - int64(total)
	return own, following
}

// failedCalls returns how many calls to an upstream have failed for each task of the service with a problem.
func (g *graph) failedCalls(p *problem, to configentry.Service) map[*Proxy]uint64 {
	source, upstream, counts := p.calls, g.calls[to], map[*Proxy]uint64{}
	for cause, all := range upstream.callers[source.to] {
		if cause == callstats.Attempt || cause == callstats.OneWay || cause == callstats.Slow && !p.is(waits...) {
			continue
		}
		for _, f := range all {
			proxy := source.own(f.proxy)
			counts[proxy] = max(counts[proxy], f.Failed) // the causes overlap
		}
	}

	// A connection stands for any number of calls, and its proxy may not notice that they fail.
	traffic := upstream.traffic(source.to)
	problems := g.problemsFor(source.to, to)
	isError := func(p *problem) bool { return p.Severity == finding.Error }
	unmeasured := traffic.Requests == 0 && slices.ContainsFunc(problems, isError)
	denied := slices.ContainsFunc(problems, func(p *problem) bool { return p.is(callstats.Denied) && p.Blocks })
	reported := len(counts) > 0
	failed := traffic.Errors + traffic.Waiting
	if slices.ContainsFunc(problems, func(p *problem) bool { return p.is(callstats.ClientErrors) }) {
		failed += traffic.Rejected()
	}
	for _, proxy := range source.service.Sidecars {
		switch calls := countCalls(&proxy.Status.Inbound); {
		case denied, unmeasured && (!reported || counts[proxy] > 0 && traffic.Connections > 0):
			counts[proxy] = max(counts[proxy], calls)
		case !reported:
			counts[proxy] = failed * calls / max(countCalls(&source.total), 1)
		}
	}
	return counts
}

// isTolerated reports whether the tasks without a problem have about as many failed calls to an upstream as those with it.
func isTolerated(p *problem, failed map[*Proxy]uint64) bool {
	hasProblem := map[*Proxy]bool{}
	for _, f := range p.failures.worst() {
		hasProblem[f.proxy] = true
	}
	var with, without judge.Sample
	for _, proxy := range p.calls.service.healthyProxies() {
		sample := judge.Sample{Calls: countCalls(&proxy.Status.Inbound), Failed: failed[proxy]}
		if hasProblem[proxy] {
			with.Add(sample)
		} else {
			without.Add(sample)
		}
	}
	survived := without.Failed > 2*(p.failures.failed()-p.failures.worst().failed())
	return survived && 2*without.Failed*with.Calls >= with.Failed*without.Calls && p.calls.onlySome(p.failures)
}

// causesOf returns the problems from which a problem follows.
func (g *graph) causesOf(p *problem) (causes []*problem) {
	if p.Code == finding.DeclaredFailures {
		return p.causes
	}
	if p.is(exhaustion...) || p.is(callstats.Denied, callstats.NeedsEnvoy) {
		return nil
	}
	if causes := g.exhaustedProxiesOf(p); len(causes) > 0 {
		return causes
	}
	if causes := g.starvationOf(p); len(causes) > 0 {
		return causes
	}
	service := p.calls.to
	for _, to := range g.upstreams[service] {
		if slices.Contains(p.upstreams, to) || g.slowsDown(p, to) || g.failsChecks(p, to) {
			causes = append(causes, g.problemsFor(service, to)...)
		}
	}
	if p.Code == finding.EndedByCallingProxy && !p.differs && len(causes) == 0 { // the caller's finding names the setting
		return slices.DeleteFunc(slices.Clone(g.problems[service]), func(caller *problem) bool {
			return caller.Source.Name == "" || !caller.is(callstats.Timeout, callstats.IdleTimeout, callstats.Overload)
		})
	}
	if p.Source.Name == "" || !p.is(inherited...) {
		return causes
	}
	// A caller's timeout or limit is not the cause if the called service has a better known one.
	for _, inbound := range g.problems[service] {
		known := inbound.Source.Name == "" && !inbound.LoadBalancer && (inbound.differs || len(inbound.upstreams) > 0)
		if known && (p.is(callstats.Errors) || inbound.is(waits...) == p.is(waits...)) {
			causes = append(causes, inbound)
		}
	}
	return causes
}

// exhaustedProxiesOf returns the problems of proxies that lack a resource, if these make or receive the failed calls.
func (g *graph) exhaustedProxiesOf(p *problem) (causes []*problem) {
	add := func(service configentry.Service, all failures) {
		if !slices.ContainsFunc(all.worst(), func(f proxyFailure) bool { return f.proxy == nil || !f.proxy.reports(exhaustion...) }) {
			causes = append(causes, slices.DeleteFunc(slices.Clone(g.problems[service]), func(p *problem) bool { return !p.is(exhaustion...) })...)
		}
	}
	add(p.calls.to, p.failures)
	if p.Source.Name != "" && !p.is(callstats.NoService, callstats.NoSidecar) {
		add(p.Source, p.callerFailures())
	}
	return causes
}

// slowsDown reports whether a service is slow because it waits for an upstream.
func (g *graph) slowsDown(p *problem, to configentry.Service) bool {
	if !p.is(callstats.Slow) {
		return false
	}
	outbound, inbound := judge.SampleOf(g.calls[to].traffic(p.calls.to)), judge.SampleOf(&p.calls.total)
	if !slices.ContainsFunc(g.problemsFor(p.calls.to, to), func(p *problem) bool { return p.is(waits...) }) {
		// An application that has waited in vain responds with an error. Tasks that differ from the others have a cause of their own.
		allTasks := !p.differs || len(p.Instances) == len(p.calls.service.healthyProxies())
		return allTasks && outbound.P95() > 0 && 2*outbound.P95() >= inbound.P95()
	}
	// A proxy reports slow calls only if it has seen faster ones. ownLatency has already considered those.
	slowCalls := func(to configentry.Service) uint64 { return g.calls[to].callers[p.calls.to][callstats.Slow].failed() }
	if slowCalls(to) > 0 {
		var all uint64
		for _, upstream := range g.upstreams[p.calls.to] {
			all += slowCalls(upstream)
		}
		return !p.differs && 2*all >= p.calls.inbound[callstats.Slow].failed()
	}
	return outbound.P95() > 0 && 3*outbound.P95() >= inbound.P95()
}

// failsChecks reports whether no task of a service is healthy while all their calls to an upstream fail: a check may call it.
func (g *graph) failsChecks(p *problem, to configentry.Service) bool {
	all := g.calls[to].callers[p.calls.to][callstats.Errors]
	return p.Code == finding.CalledUnhealthy && len(all) > 0 && all.complete(len(p.calls.service.Sidecars))
}
