package trafficapi

import (
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// statusSums has the sums of all proxies' statuses. A pair without a source has the inbound calls of its destination.
type statusSums struct {
	failed   map[callstats.Pair]map[callstats.Cause]uint64
	inbound  map[configentry.Service]uint64 // all calls
	longPoll map[configentry.Service]bool
}

func sumStatuses(statuses map[configentry.Service]map[proxyKey]*callstats.KnownStatus) *statusSums {
	sums := &statusSums{map[callstats.Pair]map[callstats.Cause]uint64{}, map[configentry.Service]uint64{}, map[configentry.Service]bool{}}
	for service, proxies := range statuses {
		sums.longPoll[service] = hasLongPolls(proxies)
		for _, s := range proxies {
			sums.inbound[service] += s.Inbound.Requests + s.Inbound.Connections
			for _, f := range s.Failures {
				pair := callstats.Pair{Destination: service}
				if f.Upstream.Name != "" {
					pair = callstats.Pair{Source: service, Destination: folded(f.Upstream)}
				}
				if sums.failed[pair] == nil {
					sums.failed[pair] = map[callstats.Cause]uint64{}
				}
				if f.Cause != callstats.AppRefused || s.Proxy != callstats.BuiltInProxy { // whose callers see that, and retry
					sums.failed[pair][f.Cause] += f.Failed
				}
			}
		}
	}
	return sums
}

// hasLongPolls reports whether a service has responded after more than 10 s in the last minute. A new proxy does not know that yet.
func hasLongPolls(proxies map[proxyKey]*callstats.KnownStatus) bool {
	for _, s := range proxies {
		if s.Inbound.Latency[len(callstats.LatencyBounds)] > 0 {
			return true
		}
	}
	return false
}

// addStatuses completes the traffic of pairs with what only the statuses of proxies have, so that it agrees with the findings.
// The called proxies do not count by caller, so each caller gets its share of what only they can see.
func addStatuses(figures []callstats.Counts, statuses map[configentry.Service]map[proxyKey]*callstats.KnownStatus) {
	sums := sumStatuses(statuses)
	for i := range figures {
		t, to := &figures[i].Traffic, folded(figures[i].Destination)
		caller := sums.failed[callstats.Pair{Source: folded(figures[i].Source), Destination: to}]
		called := sums.failed[callstats.Pair{Destination: to}]
		share := func(n uint64) uint64 {
			all := max(sums.inbound[to], n, 1)
			return ((t.Requests+t.Connections)*n + all - 1) / all
		}
		t.ResolveRejections(called)
		if t.Requests == 0 {
			failed := share(called[callstats.AppRefused] + called[callstats.AppErrors] + called[callstats.Abandoned])
			t.AddCode(callstats.CodeNoResponse, failed-min(failed, t.Errors))
		}
		if t.Waiting = max(caller[callstats.Silent], share(called[callstats.Silent])); !sums.longPoll[to] {
			t.Waiting += max(caller[callstats.Stalled], share(called[callstats.Stalled]))
		}
		if t.Slow = caller[callstats.Slow]; t.Slow < minSlow {
			t.Slow = 0
		}
		if t.Waiting > 0 {
			t.Seconds = 60 // also if no call has ended yet
		}
	}
}
