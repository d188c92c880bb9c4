package calldiag

import (
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/finding"
)

// minUnrouted is the number of requests without a route from which a gateway has a finding.
const minUnrouted = 10

// unroutedRequests finds a gateway that has no route for most of its requests. A public one always has some, from scanners.
func unroutedRequests(c *calls) []*problem {
	var unrouted, routed uint64
	for _, p := range c.service.Gateways {
		for _, f := range p.Status.Failures {
			if f.Cause == callstats.NoRoute {
				unrouted += f.Failed
			}
		}
	}
	if unrouted < minUnrouted {
		return nil
	}
	for i := range c.Pairs {
		if p := &c.Pairs[i]; p.Source.Folded() == c.to {
			routed += p.Traffic.Requests
		}
	}
	if unrouted <= routed {
		return nil
	}
	return []*problem{c.problem(finding.GatewayWithoutRoute, finding.Values{"unrouted": unrouted, "all": unrouted + routed})}
}
