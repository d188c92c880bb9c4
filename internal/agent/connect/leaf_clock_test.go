package connect

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/lib/errs"
)

// Leafs are available and renewed after any change of the agent's clock, for waiting and for new callers.
func TestLeafs_ClockChanged(t *testing.T) {
	for _, tc := range []struct {
		name    string
		ahead   time.Duration // when the leaf is signed
		jump    time.Duration
		renewed bool
	}{
		{"ahead, then right", 5 * time.Hour, -5 * time.Hour, true},
		{"right, then an hour back", 0, -time.Hour, true},
		{"right, then an hour ahead", 0, time.Hour, false},
		{"the machine sleeps past the end", 0, 100 * time.Hour, true},
		{"a small step back", 0, -2 * time.Second, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer synctest.Wait()
				defer cancel()
				s := newMeshServer(t)
				var ahead atomic.Int64
				ahead.Store(int64(tc.ahead))
				l := &Leafs{Sign: s.sign, Roots: s, Resolve: s.resolve, Datacenter: "dc1",
					Now: func() time.Time { return time.Now().Round(0).Add(time.Duration(ahead.Load())) }}
				go func() { _ = l.Run(ctx) }()
				followed := make(chan caapi.Leaf, 10)
				go func() { _ = l.Follow(ctx, s.read("web", "web"), func(leaf caapi.Leaf) { followed <- leaf }) }()
				synctest.Wait()
				time.Sleep(10 * time.Second) // fake clock of the synctest bubble
				ahead.Add(int64(tc.jump))
				time.Sleep(5 * time.Second)
				synctest.Wait()
				want := 1
				if tc.renewed {
					want = 2
				}
				if len(followed) != want || s.times() != want {
					t.Errorf("%d leafs followed, %d signed, want %d", len(followed), s.times(), want)
				}
				s.fail(errs.New(errs.Unavailable, "no leader"))
				if _, _, _, err := l.Leaf(ctx, s.read("web", "web")); err != nil {
					t.Errorf("no leaf is served: %v", err)
				}
			})
		})
	}
}
