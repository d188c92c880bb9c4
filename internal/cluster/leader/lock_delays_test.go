package leader

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A lock delay ends on time even if the clock of this or the next leader is an hour behind.
func TestLockDelays_EndByElapsedTime(t *testing.T) {
	for _, next := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t)
			s.ACLs, s.LockDelays = false, NewLockDelays()
			s.state.Observe(s.LockDelays.Observe)
			s.run()
			defer s.stop()
			propose := func(cmd fsm.Command) error {
				_, err := s.raft.Propose(t.Context(), cmd)
				return err
			}
			for _, cmd := range []fsm.Command{
				fsm.Register{Node: catalog.Node{Node: "n1", Address: "10.0.0.1", Scope: tenancy.Default}},
				fsm.SessionCreate{Session: kv.Session{ID: "old", Node: "n1", Behavior: kv.Release, LockDelay: 15 * time.Second, Scope: tenancy.Default}},
				fsm.SessionCreate{Session: kv.Session{ID: "new", Node: "n1", Behavior: kv.Release, Scope: tenancy.Default}},
				fsm.KVOp{Verb: kv.Lock, Pair: kv.Pair{Key: "k", Session: "old", Scope: tenancy.Default}},
				fsm.SessionDestroy{ID: "old", Scope: tenancy.Default},
			} {
				if err := propose(cmd); err != nil {
					t.Fatal(err)
				}
			}
			s.raft.ahead = -time.Hour
			if next {
				s.raft.leads <- true
			}
			lock := fsm.KVOp{Verb: kv.Lock, Pair: kv.Pair{Key: "k", Session: "new", Scope: tenancy.Default}}
			time.Sleep(14 * time.Second)
			synctest.Wait()
			if propose(lock) == nil {
				t.Error("the key is locked before the delay is over")
			}
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if err := propose(lock); err != nil {
				t.Errorf("after the delay: %v", err)
			}
		})
	}
}

// A restored lock delay from a clock an hour ahead ends after the maximum delay.
func TestLockDelays_OfASnapshotEnd(t *testing.T) {
	for _, longest := range []time.Duration{0, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t)
			s.ACLs, s.LockDelays = false, NewLockDelays()
			propose := func(cmd fsm.Command) error {
				_, err := s.raft.Propose(t.Context(), cmd)
				return err
			}
			s.raft.ahead = time.Hour
			for _, cmd := range []fsm.Command{
				fsm.Register{Node: catalog.Node{Node: "n1", Address: "10.0.0.1", Scope: tenancy.Default}},
				fsm.SessionCreate{Session: kv.Session{ID: "old", Node: "n1", Behavior: kv.Release, LockDelay: 15 * time.Second, Scope: tenancy.Default}},
				fsm.SessionCreate{Session: kv.Session{ID: "new", Node: "n1", Behavior: kv.Release, LockDelay: longest, Scope: tenancy.Default}},
				fsm.KVOp{Verb: kv.Lock, Pair: kv.Pair{Key: "k", Session: "old", Scope: tenancy.Default}},
				fsm.SessionDestroy{ID: "old", Scope: tenancy.Default},
			} {
				if err := propose(cmd); err != nil {
					t.Fatal(err)
				}
			}
			s.raft.ahead = 0
			s.state.Observe(s.LockDelays.Observe) // only new changes, as after a restart from a snapshot
			s.run()
			defer s.stop()
			lock := fsm.KVOp{Verb: kv.Lock, Pair: kv.Pair{Key: "k", Session: "new", Scope: tenancy.Default}}
			time.Sleep(max(time.Minute, longest) - time.Second)
			synctest.Wait()
			if propose(lock) == nil {
				t.Error("the key is locked before the delay is over")
			}
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if err := propose(lock); err != nil {
				t.Errorf("after the delay: %v", err)
			}
		})
	}
}
