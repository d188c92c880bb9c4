package agent

import (
	"context"
	"sync"

	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// knownCalls returns the sources of the call counters of all agents.
func (s *server) knownCalls() *trafficapi.Calls {
	return &trafficapi.Calls{
		History: &s.calls, Node: s.cfg.NodeName, Collector: &callstats.Collector{Request: s.changes.RequestCalls}, Others: s.remoteCalls,
		Members: s.gossip.Members, Recorded: &callstats.Series{},
	}
}

// remoteCalls requests the call counters known to all other servers and their client agents.
func (s *server) remoteCalls(ctx context.Context) (found []callstats.AgentCounts) {
	var mu sync.Mutex
	var requests sync.WaitGroup
	for _, m := range s.servers() {
		if m.ID == s.nodeID || m.Status != autopilot.Alive {
			continue
		}
		requests.Go(func() {
			answers, err := s.forward.Calls(ctx, m.Address)
			if err != nil {
				return // the response lists the missing agents
			}
			mu.Lock()
			defer mu.Unlock()
			found = append(found, answers...)
		})
	}
	requests.Wait()
	return found
}

// recordTraffic records the traffic of all services while this server leads.
func (s *server) recordTraffic(ctx context.Context) error {
	if !s.mesh.signs.Off {
		trafficapi.Graph{Intentions: s.mesh.authorizes.Intentions}.RecordTraffic(ctx, s.mesh.calls, s.raft.IsLeader)
	}
	return nil
}
