package judge

import (
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Statuses has the latest status of each proxy, by the name of its service in lower case.
type Statuses map[configentry.Service]map[ProxyKey]*callstats.KnownStatus

// ProxyKey identifies the registration of a proxy. The node is in lower case.
type ProxyKey struct{ Node, ID string }

// statusSums has the sums of all proxies' statuses. A pair without a source has the inbound calls of its destination.
type statusSums struct {
	failed   map[callstats.Pair]map[callstats.Cause]uint64
	inbound  map[configentry.Service]uint64 // all calls
	longPoll map[configentry.Service]bool
	working  map[configentry.Service]bool // some of the latest calls to an instance may have succeeded
}

// maybeLongPolls is the key in statusSums for requests that have not waited longer than a long poll yet.
const maybeLongPolls callstats.Cause = "maybe-long-polls"

func sumStatuses(statuses Statuses) *statusSums {
	sums := &statusSums{
		failed: map[callstats.Pair]map[callstats.Cause]uint64{}, inbound: map[configentry.Service]uint64{},
		longPoll: map[configentry.Service]bool{}, working: map[configentry.Service]bool{},
	}
	for service, proxies := range statuses {
		sums.longPoll[service] = HasLongPolls(proxies)
		for _, s := range proxies {
			sums.inbound[service] += s.Inbound.Requests + s.Inbound.Connections
			if s.Inbound.Requests+s.Inbound.Connections > 0 &&
				!slices.ContainsFunc(s.Failures, func(f callstats.Failure) bool { return f.All && f.Upstream.Name == "" }) {
				sums.working[service] = true
			}
			for _, f := range s.Failures {
				pair := callstats.Pair{Destination: service}
				if f.Upstream.Name != "" {
					pair = callstats.Pair{Source: service, Destination: f.Upstream.Folded()}
				}
				if sums.failed[pair] == nil {
					sums.failed[pair] = map[callstats.Cause]uint64{}
				}
				if f.Cause == callstats.Stalled && !isHang(f, s.Failures) {
					f.Cause = maybeLongPolls
				}
				if f.Cause != callstats.AppRefused || s.Proxy != callstats.BuiltInProxy { // whose callers see that, and retry
					sums.failed[pair][f.Cause] += f.Failed
				}
			}
		}
	}
	return sums
}

// callerErrors returns the errors that the source of a pair has counted. Its status is more recent than the traffic.
func (s *statusSums) callerErrors(c *callstats.Counts) uint64 {
	return max(c.Traffic.Errors, s.failed[callstats.Pair{Source: c.Source.Folded(), Destination: c.Destination.Folded()}][callstats.Errors])
}

// uncounted returns the failed calls to a service that its callers take for successes: with the protocol "http", an error of gRPC is
// a status 200. counted is the errors of all callers. While an instance works, retries may save the calls of most causes.
func (s *statusSums) uncounted(to configentry.Service, counted uint64) uint64 {
	called := s.failed[callstats.Pair{Destination: to}]
	n := called[callstats.AppProtocol] + called[callstats.NotHTTP]
	if !s.working[to] {
		n += called[callstats.AppRefused] + called[callstats.AppClosed] + called[callstats.AppErrors] + called[callstats.Timeout] +
			called[callstats.IdleTimeout]
	}
	if n < s.inbound[to] && n < 4*counted { // they are those of other callers, with retries
		return 0
	}
	return n
}

// AddStatuses completes the traffic of pairs with what only the statuses of proxies have, so that it agrees with the findings.
// The called proxies do not count by caller, so each caller gets its share of what only they can see.
func AddStatuses(figures []callstats.Counts, statuses Statuses) {
	sums, counted := sumStatuses(statuses), map[configentry.Service]uint64{}
	for i := range figures {
		counted[figures[i].Destination.Folded()] += sums.callerErrors(&figures[i])
	}
	for i := range figures {
		t, to := &figures[i].Traffic, figures[i].Destination.Folded()
		caller := sums.failed[callstats.Pair{Source: figures[i].Source.Folded(), Destination: to}]
		called := sums.failed[callstats.Pair{Destination: to}]
		share := func(n uint64) uint64 {
			all := max(sums.inbound[to], n, 1)
			return ((t.Requests+t.Connections)*n + all - 1) / all
		}
		withReplaced := t.Errors
		t.Errors -= t.Replaced // The next steps may count the same responses.
		t.ResolveRejections(called)
		if t.Requests == 0 {
			failed := share(called[callstats.AppRefused] + called[callstats.AppErrors] + called[callstats.Abandoned])
			t.AddCode(callstats.CodeNoResponse, failed-min(failed, t.Errors))
		}
		if HealthOf(sums.callerErrors(&figures[i]), t.Requests+t.Connections) != callstats.Failing {
			n := sums.uncounted(to, counted[to])
			failed := min(share(n), n+n/4) // the periods differ, but other instances may not report
			t.AddCode(callstats.CodeNoResponse, failed-min(failed, t.Errors))
		}
		either := func(cause callstats.Cause) uint64 { return max(caller[cause], share(called[cause])) }
		plain := t.Errors
		t.Errors += min(either(callstats.ClientErrors), t.Rejected())
		t.Errors = max(t.Errors, withReplaced)
		t.Learned = t.Errors - plain
		t.Waiting, t.Slow = either(callstats.Silent), 0
		if caller[callstats.Slow] >= MinSlow {
			t.Slow = caller[callstats.Slow]
		}
		if !sums.longPoll[to] {
			t.Waiting += either(callstats.Stalled)
			t.Slow += either(maybeLongPolls)
		}
		if t.Waiting+t.Slow > 0 {
			t.Seconds = 60 // also if no call has ended yet
		}
	}
}

// LoadBalancerCounts returns the traffic of load balancers by called service, for sums. The counts have no source, and must not get
// among those of pairs.
func LoadBalancerCounts(statuses Statuses) (all []callstats.Counts) {
	for _, service := range slices.SortedFunc(maps.Keys(statuses), configentry.Service.Compare) {
		if t := LoadBalancerTraffic(statuses[service]); t.Seconds > 0 {
			all = append(all, callstats.Counts{Pair: callstats.Pair{Destination: service}, Traffic: t})
		}
	}
	return all
}

// LoadBalancerTraffic returns the sum of a service's proxies, with the calls that hang or are slow, as AddStatuses does for a pair.
func LoadBalancerTraffic(proxies map[ProxyKey]*callstats.KnownStatus) (sum callstats.Traffic) {
	var hanging, pending, slow uint64
	for _, s := range proxies {
		if s.LoadBalancer == nil {
			continue
		}
		sum.Add(&s.LoadBalancer.Traffic)
		for _, f := range s.LoadBalancer.Failures {
			switch {
			case f.Cause == callstats.Slow:
				slow += f.Failed
			case f.Cause == callstats.Stalled && isHang(f, s.LoadBalancer.Failures):
				hanging += f.Failed
			case f.Cause == callstats.Stalled:
				pending += f.Failed
			}
		}
	}

	if slow >= MinSlow {
		sum.Slow += slow
	}
	if !HasLateResponse(&sum) && !HasLongPolls(proxies) {
		sum.Waiting += hanging
		sum.Slow += pending
	}
	if sum.Seconds == 0 && sum.Waiting+sum.Slow > 0 {
		sum.Seconds = 60 // no call has ended yet
	}
	return sum
}
