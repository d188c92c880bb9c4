package raftnode

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

// During a leadership transfer no leader is known, so requests wait for the next leader instead of failing.
func TestTransferLeadership_Writes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, false)
		leader := c.begin()
		leader.transferring.Add(1)
		if addr, self := leader.Route(); addr != "" || self {
			t.Errorf("while it hands on: %q, %v", addr, self)
		}
		leader.transferring.Add(-1)
		if _, self := leader.Route(); !self {
			t.Error("nobody took over, and it does not lead")
		}
		if err := leader.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		next := c.leader()
		if addr, self := next.Route(); next == leader || addr != "" || !self {
			t.Errorf("the next leader: %q, %v", addr, self)
		}
		if n := leader.transferring.Load(); n != 0 {
			t.Errorf("%d still hand on", n)
		}
	})
}

// raft repeats requests without a pause until the next leader has all entries. The pipeline has to block meanwhile: the
// leader would otherwise need a whole processor core, and this test would never end, because synctest time stands still.
func TestTransferLeadership_SlowFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, true)
		leader := c.begin()
		next := c.others(leader)[0]
		leader.propose(t, numbered(1))
		time.Sleep(time.Second) // the followers have pipelines
		end := c.hanging.begin(next.cfg.ID)
		defer end()
		leader.propose(t, numbered(2))
		if err := leader.TransferLeadership(t.Context(), next.cfg.ID); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("got %v", err)
		}
		if leader.raft.LeadershipTransferToServer(next.id(), next.addr()).Error() == nil { // as if the disk had hung a moment later
			t.Error("a server without all entries took over")
		}
		end()
		c.eventually("the follower has all entries", func() bool { return next.has(t, 2) })
	})
}
