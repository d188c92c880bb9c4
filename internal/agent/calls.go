package agent

import (
	"context"
	"net/url"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
)

// knownCalls returns the sources of the call counters of all agents.
func (s *server) knownCalls() *trafficapi.Calls {
	return &trafficapi.Calls{
		History: &s.calls, Node: s.cfg.NodeName, Collector: &callstats.Collector{Request: s.changes.RequestCalls}, Others: s.remoteCalls,
		Members: s.gossip.Members, Recorded: &callstats.Series{}, OtherRequests: s.remoteRequests,
	}
}

// remoteCalls requests the call counters known to all other servers and their client agents.
func (s *server) remoteCalls(ctx context.Context, query url.Values) (found []callstats.AgentCounts) {
	var mu sync.Mutex
	s.eachOtherServer(func(address string) {
		answers, err := s.forward.Calls(ctx, address, query)
		if err != nil {
			return // the response lists the missing agents
		}
		mu.Lock()
		defer mu.Unlock()
		found = append(found, answers...)
	})
	return found
}

// remoteRequests implements trafficapi.Calls.OtherRequests.
func (s *server) remoteRequests(ctx context.Context, query url.Values) (found []requeststats.Known, complete bool) {
	var mu sync.Mutex
	complete = true
	s.eachOtherServer(func(address string) {
		reports, err := s.forward.RequestReports(ctx, address, query)
		mu.Lock()
		defer mu.Unlock()
		found = append(found, reports...)
		complete = complete && err == nil
	})
	return found, complete
}

// remoteStatuses implements deploymentapi.API.Others.
func (s *server) remoteStatuses(ctx context.Context, query url.Values) (found []callstats.KnownStatus) {
	var mu sync.Mutex
	s.eachOtherServer(func(address string) {
		statuses, _ := s.forward.InboundStatuses(ctx, address, query) // without them the last ones count for a while
		mu.Lock()
		defer mu.Unlock()
		found = append(found, statuses...)
	})
	return found
}

// recordedTimeout is the timeout for the recorded traffic of one server.
const recordedTimeout = 10 * time.Second

// copyTraffic adds the history of traffic that the other servers have, and reports whether any has responded.
func (s *server) copyTraffic(ctx context.Context) (copied bool) {
	for _, m := range s.servers() {
		if m.ID != s.nodeID && m.Status == autopilot.Alive && s.copyTrafficFrom(ctx, m.Address) == nil {
			copied = true
		}
	}
	return copied
}

func (s *server) copyTrafficFrom(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, recordedTimeout)
	defer cancel()
	day, err := s.forward.RecordedDay(ctx, address)
	if err != nil {
		return err
	}
	s.mesh.calls.Recorded.FillDay(time.Now(), day)

	minutes, err := s.forward.RecordedTraffic(ctx, address)
	if err != nil {
		return err
	}
	s.mesh.calls.Recorded.Fill(time.Now(), minutes)
	return nil
}

// recordTraffic records the traffic of all services.
func (s *server) recordTraffic(ctx context.Context) error {
	if !s.mesh.signs.Off {
		trafficapi.Graph{Intentions: s.mesh.authorizes.Intentions}.RecordTraffic(ctx, s.mesh.calls, s.copyTraffic)
	}
	return nil
}

// observeCalls stores which services call which while this server leads.
func (s *server) observeCalls(ctx context.Context) error {
	if !s.mesh.signs.Off {
		s.mesh.observer.Run(ctx, s.raft.IsLeader)
	}
	return nil
}
