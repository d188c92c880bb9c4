package trafficapi

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// serverCounts has, for each server with recent calls, the time since which it counts one of their pairs. A server keeps a pair for an
// hour, so a later response without that time shows that it has restarted. Every release sends it.
type serverCounts map[string]time.Time

func countsOfServers(members []gossip.Member, responses []callstats.AgentCounts) serverCounts {
	servers := map[string]bool{}
	for _, m := range members {
		servers[m.Name] = m.Server
	}
	counts := serverCounts{}
	for _, r := range responses {
		recent := slices.IndexFunc(r.Figures, func(c callstats.Counts) bool { return c.Traffic.Requests+c.Traffic.Connections > 0 })
		if servers[r.Node] && recent >= 0 {
			counts[r.Node] = r.Figures[recent].Total.Since
		}
	}
	return counts
}

// areLost reports whether later responses lack the counts of a server.
func (counts serverCounts) areLost(responses []callstats.AgentCounts) bool {
	for node, since := range counts {
		goesOn := func(c callstats.Counts) bool { return c.Total.Since.Equal(since) }
		hasCounts := func(r callstats.AgentCounts) bool { return r.Node == node && slices.ContainsFunc(r.Figures, goesOn) }
		if !slices.ContainsFunc(responses, hasCounts) {
			return true
		}
	}
	return false
}
