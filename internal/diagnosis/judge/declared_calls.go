package judge

import (
	"maps"
	"math"
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// minUnanswered is the number of abandoned calls from which a minute without any response is a hang, even if they are expected.
const minUnanswered = 5

// proxyCauses are those for which Envoy responds with a status of its own, such as 503. That is never the application's expected one.
var proxyCauses = []callstats.Cause{
	callstats.AppRefused, callstats.AppClosed, callstats.AppProtocol, callstats.Overload, callstats.NoInstance, callstats.Unreachable,
	callstats.Handshake, callstats.Timeout, callstats.IdleTimeout,
}

// route identifies the calls of a pair, or without a source those that a service receives from the mesh or a load balancer.
type route struct {
	callstats.Pair
	loadBalancer bool
}

func routeOf(source, to configentry.Service) route {
	return route{Pair: callstats.Pair{Source: source.Folded(), Destination: to.Folded()}}
}

// declaredCalls is the sum of a route's calls at all agents. A report has only a part of them, and a caller's status has no statuses.
type declaredCalls struct {
	Declaration
	sum     callstats.Traffic
	byProxy uint64 // failures with proxyCauses
}

// routeSums has the routes to services with a declaration. The others are nil.
type routeSums struct {
	declarations Declarations
	routes       map[route]*declaredCalls
}

// Apply returns the reports of agents with the failures as they are declared, and otherwise as is usual. It changes no argument.
func (all Declarations) Apply(reports []callstats.AgentCounts, usual Usual) []callstats.AgentCounts {
	if len(all) == 0 {
		return usual.Apply(reports)
	}
	sums := &routeSums{declarations: all, routes: map[route]*declaredCalls{}}
	for n := range reports {
		sums.add(&reports[n])
	}

	reports = slices.Clone(reports)
	for n := range reports {
		r := &reports[n]
		r.Figures = slices.Clone(r.Figures)
		for i := range r.Figures {
			sums.of(routeOf(r.Figures[i].Source, r.Figures[i].Destination)).applyToTraffic(&r.Figures[i].Traffic)
		}
		r.Proxies = slices.Clone(r.Proxies)
		for i := range r.Proxies {
			sums.applyToStatus(&r.Proxies[i])
		}
	}
	return all.withoutLearnedPolls(usual).Apply(reports)
}

// withoutLearnedPolls returns what is usual, without excuses for abandoned calls on which the team has decided.
func (all Declarations) withoutLearnedPolls(usual Usual) Usual {
	usual = maps.Clone(usual)
	for service, calls := range usual {
		if d := all.Of(service); d.Abandoned != "" || d.PlainOnly {
			usual[service] = UsualCalls{Vanished: calls.Vanished}
		}
	}
	return usual
}

func (s *routeSums) of(r route) *declaredCalls {
	calls, known := s.routes[r]
	if !known {
		if d := s.declarations.Of(r.Destination); len(d.Entries) > 0 {
			calls = &declaredCalls{Declaration: d}
		}
		s.routes[r] = calls
	}
	return calls
}

func (s *routeSums) add(report *callstats.AgentCounts) {
	for i := range report.Figures {
		pair := &report.Figures[i]
		s.of(routeOf(pair.Source, pair.Destination)).add(&pair.Traffic)
	}
	for i := range report.Proxies {
		status := &report.Proxies[i]
		inbound := routeOf(configentry.Service{}, status.Service)
		s.of(inbound).add(&status.Inbound)
		for _, f := range status.Failures {
			if f.Upstream.Name == "" {
				s.of(inbound).addFailure(f)
			} else {
				s.of(routeOf(status.Service, f.Upstream)).addFailure(f)
			}
		}
		if balanced := status.LoadBalancer; balanced != nil { // Only the built-in proxy counts these, and it makes up no status.
			s.of(route{Pair: inbound.Pair, loadBalancer: true}).add(&balanced.Traffic)
		}
	}
}

func (c *declaredCalls) add(t *callstats.Traffic) {
	if c != nil {
		c.sum.Add(t)
	}
}

func (c *declaredCalls) addFailure(f callstats.Failure) {
	if c != nil && slices.Contains(proxyCauses, f.Cause) {
		c.byProxy += f.Failed
	}
}

// expectedErrors returns how many errors in a part of the calls are the application's expected responses.
func (c *declaredCalls) expectedErrors(t *callstats.Traffic) uint64 {
	expected := c.Expected & callstats.ServerErrors
	all := c.sum.Codes.Only(expected).Sum()
	withoutStatus := uint64(c.sum.Codes[callstats.CodeNoResponse]) + uint64(c.sum.Codes[callstats.CodeNoConnection])
	madeUp := less(c.byProxy, withoutStatus)
	return min(t.Errors, scale(t.Codes.Only(expected).Sum(), less(all, madeUp), all))
}

// scale returns n times a fraction, which is 0 without a denominator.
func scale(n, numerator, denominator uint64) uint64 {
	return uint64(math.Round(float64(n) * float64(numerator) / float64(max(denominator, 1))))
}

func isUnanswered(t *callstats.Traffic) bool {
	return t.Abandoned() >= minUnanswered && t.Abandoned() >= t.Requests
}

func (c *declaredCalls) excusesAbandoned() bool {
	return c.Abandoned == configentry.AbandonedExpected && !isUnanswered(&c.sum)
}

// applyToTraffic changes Errors in a part of the calls. c may be nil.
func (c *declaredCalls) applyToTraffic(t *callstats.Traffic) {
	if c == nil || t.Requests == 0 {
		return
	}
	t.Errors -= c.expectedErrors(t)
	if c.excusesAbandoned() {
		t.OmitAbandoned()
	}
	t.Declared = c.Declared
	t.Errors += min(t.Codes.ClientErrorsIn(c.Failed), less(t.Requests+t.Connections, t.Errors))
	// Proxies count latencies apart from statuses. A sum would have the slow errors twice.
	t.Errors = max(t.Errors, min(c.SlowRequests(t), t.Requests))
}

func (s *routeSums) applyToStatus(status *callstats.KnownStatus) {
	var upstreams []configentry.Service
	for _, f := range status.Failures {
		if f.Upstream.Name != "" && !slices.Contains(upstreams, f.Upstream) {
			upstreams = append(upstreams, f.Upstream)
		}
	}
	for _, upstream := range upstreams {
		status.Failures = s.of(routeOf(status.Service, upstream)).applyToOutbound(status.Failures, upstream)
	}

	inbound := routeOf(configentry.Service{}, status.Service)
	status.Failures = s.of(inbound).applyToInbound(&status.Inbound, status.Failures)
	if status.LoadBalancer != nil {
		calls := *status.LoadBalancer
		calls.Failures = s.of(route{Pair: inbound.Pair, loadBalancer: true}).applyToInbound(&calls.Traffic, calls.Failures)
		status.LoadBalancer = &calls
	}
}

// applyToInbound changes the inbound traffic of a task, and returns its failures without the declared ones. c may be nil.
func (c *declaredCalls) applyToInbound(t *callstats.Traffic, all []callstats.Failure) []callstats.Failure {
	if c == nil {
		return all
	}
	var inbound configentry.Service
	if c.excusesAbandoned() {
		all = withoutAbandoned(all, inbound, t.Abandoned())
	}
	expected := c.expectedErrors(t)
	c.applyToTraffic(t)

	return reduceFailures(all, inbound, func(f *callstats.Failure) uint64 {
		switch f.Cause {
		case callstats.AppErrors:
			return less(f.Failed, expected)
		case callstats.ClientErrors:
			return c.undeclaredRejections(f.Failed)
		}
		return f.Failed
	})
}

// applyToOutbound returns the failures of a caller's proxy without the declared ones of an upstream. c may be nil.
func (c *declaredCalls) applyToOutbound(all []callstats.Failure, upstream configentry.Service) []callstats.Failure {
	if c == nil {
		return all
	}
	var abandoned, byProxy uint64
	for _, f := range all {
		if f.Upstream == upstream && f.Cause == callstats.Abandoned {
			abandoned = f.Failed
		} else if f.Upstream == upstream && slices.Contains(proxyCauses, f.Cause) {
			byProxy += f.Failed
		}
	}

	all = reduceFailures(all, upstream, func(f *callstats.Failure) uint64 {
		switch {
		case f.Cause == callstats.Errors && c.Expected&callstats.ServerErrors != 0:
			// The sum of the pair is up to 20 s older than the status. Until it has the errors, they may be expected ones.
			others := less(c.sum.Errors, c.sum.Abandoned())
			unexpected := scale(less(f.Failed, abandoned), less(others, c.expectedErrors(&c.sum)), others)
			return abandoned + max(unexpected, byProxy)
		case f.Cause == callstats.ClientErrors:
			return c.undeclaredRejections(f.Failed)
		}
		return f.Failed
	})
	if c.excusesAbandoned() {
		return withoutAbandoned(all, upstream, abandoned)
	}
	return all
}

// undeclaredRejections returns the client errors that a proxy has found unusual, or 0 if most client errors have a declared status.
func (c *declaredCalls) undeclaredRejections(reported uint64) uint64 {
	declared := (c.Expected | c.Failed) &^ callstats.CodesOf("3xx")
	if declared&^callstats.ServerErrors == 0 {
		return reported
	}
	sum := c.sum
	sum.ResolveRejections(nil)
	if 2*sum.Codes.ClientErrorsIn(declared) >= sum.Rejected() {
		return 0
	}
	return reported
}

// reduceFailures returns the failures of a proxy with other numbers for those of an upstream, or of its application.
func reduceFailures(all []callstats.Failure, upstream configentry.Service, remaining func(*callstats.Failure) uint64,
) (kept []callstats.Failure) {
	for _, f := range all {
		if n := remaining(&f); f.Upstream == upstream && n < f.Failed {
			f.Failed = n
			f.All = false
		}
		if f.Failed > 0 {
			kept = append(kept, f)
		}
	}
	return kept
}
