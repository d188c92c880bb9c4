package agent

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/agent/routes"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/lasting"
)

// attention returns the API for problems that need attention, with the sources outside of the state.
func (s *server) attention(backend *operation.Backend, all *loginapi.Logins) attentionapi.API {
	return attentionapi.API{
		Backend: backend, DeniedLogins: routes.DeniedLogins(all), AutopilotState: s.autopilot.State, CanRead: configapi.Reads, Certificates: s.expiring, AcceptsPlaintext: s.acceptsPlaintext, Versions: s.releases,
		StateReport: s.states.Last, PeeringStatus: s.peerings.Status, PeeringOff: s.peerings == nil, ProbeServers: s.probeServers,
		Members: s.servers, OtherStreamEnds: s.otherStreamEnds,
		MeshCA:  s.rotations.Last,
		Imports: &attentionapi.ImportReports{Term: func() uint64 { return s.raft.LogStats().LastTerm }},
		History: &attentionapi.History{},

		CertificateFaults: s.certificateFaults,

		Survivors: &attentionapi.Survivors{Term: s.raft.LeadingTerm, Addresses: s.otherServerAddresses, Fetch: s.forward.ProblemHistory},
	}
}

// newProblemWatcher returns the task that keeps the history of problems.
func (s *server) newProblemWatcher(api *attentionapi.API) *attentionapi.Watcher {
	w := &attentionapi.Watcher{API: api, Leads: s.raft.IsLeader, Log: s.log, FromLeader: func(ctx context.Context, response any) error {
		leader, _ := s.raft.Leader()
		if leader == "" {
			return raftnode.ErrNoLeader
		}
		return s.forward.ProblemHistory(ctx, leader, response)
	}}
	if s.cfg.DataDir != "" {
		w.File = filepath.Join(s.cfg.DataDir, lasting.HistoryFile)
	}
	return w
}

// otherServerAddresses returns the server ports of the others. A server that has just started may lead before gossip has found them.
func (s *server) otherServerAddresses() []string {
	addresses := map[string]string{}
	peers, _ := s.raft.Configuration()
	for _, p := range peers {
		addresses[p.ID] = p.Address
	}
	for _, m := range s.servers() {
		if m.Status == autopilot.Alive {
			addresses[m.ID] = m.Address
		}
	}
	delete(addresses, s.nodeID)
	return slices.Collect(maps.Values(addresses))
}

// otherStreamEnds implements attentionapi.API.OtherStreamEnds.
func (s *server) otherStreamEnds(ctx context.Context) (all []proxycfg.StreamEnd) {
	var mu sync.Mutex
	s.eachOtherServer(func(address string) {
		ends, _ := s.forward.StreamEnds(ctx, address) // without them its proxies count as disconnected
		mu.Lock()
		defer mu.Unlock()
		all = append(all, ends...)
	})
	return all
}

// probeServers returns the Raft peers, and whether each responds before ctx ends.
func (s *server) probeServers(ctx context.Context) []clusterdiag.ServerState {
	peers, _ := s.raft.Configuration()
	_, leader := s.raft.Leader()
	members := s.servers()
	stats := s.statsCollector.Collect(ctx, members)
	all := make([]clusterdiag.ServerState, len(peers))
	for i, p := range peers {
		log, responds := stats[p.ID]
		all[i] = clusterdiag.ServerState{
			Address: p.Address, Voter: p.Voter, Leader: responds && p.ID == leader, Responds: responds, Trouble: log.Trouble,
			DiskFull: log.DiskFull,
		}
		for _, m := range members {
			if m.ID == p.ID {
				all[i].Name = m.Name
			}
		}
	}
	return all
}

// expiring returns the expiration of this server's certificates.
func (s *server) expiring() []clusterdiag.Certificate {
	var found []clusterdiag.Certificate
	for _, c := range s.ownCertificates() {
		found = append(found, clusterdiag.Certificate{What: c.Name, Ends: c.NotAfter})
	}
	return found
}

// releases returns the names of the living agents by their version of Lictor, whatever the commit.
func (s *server) releases() map[string][]string {
	found := map[string][]string{}
	for _, m := range s.gossip.Members() {
		if release, _, _ := strings.Cut(m.LictorVersion(), "+"); m.Status == gossip.Alive {
			found[release] = append(found[release], m.Name)
		}
	}
	return found
}
