package raftnode

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// faulty is a cluster with continuous writes, for one fault at a time.
type faulty struct {
	*cluster
	*rand.Rand
	mu    sync.RWMutex // guards cluster.servers
	full  atomic.Bool
	acked []int // used only by write
	stale string
}

// TestFaults_AcknowledgedWrites stops, damages, disconnects and delays servers during writes. Each acknowledged write
// must be visible to the next read, and finally present on every server. The tier release runs many rounds.
func TestFaults_AcknowledgedWrites(t *testing.T) {
	tier.In(t, "ci:long", "release:seeds")
	t.Parallel()
	runs := uint64(1)
	if tier.Release.Enabled() {
		runs = 50
	}
	for seed := range runs {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &faulty{Rand: rand.New(rand.NewPCG(15, seed))}
				f.cluster = (&cluster{segmentSize: smallSegment, free: func(string) (uint64, error) {
					if f.full.Load() {
						return 0, nil
					}
					return reservedBytes, nil
				}}).start(t, 3, true)
				f.begin()
				ctx, stop := context.WithCancel(t.Context())
				var writer sync.WaitGroup
				writer.Go(func() { f.write(ctx) })
				for range 15 {
					f.sleep(3 * time.Second)
					f.inject(t, string(rune('a'+f.IntN(3))))
				}
				stop()
				writer.Wait()
				if f.stale != "" || len(f.acked) < 50 {
					t.Fatalf("%d writes; %s", len(f.acked), f.stale)
				}
				for id, s := range f.servers {
					f.eventually(id+" has everything", func() bool {
						return !slices.ContainsFunc(f.acked, func(i int) bool { return !s.has(t, i) })
					})
				}
			})
		})
	}
}

// sleep passes up to most in synctest time.
func (f *faulty) sleep(most time.Duration) { time.Sleep(time.Duration(f.Int64N(int64(most)))) }

// write writes until ctx ends, and before each write reads the previous one.
func (f *faulty) write(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(100 * time.Millisecond)
		f.mu.RLock()
		var leader *server
		for _, s := range f.servers {
			if s.IsLeader() {
				leader = s
			}
		}
		f.mu.RUnlock()
		if leader == nil {
			continue
		}
		trying, end := context.WithTimeout(context.Background(), 3*time.Second)
		index, err := leader.LeaseIndex(trying)
		if err == nil && len(f.acked) > 0 && leader.WaitApplied(trying, index) == nil {
			before := longPolicy(f.acked[len(f.acked)-1]).Policy
			if p, err := leader.store.Read().PolicyByName(nil, before.Scope, before.Name); err != nil || p == nil {
				f.stale = fmt.Sprintf("a read at index %d lacks %s: %v", index, before.Name, err)
			}
		}
		if _, err := leader.Propose(trying, longPolicy(i)); err == nil {
			f.acked = append(f.acked, i)
		}
		end()
	}
}

// inject causes a fault on a server and ends it.
func (f *faulty) inject(t *testing.T, id string) {
	switch f.IntN(7) {
	case 0, 1, 2:
		owing := slices.ContainsFunc(f.others(f.servers[id]), func(s *server) bool { return s.recovering() })
		f.mu.Lock()
		f.stop(id)
		f.mu.Unlock()
		dir := filepath.Join(f.dirs[id], "raft")
		if files, err := glob(dir, "wal/*.wal"); err == nil && len(files) > 3 && !owing {
			damages[f.IntN(len(damages)-2)].do(t, dir) // the last two need a snapshot
		}
		f.sleep(3 * time.Second)
		f.mu.Lock()
		f.open(id)
		f.mu.Unlock()
	case 3:
		f.isolate(id)
		f.sleep(4 * time.Second)
		f.join(id)
	case 4:
		end := f.hanging.begin(id)
		f.sleep(3 * diskTimeout)
		end()
	case 5:
		f.full.Store(true)
		f.sleep(3 * time.Second)
		f.full.Store(false)
	case 6:
		if err := f.servers[id].Snapshot(); err != nil {
			t.Error(err)
		}
	}
}
