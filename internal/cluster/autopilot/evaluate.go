package autopilot

import (
	"cmp"
	"slices"
	"time"
)

// View is the information available to the leader.
type View struct {
	Now     time.Time
	Leader  string           // its ID
	Peers   []Peer           // servers in the raft configuration
	Members []Member         // servers known to gossip
	Stats   map[string]Stats // responses by ID
}

// Evaluate evaluates the health of all servers. before is the previous result of this term, or empty.
func (c Config) Evaluate(v View, previous State) State {
	s := State{At: v.Now, Leader: v.Leader}
	for _, m := range v.unique() {
		peer, replicates := find(v.Peers, m.ID)
		if replicates || m.Status == Alive {
			s.Servers = append(s.Servers, Server{Member: m, Peer: replicates, Voter: peer.Voter})
		}
	}
	for _, p := range v.Peers {
		if s.Server(p.ID) == nil {
			s.Servers = append(s.Servers, Server{Member: Member{ID: p.ID, Address: p.Address}, Peer: true, Voter: p.Voter})
		}
	}
	slices.SortFunc(s.Servers, func(a, b Server) int { return cmp.Compare(a.ID, b.ID) })
	leader := v.Stats[v.Leader]
	for i := range s.Servers {
		server := &s.Servers[i]
		server.Leader = server.ID == v.Leader
		server.Log, server.Answered = v.Stats[server.ID]
		server.Healthy = c.healthy(server, leader)
		server.setTimes(v.Now, previous.Server(server.ID))
	}
	return s
}

// unique returns one member for each ID. A renamed server has a dead member with the old name, so a living one is
// preferred. Since members can claim any ID, a member with the address in the raft configuration is preferred too.
func (v *View) unique() []Member {
	rank := func(m Member) int {
		if p, _ := find(v.Peers, m.ID); p.Address == m.Address {
			return 2 * m.Status.rank()
		}
		return 2*m.Status.rank() + 1
	}
	sorted := slices.Clone(v.Members)
	slices.SortStableFunc(sorted, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(rank(a), rank(b)))
	})
	return slices.CompactFunc(sorted, func(a, b Member) bool { return a.ID == b.ID })
}

func find(peers []Peer, id string) (Peer, bool) {
	i := slices.IndexFunc(peers, func(p Peer) bool { return p.ID == id })
	if i < 0 {
		return Peer{}, false
	}
	return peers[i], true
}

// healthy reports whether s is alive, reports no problem, and has recent contact with the leader and a recent log.
func (c Config) healthy(s *Server, leader Stats) bool {
	if s.Status != Alive || !s.Answered || s.Log.Trouble != "" {
		return false
	}
	if s.Leader {
		return true
	}
	return s.Log.LastContact != Never && s.Log.LastContact <= c.LastContactThreshold &&
		s.Log.LastTerm == leader.LastTerm && s.Log.LastIndex+c.MaxTrailingLogs >= leader.LastIndex
}

// setTimes sets the times of the last changes. old is the previous state of the server, or nil.
func (s *Server) setTimes(now time.Time, old *Server) {
	s.StableSince = now
	if old != nil && old.Healthy == s.Healthy {
		s.StableSince = old.StableSince
	}
	if s.Status == Alive || s.Status == Leaving {
		return
	}
	s.lostSince = now
	if old != nil && !old.lostSince.IsZero() {
		s.lostSince = old.lostSince
	}
}
