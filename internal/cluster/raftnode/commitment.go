package raftnode

import (
	"context"

	"github.com/hashicorp/raft"
)

// Commitment identifies the last committed command of a leader. Servers exchange it as JSON.
type Commitment struct {
	Index, Term uint64 // of the entry
	LeaderTerm  uint64
	LeaderID    string
	LeaderAddr  string // address for other servers
}

// Commitment returns the last acknowledged command, which a follower has to apply before a read. It relies on the lease
// (see LeaseIndex), or with verify on the confirmation of a majority. It returns ErrNoLeader on a follower.
func (n *Node) Commitment(ctx context.Context, verify bool) (Commitment, error) {
	since := n.leaseBegin
	if verify {
		since = now
	}
	return n.readIndex(ctx, since)
}

// AdvanceCommit advances the commit index to the leader's, without waiting for the next message of the leader. It does not wait
// for the entries to be applied.
func (n *Node) AdvanceCommit(ctx context.Context, c Commitment) {
	if c.Index <= n.progress.load() || c.Term == 0 {
		return
	}
	// The injected request equals a heartbeat of the leader at this moment: raft compares the entry with the local log,
	// and rejects the request if there is a newer term.
	req := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte(c.LeaderID),
			Addr:            n.transport.EncodePeer(raft.ServerID(c.LeaderID), raft.ServerAddress(c.LeaderAddr)),
		},
		Term:              c.LeaderTerm,
		PrevLogEntry:      c.Index,
		PrevLogTerm:       c.Term,
		LeaderCommitIndex: c.Index,
	}
	if n.raft.LastIndex() < c.Index { // the entry has not arrived yet
		n.transport.pendingCommit.Store(req)
		if n.raft.LastIndex() < c.Index || !n.transport.pendingCommit.CompareAndSwap(req, nil) {
			return
		}
	}
	n.transport.inject(withoutResponse(req), ctx.Done())
}

// withoutResponse returns a request to raft with an ignored response.
func withoutResponse(command any) raft.RPC {
	return raft.RPC{Command: command, RespChan: make(chan raft.RPCResponse, 1)}
}
