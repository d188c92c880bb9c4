package raftnode

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// termGate keeps raft's term unchanged while a heartbeat takes the fast path. That path runs beside raft's main loop, and
// is safe only as long as it changes neither the term nor the state of a leader (decision 37).
type termGate struct {
	mu   sync.RWMutex
	term atomic.Uint64 // highest term that raft has started to store; raised while holding mu
}

// during calls do if term is the current one, and reports whether it did. No later term begins before do returns.
func (g *termGate) during(term uint64, do func() bool) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return term == g.term.Load() && do()
}

// gatedStore passes each new term through a termGate. raft stores a term before it uses it.
type gatedStore struct {
	raft.StableStore
	gate *termGate
}

// SetUint64 implements raft.StableStore. The fast path itself may store the current term again, which takes no lock.
func (s gatedStore) SetUint64(key []byte, value uint64) error {
	if bytes.Equal(key, keyTerm) && value > s.gate.term.Load() {
		s.gate.mu.Lock()
		s.gate.term.Store(value)
		s.gate.mu.Unlock()
	}
	return s.StableStore.SetUint64(key, value)
}

// SetHeartbeatHandler implements raft.Transport. A follower handles the heartbeats of its current term at once, so that a
// slow disk causes no election. All others wait for raft's main loop.
func (t *transport) SetHeartbeatHandler(fastPath func(raft.RPC)) {
	t.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		req := rpc.Command.(*raft.AppendEntriesRequest)
		t.recordLeader(req)
		handled := t.gate.during(req.Term, func() bool {
			follows := t.inState(raft.Follower, req.Term)
			if follows {
				fastPath(rpc)
			}
			return follows
		})
		if !handled {
			t.inject(rpc, t.stop)
		}
	})
}

// inState reports whether raft has a state in term.
func (n *Node) inState(state raft.RaftState, term uint64) bool {
	return n.started.Load() && n.raft.CurrentTerm() == term && n.raft.State() == state
}

// leader is a server claiming leadership of a term.
type leader struct {
	term uint64
	id   raft.ServerID
	addr raft.ServerAddress
}

// recordLeader records the sender of a heartbeat as the leader of its term.
func (t *transport) recordLeader(req *raft.AppendEntriesRequest) {
	if last := t.knownLeader.Load(); last == nil || req.Term > last.term {
		t.knownLeader.Store(&leader{req.Term, raft.ServerID(req.ID), t.DecodePeer(req.Addr)})
	}
}

// isRaftLeader reports whether raft leads, and no successor is known. While the disk hangs raft does not notice one.
func (n *Node) isRaftLeader() bool {
	next := n.transport.knownLeader.Load()
	return n.raft.State() == raft.Leader && (next == nil || next.term <= n.raft.CurrentTerm())
}
