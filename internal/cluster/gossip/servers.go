package gossip

import (
	"sync"

	"github.com/hashicorp/serf/serf"

	"github.com/lictor/lictor/internal/lib/notify"
)

// servers caches the alive servers. They are needed for each forwarded request, and a search through thousands of
// members would be slow.
type servers struct {
	mu     sync.Mutex
	valid  bool
	alive  []Member
	change notify.Signal
}

// changed clears the cache if members includes a server.
func (s *servers) changed(members []serf.Member) {
	for _, m := range members {
		if m.Tags["role"] == roleServer {
			s.mu.Lock()
			s.valid = false
			s.change.Notify()
			s.mu.Unlock()
			return
		}
	}
}

// next returns a channel closed on the next change of the result of Servers.
func (s *servers) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.change.Next()
}

// Servers returns the alive servers, sorted by name. The result is read-only. Changes are visible after Run has
// processed them.
func (g *Gossip) Servers() []Member {
	g.servers.mu.Lock()
	defer g.servers.mu.Unlock()
	if !g.servers.valid {
		g.servers.alive = nil
		for _, m := range g.Members() {
			if m.Server && m.Status == Alive {
				g.servers.alive = append(g.servers.alive, m)
			}
		}
		g.servers.valid = true
	}
	return g.servers.alive
}

// ServersChanged returns a channel closed on the next change of the result of Servers.
func (g *Gossip) ServersChanged() <-chan struct{} { return g.servers.next() }

// Size returns the number of alive members in all partitions.
func (g *Gossip) Size() int { return g.serf.Memberlist().NumMembers() }
