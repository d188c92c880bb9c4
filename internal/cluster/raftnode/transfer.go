package raftnode

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/errs"
)

// minTargetTimeout is the shortest time that the target of a leadership transfer has to respond.
const minTargetTimeout = time.Second

var errNoPeer = errs.New(errs.Invalid,
	"cannot find peer to transfer leadership to: choose a voter from \"consul operator raft list-peers\"")

// TransferLeadership makes another voter the leader: the server with the given ID, or for "" the first one that confirms
// all committed entries. It returns errs.Invalid without a suitable server, ErrNoLeader on a follower, and
// errs.Unavailable if the server does not respond or take over in time; this server then remains the leader.
func (n *Node) TransferLeadership(ctx context.Context, id string) error {
	term := n.LeadingTerm()
	if term == 0 {
		return ErrNoLeader
	}
	candidates := slices.DeleteFunc(slices.Clone(n.servers()), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || s.ID == n.id() || id != "" && string(s.ID) != id
	})
	if len(candidates) == 0 {
		return errNoPeer
	}
	if n.disk.isBlocked() { // raft would start the transfer too late, after the lease was given up for nothing: see stepDownOnDiskTimeout
		return errs.Errorf(errs.Unavailable, "cannot transfer leadership: %w", errDiskTimeout)
	}
	// A transfer to a server that takes no entries can leave raft rejecting all writes until a restart (decision 37).
	waiting, cancel := context.WithTimeout(ctx, max(n.cfg.heartbeat(), minTargetTimeout))
	defer cancel()
	target, ok := n.transport.appends.await(waiting, candidates, n.raft.CommitIndex())
	switch {
	case n.LeadingTerm() != term:
		return ErrNoLeader
	case !ok && id == "":
		return errs.New(errs.Unavailable, "cannot transfer leadership: no other voter is both reachable and up to date")
	case !ok:
		return errs.Errorf(errs.Unavailable, "cannot transfer leadership: server %s does not respond or is behind the leader's Raft log", id)
	}
	n.transferred.Store(term)
	n.transferring.Add(1)
	defer n.transferring.Add(-1)
	return n.changeServers(ctx, func() raft.Future { return n.raft.LeadershipTransferToServer(target.ID, target.Address) })
}

var errTargetTimeout = errors.New("the server does not respond")

// TimeoutNow implements raft.Transport, with a shorter timeout than other requests: raft rejects writes until it returns.
func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse) error {
	done := make(chan error, 1)
	go func() { done <- t.Transport.TimeoutNow(id, to, req, &raft.TimeoutNowResponse{}) }() // raft ignores the response
	select {
	case err := <-done:
		return err
	case <-time.After(t.electionTimeout):
		return errTargetTimeout
	}
}

// appends observes the followers' successful responses to requests that replicate the log. Heartbeats do not count: they
// continue when replication is stuck.
type appends struct {
	batches atomic.Uint64 // responses to requests with entries
	awaited atomic.Int32  // calls of await in progress

	mu      sync.Mutex
	waiters map[*appendWaiter]bool
}

type appendWaiter struct {
	servers []raft.Server
	index   uint64
	first   chan raft.Server
}

// record is called after a follower has accepted req.
func (a *appends) record(id raft.ServerID, req *raft.AppendEntriesRequest) {
	if len(req.Entries) > 0 {
		a.batches.Add(1)
	}
	if a.awaited.Load() == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for w := range a.waiters {
		i := slices.IndexFunc(w.servers, func(s raft.Server) bool { return s.ID == id })
		if i >= 0 && req.PrevLogEntry+uint64(len(req.Entries)) >= w.index {
			w.first <- w.servers[i]
			delete(a.waiters, w)
		}
	}
}

// await returns the first of servers that confirms index from now on. ok is false if ctx ends first.
func (a *appends) await(ctx context.Context, servers []raft.Server, index uint64) (first raft.Server, ok bool) {
	w := &appendWaiter{servers: servers, index: index, first: make(chan raft.Server, 1)}
	a.awaited.Add(1)
	defer a.awaited.Add(-1)
	a.mu.Lock()
	if a.waiters == nil {
		a.waiters = map[*appendWaiter]bool{}
	}
	a.waiters[w] = true
	a.mu.Unlock()
	select {
	case first = <-w.first:
		return first, true
	case <-ctx.Done():
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.waiters, w)
		return first, false
	}
}
