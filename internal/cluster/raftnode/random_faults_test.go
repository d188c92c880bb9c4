package raftnode

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// Overlapping faults of links and servers, in synctest time and with a snapshot in place of each missed entry. This reaches
// more orders of events than TestServers_RandomFaults in test/faults, which has real processes.
func TestFaults_Links(t *testing.T) {
	tier.In(t, "unit", "ci:long", "release:seeds")
	seeds := tier.Rounds(1, 4)
	if tier.Release.Enabled() {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &faulty{Rand: rand.New(rand.NewPCG(50, uint64(seed))), cluster: &cluster{heartbeats: map[string]time.Duration{}}}
				ids := "abcde"[:3+2*(seed%2)]
				for _, id := range ids {
					f.heartbeats[string(id)] = testHeartbeat * time.Duration(1+f.IntN(6))
				}
				f.startOnNetwork(t, len(ids))
				ctx, stop := context.WithCancel(t.Context())
				var writer sync.WaitGroup
				writer.Go(func() { f.write(ctx) })
				for range 20 {
					f.disturb(t, ids)
					f.sleep(4 * time.Second)
				}
				f.network.heal()
				f.cluster.write(-1, 10*time.Second)
				stop()
				writer.Wait()
				f.checkStates(t)
			})
		})
	}
}

// disturb starts a fault of a random server, or ends all faults.
func (f *faulty) disturb(t *testing.T, ids string) {
	id := string(ids[f.IntN(len(ids))])
	if leader := slices.IndexFunc([]byte(ids), func(id byte) bool { return f.servers[string(id)].IsLeader() }); leader >= 0 && f.IntN(2) == 0 {
		id = string(ids[leader])
	}
	others := strings.Replace(ids, id, "", 1)
	switch f.IntN(11) {
	case 0:
		f.network.set(id, others, nothing)
	case 1:
		f.network.set(others, id, nothing)
	case 2:
		f.network.set(id, others, onlyHeartbeats)
	case 3:
		f.network.set(id, others, nothing)
		f.network.set(others, id, onlyHeartbeats)
	case 4:
		for range 2 {
			_ = f.servers[id].TransferLeadership(t.Context(), others[:1]) // may be refused
		}
	case 5:
		f.mu.Lock()
		f.stop(id)
		f.mu.Unlock()
		f.sleep(2 * time.Second)
		f.mu.Lock()
		f.open(id)
		f.mu.Unlock()
	case 6, 7:
		for _, s := range f.servers {
			_ = s.Snapshot() // fails during a transfer
		}
	default:
		f.network.heal()
	}
}

// checkStates compares the servers' states with each other and with the acknowledged writes.
func (f *faulty) checkStates(t *testing.T) {
	f.cluster.write(-2, 10*time.Second)
	time.Sleep(2 * messageTimeout) // raft's longest wait before it retries a follower
	leader := f.leader()
	if f.stale != "" {
		t.Errorf("SAFETY: %s", f.stale)
	}
	want, err := leader.store.Read().Hash(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for id, s := range f.servers {
		if s.Applied() != leader.Applied() {
			t.Fatalf("server %s is at index %d, the leader at %d:\n%s", id, s.Applied(), leader.Applied(), f.said.take())
		}
		if i := slices.IndexFunc(f.acked, func(i int) bool { return !s.has(t, i) }); i >= 0 {
			t.Errorf("SAFETY: server %s lacks the acknowledged write %d", id, f.acked[i])
		}
		if got, err := s.store.Read().Hash(t.Context()); err != nil || len(got.Diff(want)) > 0 {
			t.Errorf("SAFETY: server %s differs from the leader in %v, %v", id, got.Diff(want), err)
		}
	}
}
