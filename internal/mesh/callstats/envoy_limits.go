package callstats

import (
	"cmp"
	"slices"
	"strings"
)

// idleStats matches the idle timeouts of all HTTP listeners, including those of gateways.
const idleStats = `^http\..+\.downstream_rq_idle_timeout$`

// rejected returns the number of attempts above MaxPendingRequests or MaxConcurrentRequests. Earlier releases of Envoy count both as
// the first.
func (c *clusterCount) rejected() uint64 {
	return c.change("rq_pending_overflow", "rq_active_overflow")
}

// countOverflow adds the TCP connections that were closed at MaxConnections. No other counter of the cluster has them.
func (c *clusterCount) countOverflow() {
	if !c.isHTTP {
		c.calls.Connections += c.change("cx_overflow")
		c.calls.AddCode(CodeNoConnection, c.change("cx_overflow"))
	}
}

// limited returns the number of calls that have failed at a circuit breaker. At MaxConnections a request waits, so it fails only if
// it runs out of time, or if the queue has not moved since the previous poll.
func (c *clusterCount) limited() uint64 {
	n := c.change("cx_overflow")
	if c.isHTTP {
		if c.calls.Requests+c.change("rq_total") == 0 && c.earlier["rq_pending_active"] > 0 {
			return n
		}
		n = min(n, c.calls.late()+c.change("rq_timeout")+c.idle)
	}
	return min(n+c.rejected(), c.calls.Errors)
}

// countIdleTimeouts corrects the requests that an idle timeout has ended. For their cluster they look abandoned.
func countIdleTimeouts(all map[string]*clusterCount) {
	for name, listener := range all {
		rest := listener.change("rq_idle_timeout")
		if rest == 0 {
			continue
		}
		for _, c := range idleClusters(all, name, rest) {
			ended := min(rest, less(c.resets(), c.idle)) // including streams, which have succeeded
			n := min(ended, uint64(c.calls.Codes[CodeAbandoned]))
			c.calls.Codes[CodeAbandoned] -= uint32(n)
			c.calls.Codes[http504] += uint32(n)
			c.idle, rest = c.idle+n, rest-ended
		}
	}
}

// idleClusters returns the clusters that may have had the n idle timeouts of a listener, the most likely first: those of its own
// service, then those with the most similar number of resets. Routes can lead to any service.
func idleClusters(all map[string]*clusterCount, listener string, n uint64) []*clusterCount {
	var own, others []*clusterCount
	for name, c := range all {
		switch to, outbound := parseCluster(name); {
		case listener == publicListener && name == localApp, outbound && strings.HasPrefix(listener, listenersOf(to)):
			own = append(own, c)
		case listener != publicListener && outbound:
			others = append(others, c)
		}
	}
	distance := func(c *clusterCount) uint64 { return less(c.resets(), n) + less(n, c.resets()) }
	slices.SortFunc(others, func(a, b *clusterCount) int { return cmp.Compare(distance(a), distance(b)) })
	return append(own, others...)
}
