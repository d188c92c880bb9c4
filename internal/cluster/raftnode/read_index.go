package raftnode

import (
	"context"
	"time"
)

// LeaseIndex returns the index to apply before a default read. It relies on the leader's lease: while a majority has
// had contact with this server within half the election timeout, there can be no other leader. After the lease has
// expired it works like ReadIndex. It returns ErrNoLeader on a follower.
func (n *Node) LeaseIndex(ctx context.Context) (uint64, error) {
	c, err := n.readIndex(ctx, n.leaseBegin)
	return c.Index, err
}

// ReadIndex returns the index to apply before a consistent read, after a majority has confirmed this leader. It returns
// ErrNoLeader on a follower.
func (n *Node) ReadIndex(ctx context.Context) (uint64, error) {
	c, err := n.readIndex(ctx, now)
	return c.Index, err
}

// leaseBegin returns the time since which a majority must have confirmed the term for a valid lease.
func (n *Node) leaseBegin(term uint64) time.Time {
	if n.transferred.Load() == term { // the next leader does not wait for the end of the lease
		return time.Now()
	}
	return time.Now().Add(-n.lease)
}

func now(uint64) time.Time { return time.Now() }

// readIndex returns the last acknowledged command, after a majority has confirmed the term since a given time. The
// leader has applied every command acknowledged by itself or an earlier leader.
func (n *Node) readIndex(ctx context.Context, since func(term uint64) time.Time) (Commitment, error) {
	term := n.LeadingTerm()
	if term == 0 {
		return Commitment{}, ErrNoLeader
	}
	index, of := n.progress.last()
	if err := n.confirm(ctx, term, since(term)); err != nil {
		return Commitment{}, err
	}
	return Commitment{Index: index, Term: of, LeaderTerm: term, LeaderID: n.cfg.ID, LeaderAddr: string(n.addr())}, nil
}

// confirm returns once a majority has confirmed term since the given time.
func (n *Node) confirm(ctx context.Context, term uint64, since time.Time) error {
	for n.acks.quorum(term, n.servers(), n.id()).Before(since) {
		// VerifyLeader makes raft send heartbeats now. Its result alone is not sufficient: a response to an earlier
		// heartbeat can satisfy it.
		if err := n.wait(ctx, n.raft.VerifyLeader); err != nil {
			return err
		}
		if n.LeadingTerm() != term {
			return ErrNoLeader
		}
	}
	return nil
}

// LeadingTerm returns the term of this leader after applying all entries committed before it, 0 on a follower.
func (n *Node) LeadingTerm() uint64 {
	term := n.term.Load()
	if term == 0 || !n.isRaftLeader() || n.raft.CurrentTerm() != term {
		return 0
	}
	return term
}
