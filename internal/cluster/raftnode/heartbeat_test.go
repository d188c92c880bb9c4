package raftnode

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A leader that is cut off receives a heartbeat of its successor, and then a write (hashicorp/raft issue 695).
func TestHeartbeat_OldLeaderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{heartbeats: map[string]time.Duration{"a": 20 * testHeartbeat}}
		old := c.startOnNetwork(t, 3)
		old.propose(t, numbered(1))
		term := old.raft.CurrentTerm()
		c.network.set("a", "bc", nothing)
		c.network.set("bc", "a", onlyHeartbeats)
		c.eventually("the next leader's heartbeat", func() bool { return old.raft.CurrentTerm() > term })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := old.Propose(ctx, numbered(2)); err == nil {
			t.Fatal("Propose() on the old leader succeeded")
		}
		c.network.heal()
		c.leader().propose(t, numbered(3))
		c.eventually("the old leader's catch-up", func() bool { return old.has(t, 3) })
		for id, s := range c.servers {
			if s.has(t, 2) {
				t.Errorf("SAFETY: server %s has the rejected write", id)
			}
		}
	})
}

// A follower whose disk hangs still confirms the leader.
func TestHeartbeat_BlockedFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		c.stop("c")
		end := c.hanging.begin("b")
		defer end()
		go func() { _, _ = leader.Propose(t.Context(), numbered(1)) }()
		time.Sleep(5 * testHeartbeat)
		if _, err := leader.ReadIndex(t.Context()); err != nil {
			t.Errorf("ReadIndex() = %v", err)
		}
	})
}

// A new term waits for a heartbeat on the fast path, which would otherwise set the old term again.
func TestTermGate_TermBeginsDuringHeartbeat(t *testing.T) {
	store := gatedStore{raft.NewInmemStore(), &termGate{}}
	if err := store.SetUint64(keyTerm, 7); err != nil {
		t.Fatal(err)
	}
	stored := make(chan error, 1)
	store.gate.during(7, func() bool {
		go func() { stored <- store.SetUint64(keyTerm, 8) }()
		for len(stored) == 0 && store.gate.mu.TryRLock() { // until the goroutine waits for the lock
			store.gate.mu.RUnlock()
			runtime.Gosched()
		}
		if term, _ := store.GetUint64(keyTerm); term != 7 {
			t.Errorf("SAFETY: term %d began during a heartbeat of term 7", term)
		}
		return store.SetUint64(keyTerm, 7) == nil // as raft does for a candidate
	})
	if err := <-stored; err != nil {
		t.Fatal(err)
	}
	for term, want := range map[uint64]bool{7: false, 8: true, 9: false} {
		if got := store.gate.during(term, func() bool { return true }); got != want {
			t.Errorf("during(%d) = %v, want %v", term, got, want)
		}
	}
}
