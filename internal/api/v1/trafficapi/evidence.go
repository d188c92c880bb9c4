package trafficapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// minSlow is the number of slow requests from which a jump in latency is reported.
const minSlow = 10

// proxyFailure is a failure that a proxy reports. The proxy is nil for the counters of a pair.
type proxyFailure struct {
	callstats.Failure
	proxy *sidecar
}

// failures are those of one cause.
type failures []proxyFailure

// failuresByCause has the failures of inbound calls to a service, or of the calls of one source.
type failuresByCause map[callstats.Cause]failures

func (all failuresByCause) add(f callstats.Failure, s *sidecar) {
	all[f.Cause] = append(all[f.Cause], proxyFailure{f, s})
}

func (all failures) sum() (failed, calls uint64) {
	for _, f := range all {
		failed, calls = failed+f.Failed, calls+f.Calls
	}
	return failed, calls
}

func (all failures) failed() uint64 {
	n, _ := all.sum()
	return n
}

// health applies the rule to the failures. total includes the calls of the proxies without any.
func (all failures) health(total uint64) callstats.Health {
	failed, calls := all.sum()
	if failed == 0 {
		return callstats.Healthy
	}
	switch all[0].Cause {
	case callstats.Stalled, callstats.Silent:
		return callstats.Failing
	case callstats.OneWay:
		return callstats.Degraded
	case callstats.Slow:
		if failed < minSlow {
			return callstats.Healthy
		}
		return callstats.Degraded
	}
	health := callstats.HealthOf(failed, max(calls, total))
	if slices.ContainsFunc(all, func(f proxyFailure) bool { return f.All }) { // one broken task among hundreds
		return health.Worse(callstats.Degraded)
	}
	return health
}

// worst returns the failures without those of proxies that have a much smaller share than others.
func (all failures) worst() failures {
	share := func(f proxyFailure) float64 { return float64(f.Failed) / float64(max(f.Calls, 1)) }
	var highest float64
	for _, f := range all {
		highest = max(highest, share(f))
	}
	return slices.DeleteFunc(slices.Clone(all), func(f proxyFailure) bool { return share(f) < highest/4 })
}

// complete reports whether every call fails at each of a number of proxies.
func (all failures) complete(proxies int) bool {
	return len(all) >= proxies && !slices.ContainsFunc(all, func(f proxyFailure) bool { return !f.All && f.Failed < f.Calls })
}

func (all failures) proxies() (found []*sidecar) {
	for _, f := range all {
		found = append(found, f.proxy)
	}
	return found
}

// figures returns the numbers as text. total is as for health.
func (all failures) figures(total uint64) string {
	failed, calls := all.sum()
	if calls = max(calls, total, 1); all[0].Cause == callstats.Stalled {
		return fmt.Sprintf("%d still waiting", failed)
	}
	return fmt.Sprintf("%d of %d (%d%%) in the last minute", failed, calls, 100*failed/calls)
}

// evidence is what the proxies have reported about the calls to one service.
type evidence struct {
	inbound failuresByCause
	callers map[configentry.Service]failuresByCause
	recent  []*callstats.Counts // pairs with a call in the last minute
}

func (e *evidence) of(source configentry.Service) failuresByCause {
	if e.callers[source] == nil {
		e.callers[source] = failuresByCause{}
	}
	return e.callers[source]
}

// traffic returns the calls of a source in the last minute.
func (e *evidence) traffic(source configentry.Service) *callstats.Traffic {
	for _, p := range e.recent {
		if folded(p.Source) == source {
			return &p.Traffic
		}
	}
	return &callstats.Traffic{}
}

// mayAffectCallers reports whether a caller has errors, or could not see them.
func (e *evidence) mayAffectCallers() bool {
	for _, all := range e.callers {
		if all[callstats.Errors] != nil {
			return true
		}
	}
	return slices.ContainsFunc(e.recent, func(p *callstats.Counts) bool { return p.Traffic.Requests == 0 && p.Traffic.Errors > 0 })
}

// callersSucceed reports whether all callers measure their requests, and none has errors.
func (e *evidence) callersSucceed() bool {
	return len(e.recent) > 0 && !e.mayAffectCallers() && !slices.ContainsFunc(e.recent, func(p *callstats.Counts) bool {
		return p.Traffic.Health() != callstats.Healthy
	})
}

// evidence returns the reports by called service.
func (d *diagnosis) evidence() map[configentry.Service]*evidence {
	all := map[configentry.Service]*evidence{}
	about := func(to configentry.Service) *evidence {
		if to = folded(to); all[to] == nil {
			all[to] = &evidence{inbound: failuresByCause{}, callers: map[configentry.Service]failuresByCause{}}
		}
		return all[to]
	}
	for service := range d.statuses {
		e := about(service)
		for _, s := range d.callingProxies(service) {
			for _, f := range s.status.Failures {
				switch {
				case f.Cause == callstats.Stalled && hasLongPolls(d.statuses[folded(cmp.Or(f.Upstream, service))]):
				case f.Upstream.Name != "" && !d.stopping(s):
					about(f.Upstream).of(service).add(f, s)
				case f.Upstream.Name == "" && s.healthy && !s.isGateway(): // others get no more calls, and their checks are reported
					e.inbound.add(f, s)
				}
			}
			for i := range s.Proxy.Upstreams {
				if s.status.Proxy == callstats.BuiltInProxy {
					about(s.upstream(&s.Proxy.Upstreams[i])).of(service) // for routes, which need Envoy
				}
			}
		}
	}
	for i := range d.pairs {
		if p := &d.pairs[i]; d.Time().Sub(p.Last) <= time.Minute {
			d.addPair(about(p.Destination), p)
		}
	}
	return all
}

// addPair adds a recent pair, with its errors if the source has no status: a job that has ended, or an earlier release.
func (d *diagnosis) addPair(e *evidence, p *callstats.Counts) {
	e.recent = append(e.recent, p)
	t, source := &p.Traffic, folded(p.Source)
	abandoned := uint64(t.Codes[callstats.CodeAbandoned])
	if t.Errors == 0 || slices.ContainsFunc(d.callingProxies(source), func(s *sidecar) bool { return s.status.Proxy != "" }) {
		return
	}
	calls := max(t.Requests+t.Connections, t.Errors)
	if abandoned == t.Errors && (abandoned == 1 && calls > 1 || hasLongPolls(d.statuses[folded(p.Destination)])) {
		return // a task that ends abandons its last call
	}
	e.of(source).add(callstats.Failure{Cause: callstats.Errors, Failed: t.Errors, Calls: calls}, nil)
	e.of(source).add(callstats.Failure{Cause: callstats.Abandoned, Failed: abandoned, Calls: calls}, nil)
}

// stopping reports whether ECS stops the task of a proxy, whose application then abandons its calls.
func (d *diagnosis) stopping(s *sidecar) bool {
	if s.healthy {
		return false
	}
	app, err := d.tx.Instance(nil, s.Scope, s.Node, cmp.Or(s.Proxy.DestinationServiceID, s.ID))
	d.check(err)
	checks, err := d.tx.InstanceChecks(nil, cmp.Or(app, s.Instance))
	return d.check(err) && slices.ContainsFunc(checks, func(c *catalog.Check) bool {
		return strings.Contains(c.Output, catalog.StoppingSince)
	})
}

// failedAttempts returns the attempts of callers by instance of a service.
func (d *diagnosis) failedAttempts(service configentry.Service, attempts failures) (found failures) {
	byAddress := map[string]uint64{}
	for _, f := range attempts {
		byAddress[f.Address] += f.Failed
	}
	for _, s := range d.sidecars(service) {
		node, err := d.tx.Node(nil, s.Partition, s.Node)
		if !d.check(err) || node == nil {
			continue
		}
		if n := byAddress[address(cmp.Or(s.Address, node.Address), s.Port, "")]; n > 0 {
			found = append(found, proxyFailure{callstats.Failure{Failed: n}, s})
		}
	}
	return found
}
