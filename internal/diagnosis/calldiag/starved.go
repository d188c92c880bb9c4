package calldiag

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

const (
	// minStarved is the number of affected upstreams from which the caller is blamed. One less is enough if all serve other callers.
	minStarved = 3
	// minWitnessCalls is the number of calls from which another caller shows that a service works.
	minWitnessCalls = 10
)

// starvation are the causes that a proxy reports if its own task is too busy to make connections or to read responses.
var starvation = []callstats.Cause{
	callstats.Abandoned, callstats.Stalled, callstats.Silent, callstats.Timeout, callstats.Slow, callstats.Unreachable, callstats.Handshake,
}

// findStarvedCallers blames a caller whose calls to most of its upstreams fail, while these work.
func (g *graph) findStarvedCallers() {
	for _, source := range sources(g.upstreams) {
		if g.calls[source] == nil || !g.mayReadCalls(source) {
			continue
		}
		hasOwnProblem := func(to configentry.Service) bool { return !g.failsOnlyFor(source, to) }
		affected := slices.DeleteFunc(slices.Clone(g.upstreams[source]), hasOwnProblem)
		needed := minStarved
		if !slices.ContainsFunc(affected, func(to configentry.Service) bool { return !g.calls[to].servesOthers(source) }) {
			needed--
		}
		called := max(g.countCalled(source), len(affected))
		if len(affected) < needed || 2*len(affected) <= called {
			continue
		}

		causes := slices.DeleteFunc(slices.Clone(g.problems[source]), func(p *problem) bool { return !p.is(exhaustion...) })
		if len(causes) == 0 {
			causes = g.addStarved(source, affected, called)
		}
		for _, to := range affected {
			for _, p := range g.problemsFor(source, to) {
				p.starved = causes
			}
		}
	}
}

// addStarved adds the problem of a starved caller, unless none of its proxies has reported the failures. Its effects set its severity.
func (g *graph) addStarved(source configentry.Service, affected []configentry.Service, called int) []*problem {
	reporting := map[*Proxy]bool{}
	for _, to := range affected {
		for _, proxy := range g.calls[to].callers[source].starved().proxies() {
			reporting[proxy] = true
		}
	}
	proxies := slices.DeleteFunc(slices.Clone(g.Service(source).Proxies()), func(p *Proxy) bool { return !reporting[p] })
	if len(proxies) == 0 {
		return nil
	}

	tasks, ids := g.describe(proxies)
	p := g.calls[source].problem(finding.CallerStarved, finding.Values{"count": len(affected), "all": called, "tasks": tasks})
	p.Instances = ids
	p.Severity = finding.Warning
	g.problems[source] = append(g.problems[source], p)
	return []*problem{p}
}

// starved returns the failures that starvation can cause, if they are enough for a finding.
func (all failuresByCause) starved() (found failures) {
	for _, cause := range starvation {
		if all[cause].health(0) != callstats.Healthy {
			found = append(found, all[cause]...)
		}
	}
	return found
}

// failsOnlyFor reports whether a service seems to work, although the calls of source to it wait or find no connection.
func (g *graph) failsOnlyFor(source, to configentry.Service) bool {
	c := g.calls[to]
	hasOtherCause := func(p *problem) bool {
		return !p.is(starvation...) || p.differs || p.Code == finding.ShortConnectTimeout || p.Source.Name != "" && p.Source != source
	}
	if len(g.upstreams[to]) > 0 || slices.ContainsFunc(g.problemsFor(source, to), hasOtherCause) {
		return false
	}
	for caller, all := range c.callers {
		if affected := len(all.starved()) > 0; affected != (caller == source) {
			return false
		}
	}

	if c.servesOthers(source) { // its proxies may have seen source give up
		return c.inbound[callstats.Slow].health(0) == callstats.Healthy
	}
	return countCalls(&c.total) > 0 && len(c.inbound.starved()) == 0
}

// servesOthers reports whether the calls of another caller than source succeed.
func (c *calls) servesOthers(source configentry.Service) bool {
	for caller, pair := range c.recent {
		if caller != source && countCalls(&pair.Traffic) >= minWitnessCalls && pair.Traffic.Errors == 0 {
			return true
		}
	}
	return false
}

// countCalled returns the number of services that source has called in the last minute.
func (g *graph) countCalled(source configentry.Service) (count int) {
	for _, pair := range g.made[source] {
		if g.IsRecent(pair) && g.mayReadCalls(pair.Destination.Folded()) {
			count++
		}
	}
	return count
}

// starvationOf returns the problem of a starved service, if it makes or receives the calls of another problem.
func (g *graph) starvationOf(p *problem) []*problem {
	if len(p.starved) > 0 || !p.is(starvation...) {
		return p.starved
	}
	return slices.DeleteFunc(slices.Clone(g.problems[p.calls.to]), func(p *problem) bool { return p.Code != finding.CallerStarved })
}
