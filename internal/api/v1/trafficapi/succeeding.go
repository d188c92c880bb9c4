package trafficapi

import (
	"context"

	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Succeeding returns the services that have had a call without a failure in the last minute, by their names in lower case.
// It is for the leader's own use, and checks no permission.
func (a *API) Succeeding(ctx context.Context) map[configentry.Service]bool {
	return succeeding(a.Calls.OfAgents(ctx))
}

func succeeding(responses []callstats.AgentCounts) map[configentry.Service]bool {
	services := map[configentry.Service]bool{}
	add := func(service configentry.Service, t *callstats.Traffic) {
		if judge.Works(t) {
			services[service.Folded()] = true
		}
	}

	for _, pair := range mergeFigures(responses) {
		add(pair.Destination, &pair.Traffic)
	}
	for _, agent := range responses {
		for _, proxy := range agent.Proxies {
			if proxy.LoadBalancer != nil {
				add(proxy.Service, &proxy.LoadBalancer.Traffic)
			}
		}
	}
	return services
}
