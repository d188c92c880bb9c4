package callstats

import "strings"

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
		n = min(n, c.calls.Abandoned()+c.change("rq_timeout")+c.idle)
	}
	return min(n+c.rejected(), c.calls.Errors)
}

// countIdleTimeouts corrects the requests that an idle timeout has ended. For their cluster they look abandoned.
func countIdleTimeouts(all map[string]*clusterCount) {
	var routed uint64 // at gateways, or after a route to another service
	for name, listener := range all {
		rest := listener.change("rq_idle_timeout")
		if rest == 0 {
			continue
		}
		for _, c := range ownClusters(all, name) {
			ended := min(rest, c.unexplainedResets())
			c.addIdleResets(ended)
			rest -= ended
		}
		if name != publicListener {
			routed += rest
		}
	}
	if routed > 0 {
		countRoutedIdleTimeouts(all, routed)
	}
}

// ownClusters returns the clusters of the service for which a listener accepts requests. That of a gateway has none.
func ownClusters(all map[string]*clusterCount, listener string) (own []*clusterCount) {
	for name, c := range all {
		to, outbound := parseCluster(name)
		if listener == publicListener && name == localApp || outbound && strings.HasPrefix(listener, listenersOf(to)) {
			own = append(own, c)
		}
	}
	return own
}

// countRoutedIdleTimeouts divides idle timeouts that may belong to any upstream. A cluster certainly has those for which all others have
// too few resets. It is only suspected of the rest.
func countRoutedIdleTimeouts(all map[string]*clusterCount, timeouts uint64) {
	var candidates []*clusterCount
	var total uint64
	for name, c := range all {
		if _, outbound := parseCluster(name); outbound && c.isHTTP {
			candidates = append(candidates, c)
			total += c.unexplainedResets()
		}
	}
	for _, c := range candidates {
		resets := c.unexplainedResets()
		possible := min(resets, timeouts)
		certain := min(resets, less(timeouts, total-resets))
		c.addIdleResets(certain)
		c.suspectedIdle = min(possible-certain, uint64(c.calls.Codes[CodeAbandoned]))
	}
}

func (c *clusterCount) unexplainedResets() uint64 { return less(c.resets(), c.idleResets) }

// addIdleResets records that an idle timeout is the cause of some resets.
func (c *clusterCount) addIdleResets(resets uint64) {
	n := min(resets, uint64(c.calls.Codes[CodeAbandoned]))
	c.calls.Codes[CodeAbandoned] -= uint32(n)
	c.calls.Codes[http504] += uint32(n)
	c.idle += n
	c.idleResets += resets
}
