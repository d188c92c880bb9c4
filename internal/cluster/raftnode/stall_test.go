package raftnode

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/errs"
)

// write proposes a policy on each leader until one succeeds, and fails the test after limit in synctest time.
func (c *cluster) write(i int, limit time.Duration) {
	c.t.Helper()
	for deadline := time.Now().Add(limit); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		for _, s := range c.servers {
			if !s.IsLeader() {
				continue
			}
			ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
			_, err := s.Propose(ctx, numbered(i))
			cancel()
			if err == nil {
				return
			}
		}
	}
	c.t.Fatalf("no write succeeded within %v:\n%s", limit, c.said.take())
}

// reelect makes server a lose its majority, and then leads to its election.
func (c *cluster) reelect() {
	c.t.Helper()
	c.network.partition("a", "bc")
	time.Sleep(time.Second)
	c.network.heal()
	c.eventually("the election of a", c.servers["a"].isRaftLeader)
}

// slowFollowers are timeouts with which a wins each election.
var slowFollowers = map[string]time.Duration{"b": 10 * testHeartbeat, "c": 10 * testHeartbeat}

// Two transfers to a stopped server, and a moment without a majority (hashicorp/raft issue 696).
func TestTransferLeadership_StoppedTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{heartbeats: slowFollowers}
		leader := c.startOnNetwork(t, 3)
		c.stop("c")
		leader.propose(t, numbered(1))
		time.Sleep(21 * time.Second) // raft now waits 10 s between its attempts
		for range 2 {
			err := leader.TransferLeadership(t.Context(), "c")
			if errs.KindOf(err) != errs.Unavailable || !strings.Contains(err.Error(), "server c does not respond") {
				t.Errorf("TransferLeadership() = %v, want a refusal", err)
			}
		}
		c.reelect()
		c.write(2, time.Second)
	})
}

// Without an ID the target is a server that responds, also if all have the same entries.
func TestTransferLeadership_AnyTarget(t *testing.T) {
	for stopped, want := range map[string]string{"b": "c", "c": "b"} {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{}
			leader := c.startOnNetwork(t, 3)
			time.Sleep(time.Second)
			c.stop(stopped)
			if err := leader.TransferLeadership(t.Context(), ""); err != nil || c.leader().cfg.ID != want {
				t.Errorf("TransferLeadership() without %s = %v, want leader %s", stopped, err, want)
			}
		})
	}
}

// raft rejects writes until the target has responded to the request to take over.
func TestTransferLeadership_TargetHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		const timeoutNow = 3 // the first byte of this request
		c.network.set("a", "c", func(data []byte, _ bool) bool { return data[0] != timeoutNow })
		if err := leader.TransferLeadership(t.Context(), "c"); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("TransferLeadership() = %v", err)
		}
		c.write(1, time.Second)
	})
}

// The followers confirm a leader that cannot replicate, and it would win each election with its short timeouts.
func TestStall_OnlyHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{heartbeats: map[string]time.Duration{"b": 3 * testHeartbeat, "c": 3 * testHeartbeat}}
		c.startOnNetwork(t, 3)
		c.network.set("a", "bc", func(data []byte, response bool) bool { return data[0] != 0 || onlyHeartbeats(data, response) }) // and votes
		c.write(1, 10*time.Second)
		if log := c.said.take(); !strings.Contains(log, "cannot commit") {
			t.Errorf("the log has no reason:\n%s", log)
		}
	})
}

// A write that was rejected during a transfer is no reason to exit when the next one stalls.
func TestStall_AfterFailedTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		c.network.set("a", "bc", onlyHeartbeats)
		transfer := leader.raft.LeadershipTransferToServer("b", "addr-b")
		synctest.Wait()
		if _, err := leader.Propose(t.Context(), numbered(1)); !errors.Is(err, ErrNoLeader) || transfer.Error() == nil {
			t.Fatalf("Propose() during a failing transfer = %v", err)
		}
		c.write(2, 10*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := leader.Watch(ctx); err != nil {
			t.Errorf("Watch() = %v", err)
		}
	})
}

// Neither an idle cluster nor one with a slow disk has a stalled leader.
func TestStall_NoFalseAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		term, index := leader.raft.CurrentTerm(), leader.raft.LastIndex()
		time.Sleep(15 * time.Second)
		if last := leader.raft.LastIndex(); last != index {
			t.Errorf("an idle cluster went from index %d to %d", index, last)
		}
		for i := range 5 {
			time.AfterFunc(3*time.Second, c.hanging.begin("b", "c"))
			leader.propose(t, numbered(i))
		}
		if got := leader.LeadingTerm(); got != term {
			t.Errorf("LeadingTerm() = %d, want %d", got, term)
		}
	})
}

// leavingGoroutines is synctest.Test for a test that blocks goroutines of raft for ever.
func leavingGoroutines(t *testing.T, test func(t *testing.T)) {
	defer func() {
		if r := recover(); r != nil && !strings.Contains(fmt.Sprint(r), "blocked goroutines remain") {
			panic(r)
		}
	}()
	synctest.Test(t, test)
}

// The transfers of TestTransferLeadership_StoppedTarget reach raft, which then rejects all writes of this process.
func TestStall_TransferNeverEnds(t *testing.T) {
	leavingGoroutines(t, func(t *testing.T) {
		c := &cluster{heartbeats: slowFollowers}
		leader := c.startOnNetwork(t, 3)
		c.stop("c")
		leader.propose(t, numbered(1))
		time.Sleep(21 * time.Second)
		for range 2 {
			_ = leader.raft.LeadershipTransferToServer("c", "addr-c").Error() // times out
			time.Sleep(commitTimeout)
		}
		c.reelect()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := leader.Watch(ctx); !errors.Is(err, errTransferStuck) {
			t.Fatalf("Watch() = %v, want %v", err, errTransferStuck)
		}
		c.stop("a")
		c.open("a")
		c.write(2, 10*time.Second)
	})
}

// raft's main loop blocks, here in an observer. Its heartbeats would continue.
func TestStall_MainLoopBlocked(t *testing.T) {
	leavingGoroutines(t, func(t *testing.T) {
		c := &cluster{}
		leader := c.startOnNetwork(t, 3)
		leader.raft.RegisterObserver(raft.NewObserver(make(chan raft.Observation), true, func(o *raft.Observation) bool {
			_, added := o.Data.(raft.PeerObservation)
			return added
		}))
		leader.raft.AddNonvoter("d", "addr-d", 0, 0)
		time.Sleep(time.Second)
		c.write(1, 10*time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 2*exitTimeout)
		defer cancel()
		c.stop("b") // an idle cluster takes CPU time
		c.stop("c")
		if err := leader.Watch(ctx); !errors.Is(err, errRaftStuck) {
			t.Fatalf("Watch() = %v, want %v", err, errRaftStuck)
		}
		c.stop("a")
	})
}
