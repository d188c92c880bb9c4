//go:build ci || release

package operation_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// receive returns all changes of a feed within a time.
func receive(t *testing.T, f *operation.ChangeFeed, within time.Duration) (changes []operation.Change) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	for {
		some, err := f.Next(ctx)
		if err != nil {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			return changes
		}
		changes = append(changes, some...)
	}
}

func TestChanges_SentToAgents(t *testing.T) {
	tier.In(t, "ci:race")
	web := tenancy.Scope{Partition: "default", Namespace: "web"}
	for _, tc := range []struct {
		name   string
		change func(w *apitest.World, token *acl.Token)
		want   func(token *acl.Token) []operation.Change // without index
	}{
		{"a created token is not sent", func(w *apitest.World, _ *acl.Token) { w.Token(tenancy.Default, acl.Token{}) },
			func(*acl.Token) []operation.Change { return nil }},
		{"a deleted token", func(w *apitest.World, token *acl.Token) {
			if err := w.Tokens.Delete(apitest.Ctx, w.Root, web, token.AccessorID, nil); err != nil {
				t.Fatal(err)
			}
		}, func(token *acl.Token) []operation.Change {
			return []operation.Change{{Kind: operation.ChangeToken, Accessor: token.AccessorID, Gone: true}}
		}},
		{"a changed token", func(w *apitest.World, token *acl.Token) {
			changed := *token
			changed.Description = "another"
			apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, aclapi.TokenWrite{Token: changed}, nil))(t)
		}, func(token *acl.Token) []operation.Change {
			return []operation.Change{{Kind: operation.ChangeToken, Accessor: token.AccessorID}}
		}},
		{"a created policy is not sent", func(w *apitest.World, _ *acl.Token) { w.Policy(web, "new", "") },
			func(*acl.Token) []operation.Change { return nil }},
		{"a policy", func(w *apitest.World, _ *acl.Token) {
			p := w.Policy(web, "p", "")
			p.Rules = `key_prefix "" { policy = "read" }`
			apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, p.ID, *p, nil))(t)
		}, func(*acl.Token) []operation.Change { return []operation.Change{{Kind: operation.ChangeAll}} }},
		{"a role", func(w *apitest.World, _ *acl.Token) {
			r := w.Role(web, acl.Role{Name: "r"})
			if err := w.Roles.Delete(apitest.Ctx, w.Root, web, r.ID, nil); err != nil {
				t.Fatal(err)
			}
		}, func(*acl.Token) []operation.Change { return []operation.Change{{Kind: operation.ChangeAll}} }},
		{"the defaults of a namespace", func(w *apitest.World, _ *acl.Token) {
			p := w.Policy(tenancy.Default, "d", "")
			apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, "web", tenancy.Namespace{Name: "web", Partition: "default",
				ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: p.ID}}}}, nil))(t)
		}, func(*acl.Token) []operation.Change { return []operation.Change{{Kind: operation.ChangeAll}} }},
		{"a snapshot", func(w *apitest.World, _ *acl.Token) { w.Restore() },
			func(*acl.Token) []operation.Change { return []operation.Change{{Kind: operation.ChangeAll}} }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewWorld(t)
				c := &operation.Changes{}
				w.State.Observe(c.Observe)
				token := w.Token(w.In("default", "web"), acl.Token{})
				feed := c.Feed()
				if first, err := feed.Next(t.Context()); err != nil || len(first) != 1 || first[0].Kind != operation.ChangeAll {
					t.Fatalf("the first line is %+v, %v", first, err)
				}
				tc.change(w, token)
				got := receive(t, feed, time.Second)
				for i := range got {
					if got[i].Kind != operation.ChangeAll && got[i].Index != w.State.Read().LastWrite() {
						t.Errorf("index %d, want %d", got[i].Index, w.State.Read().LastWrite())
					}
					got[i].Index = 0
				}
				if want := tc.want(token); !slices.Equal(got, want) {
					t.Errorf("told %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestChanges_SlowAgent(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	c := &operation.Changes{}
	w.State.Observe(c.Observe)
	quick, slow := c.Feed(), c.Feed()
	next := func(f *operation.ChangeFeed) []operation.Change { return apitest.Must(f.Next(t.Context()))(t) }
	next(quick)
	next(slow)
	const tokens = operation.MaxChanges + 1
	changes := 0
	for i := range tokens {
		token := w.Token(tenancy.Default, acl.Token{})
		if err := w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, token.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		if i%1000 == 0 || i == tokens-1 {
			changes += len(next(quick))
		}
	}
	if changes != tokens {
		t.Errorf("a fast feed got %d of %d changes", changes, tokens)
	}
	if got := next(slow); len(got) != 1 || got[0].Kind != operation.ChangeAll || got[0].Index == 0 {
		t.Errorf("a slow feed got %d changes", len(got))
	}
}

// A heartbeat confirms that no change was missed. A server not known to be up to date sends none.
func TestChanges_HeartbeatOfAStaleServer(t *testing.T) {
	tier.In(t, "ci:race")
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewWorld(t)
		var down, hang atomic.Bool
		c := &operation.Changes{CatchUp: func(ctx context.Context) error {
			if hang.Load() {
				<-ctx.Done()
				return ctx.Err()
			}
			if down.Load() {
				return errs.New(errs.Unavailable, "No cluster leader")
			}
			return nil
		}}
		w.State.Observe(c.Observe)
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- c.Run(ctx) }()
		feed := c.Feed()
		if _, err := feed.Next(t.Context()); err != nil {
			t.Fatal(err)
		}
		beats := func(within time.Duration) (n int) {
			for _, change := range receive(t, feed, within) {
				if change.Kind != operation.ChangeAlive {
					t.Errorf("told %+v", change)
				}
				n++
			}
			return n
		}
		if n := beats(10 * operation.ChangeHeartbeat); n < 8 || n > 11 {
			t.Errorf("%d beats in the time of 10", n)
		}
		down.Store(true)
		if n := beats(10 * operation.ChangeHeartbeat); n > 1 {
			t.Errorf("%d beats without a leader", n)
		}
		down.Store(false)
		if n := beats(10 * operation.ChangeHeartbeat); n < 7 {
			t.Errorf("%d beats after it came back", n)
		}
		hang.Store(true)
		if n := beats(10 * operation.ChangeHeartbeat); n > 1 {
			t.Errorf("%d beats while this server does not catch up", n)
		}
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// A logout must not wake the streams of all other tasks.
func TestChanges_WakeByToken(t *testing.T) {
	tier.In(t, "ci:race")
	const tokens = 1000
	accessor := func(i int) string { return fmt.Sprintf("%08x-0000-4000-8000-000000000000", i) }
	deleted := func(from, to int) (rows memdb.Changes) {
		for i := from; i < to; i++ {
			rows = append(rows, memdb.Change{Before: &acl.Token{AccessorID: accessor(i)}})
		}
		return rows
	}
	for _, tc := range []struct {
		name     string
		rows     memdb.Changes
		min, max int // woken tokens, which include the first min
	}{
		{"a deleted token", deleted(0, 1), 1, 3},
		{"a changed token", memdb.Changes{{Before: &acl.Token{AccessorID: accessor(0)}, After: &acl.Token{}}}, 1, 3},
		{"ten deleted tokens", deleted(0, 10), 10, 20},
		{"a new token", memdb.Changes{{After: &acl.Token{AccessorID: accessor(0)}}}, 0, 0},
		{"more tokens than the ring holds", deleted(0, 5000), tokens, tokens},
		{"a policy", memdb.Changes{{Before: &acl.Policy{}, After: &acl.Policy{}}}, tokens, tokens},
		{"a role", memdb.Changes{{Before: &acl.Role{}}}, tokens, tokens},
		{"a restored snapshot", nil, tokens, tokens},
	} {
		synctest.Test(t, func(t *testing.T) {
			changes := &operation.Changes{}
			var waiting []<-chan struct{}
			for i := range tokens {
				waiting = append(waiting, changes.Changed(accessor(i)))
			}
			changes.RequestCalls()
			changes.Observe(1, time.Now(), tc.rows)
			time.Sleep(time.Second)
			woken := 0
			for i, changed := range waiting {
				select {
				case <-changed:
					woken++
				default:
					if i < tc.min {
						t.Fatalf("SAFETY: %s does not wake token %d", tc.name, i)
					}
				}
			}
			if woken > tc.max {
				t.Errorf("%s wakes %d tokens, want at most %d", tc.name, woken, tc.max)
			}
		})
	}
}
