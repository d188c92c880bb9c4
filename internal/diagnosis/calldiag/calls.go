package calldiag

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// calls is the facts about the calls to one service.
type calls struct {
	*Facts
	to      configentry.Service
	service *Service

	inbound failuresByCause
	total   callstats.Traffic // that its sidecars have received
	callers map[configentry.Service]failuresByCause
	recent  map[configentry.Service]*callstats.Counts // by source

	// measured has the traffic of each caller, also of one that is not recent because all its calls still wait.
	measured map[configentry.Service]*callstats.Traffic

	balanced *calls            // the calls of the service's load balancer, or nil
	copies   map[*Proxy]*Proxy // of the proxies in Facts, only for the calls of a load balancer; see fromLoadBalancer
}

// callsByService sorts the reports by called service.
func (f *Facts) callsByService() map[configentry.Service]*calls {
	all := map[configentry.Service]*calls{}
	about := func(to configentry.Service) *calls {
		to = to.Folded()
		if all[to] == nil {
			all[to] = &calls{
				Facts: f, to: to, service: f.Service(to), inbound: failuresByCause{},
				callers: map[configentry.Service]failuresByCause{}, recent: map[configentry.Service]*callstats.Counts{},
				measured: map[configentry.Service]*callstats.Traffic{},
			}
		}
		return all[to]
	}
	for name, s := range f.Services {
		if !s.Reported {
			continue
		}
		about(name).addInbound()
		for _, p := range s.Proxies() {
			for _, failure := range p.Status.Failures {
				if failure.Upstream.Name == "" || p.Stopping {
					continue
				}
				if failure, counts := judge.Failure(failure, p.Status, f.Service(failure.Upstream.Folded()).LongPolls); counts {
					about(failure.Upstream).of(name).add(failure, p)
				}
			}
			if p.Status.Proxy == callstats.BuiltInProxy {
				for i := range p.Proxy.Upstreams {
					about(p.UpstreamService(&p.Proxy.Upstreams[i])).of(name) // for routes, which need Envoy
				}
			}
		}
	}
	for i := range f.Pairs {
		p := &f.Pairs[i]
		if f.IsRecent(p) {
			about(p.Destination).addPair(p)
		}
		if c := all[p.Destination.Folded()]; c != nil && (f.IsRecent(p) || p.Traffic.Waiting > 0) {
			c.measured[p.Source.Folded()] = &p.Traffic
		}
	}
	for _, c := range all {
		c.balanced = c.fromLoadBalancer()
	}
	return all
}

// addInbound adds the calls that the proxies of the service have received.
func (c *calls) addInbound() {
	for _, p := range c.service.Proxies() {
		c.total.Add(&p.Status.Inbound)
		if !p.Healthy || len(c.service.Sidecars) == 0 { // it gets no more calls, and its checks are reported; or it is a gateway
			continue
		}
		for _, f := range p.Status.Failures {
			if f, counts := judge.Failure(f, p.Status, c.service.LongPolls); counts && f.Upstream.Name == "" {
				c.inbound.add(f, p)
			}
		}
	}
}

func (c *calls) of(source configentry.Service) failuresByCause {
	if c.callers[source] == nil {
		c.callers[source] = failuresByCause{}
	}
	return c.callers[source]
}

// addPair adds a recent pair, with its errors if the source has no status: a job that has ended, or a proxy without a registration.
func (c *calls) addPair(p *callstats.Counts) {
	t, source := &p.Traffic, p.Source.Folded()
	c.recent[source] = p
	if usualMs := c.service.Slowed[source]; usualMs > 0 && !c.callers[source].reportsJump() {
		delete(c.of(source), callstats.Slow)
		c.of(source).addSlowdown(usualMs, t, nil)
	}
	if t.Replaced > 0 && len(c.callers[source][callstats.ClientErrors]) == 0 {
		c.of(source).add(callstats.Failure{Cause: callstats.ClientErrors, Failed: t.Replaced, Calls: t.Requests, Derived: true}, nil)
	}
	if t.Errors <= t.Replaced || slices.ContainsFunc(c.Service(source).Proxies(), func(p *Proxy) bool { return p.Status.Proxy != "" }) {
		return
	}
	abandoned, total := uint64(t.Codes[callstats.CodeAbandoned]), max(countCalls(t), t.Errors)
	if abandoned == t.Errors && (abandoned == 1 && total > 1 || c.service.LongPolls) {
		return // a task that ends abandons its last call
	}
	c.of(source).add(callstats.Failure{Cause: callstats.Errors, Failed: t.Errors, Calls: total}, nil)
	c.of(source).add(callstats.Failure{Cause: callstats.Abandoned, Failed: abandoned, Calls: total}, nil)
}

func countCalls(t *callstats.Traffic) uint64 { return t.Requests + t.Connections }

// sources returns the keys of a map by source in a fixed order.
func sources[T any](bySource map[configentry.Service]T) []configentry.Service {
	return slices.SortedFunc(maps.Keys(bySource), configentry.Service.Compare)
}

// traffic returns the calls of a source in the last minute.
func (c *calls) traffic(source configentry.Service) *callstats.Traffic {
	if p := c.recent[source]; p != nil {
		return &p.Traffic
	}
	return &callstats.Traffic{}
}

// mayAffectCallers reports whether a caller has more than isolated errors, or could not see them.
func (c *calls) mayAffectCallers() bool {
	if c.isFromLoadBalancer() {
		return true
	}
	for source, all := range c.callers {
		if all[callstats.Errors].health(countCalls(c.traffic(source))) != callstats.Healthy {
			return true
		}
	}
	for _, p := range c.recent {
		if p.Traffic.Requests == 0 && judge.Health(&p.Traffic) != callstats.NotMeasured {
			return true
		}
	}
	return false
}

// callersSucceed reports whether all callers measure their requests, and none has errors.
func (c *calls) callersSucceed() bool {
	for _, p := range c.recent {
		if judge.Health(&p.Traffic) != callstats.Healthy {
			return false
		}
	}
	return len(c.recent) > 0 && !c.mayAffectCallers()
}

// failedAttempts returns the attempts of a caller by instance of the service.
func (c *calls) failedAttempts(source configentry.Service) (found failures) {
	byAddress := map[string]uint64{}
	for _, f := range c.callers[source][callstats.Attempt] {
		byAddress[f.Address] += f.Failed
	}
	if len(byAddress) == 0 {
		return nil
	}
	for _, p := range c.service.Sidecars {
		if n := p.Unanswered(byAddress[p.Endpoint]); n > 0 {
			found = append(found, proxyFailure{Failure: callstats.Failure{Failed: n}, proxy: p})
		}
	}
	return found
}

// Unanswered returns the failed attempts of callers at a task, or 0 if its application responds with errors more often. Some servers
// close a connection after status 500, which fails the request that the caller has just sent on it.
func (p *Proxy) Unanswered(attempts uint64) uint64 {
	for _, f := range p.Status.Failures {
		if f.Cause == callstats.AppErrors && f.Failed >= attempts {
			return 0
		}
	}
	return attempts
}

const (
	maxNamed     = 3  // proxies or services in the text of a finding
	maxInstances = 20 // in Finding.Instances
)

// describe names some proxies of a service, with the revision and the subsets that all of them have in common.
func (f *Facts) describe(proxies []*Proxy) (text string, ids []string) {
	var names []string
	revision, subsets := proxies[0].Revision(), slices.Clone(proxies[0].Subsets)
	for _, p := range proxies {
		if p.Revision() != revision {
			revision = ""
		}
		subsets = slices.DeleteFunc(subsets, func(name string) bool { return !slices.Contains(p.Subsets, name) })
		if len(ids) < maxInstances && f.Reader.Allowed(p.Scope, acl.NodeRead, p.Node) {
			ids = append(ids, p.ID)
			names = append(names, p.Label())
		}
	}
	if len(names) == 0 {
		return fmt.Sprintf("%d of its instances", len(proxies)), nil
	}
	text = listFirst(names, len(proxies), ", ")
	if revision != "" {
		text += " of revision " + revision
	}
	if len(subsets) > 0 {
		text += " (subset " + strings.Join(subsets, ", ") + ")"
	}
	return text, ids
}

// listFirst joins the first names of a total.
func listFirst(names []string, total int, separator string) string {
	return plural.Join(names[:min(len(names), maxNamed)], total, separator)
}
