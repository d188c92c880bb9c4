//go:build ci || release

package operation_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/stall/stalltest"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// pausedFollower returns the Consistency of a follower in p. onRequest runs for each request to the leader.
func pausedFollower(p *stalltest.Process, onRequest func(context.Context) error) *operation.Consistency {
	return &operation.Consistency{
		Raft: &replica{leader: "l", applied: make(chan uint64, 100)}, Stalls: p.Stalls,
		LeaderCommitment: func(ctx context.Context, _ string, _ bool) (raftnode.Commitment, error) {
			return raftnode.Commitment{Index: 1}, onRequest(ctx)
		},
	}
}

func pauseFor(t *testing.T, p *stalltest.Process, length time.Duration) {
	resume := p.Pause()
	backoff.For(t.Context(), length)
	resume()
}

// A request waits for the leader's response while this server is paused.
func TestConsistency_PausedDuringWait(t *testing.T) {
	tier.In(t, "ci:race")
	marks := map[string]func(context.Context) context.Context{"own": context.WithoutCancel, "forwarded": operation.WithShortWait}
	for name, mark := range marks {
		synctest.Test(t, func(t *testing.T) {
			p := stalltest.Start(t)
			c := pausedFollower(p, func(ctx context.Context) error {
				backoff.For(ctx, time.Millisecond)
				p.Await()
				return ctx.Err()
			})
			result := make(chan error)
			go func() { result <- c.CatchUp(mark(t.Context())) }()
			pauseFor(t, p, 20*time.Second)
			if err := <-result; err != nil {
				t.Errorf("%s request: CatchUp() = %v, want nil", name, err)
			}
		})
	}
}

// A token is deleted while this server is paused. It applies the deletion only when it catches up.
func TestResolver_DeletedDuringPause(t *testing.T) {
	tier.In(t, "ci:race")
	for name, use := range map[string]func(*apitest.World, *acl.Token) error{
		"Resolve": func(w *apitest.World, token *acl.Token) error {
			_, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID)
			return err
		},
		"Self": func(w *apitest.World, token *acl.Token) error {
			_, _, err := w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{Stale: true})
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, p := apitest.NewWorld(t), stalltest.Start(t)
			token := w.Token(tenancy.Default, acl.Token{})
			c := pausedFollower(p, func(ctx context.Context) error {
				return w.Tokens.Delete(ctx, w.Root, tenancy.Default, token.AccessorID, nil)
			})
			w.Resolver.CatchUp = func(context.Context) error { return nil }
			w.Resolver.CatchUpAfterStall = c.CatchUpAfterStall
			if err := use(w, token); err != nil {
				t.Errorf("%s before the pause: %v", name, err)
			}
			pauseFor(t, p, time.Second)
			if err := use(w, token); !errors.Is(err, acl.ErrNotFound) {
				t.Errorf("SAFETY: %s after the pause = %v, want %v", name, err, acl.ErrNotFound)
			}
		})
	}
}

// Only the first requests after a pause wait, with a leader and without.
func TestConsistency_WaitAfterPauseEnds(t *testing.T) {
	tier.In(t, "ci:race")
	for failure, want := range map[error]time.Duration{nil: time.Millisecond, raftnode.ErrNoLeader: 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			p := stalltest.Start(t)
			c := pausedFollower(p, func(ctx context.Context) error {
				if failure == nil {
					backoff.For(ctx, time.Millisecond)
				}
				return failure
			})
			pauseFor(t, p, time.Second)
			resumed := time.Now()
			for range 3 {
				if err := c.CatchUpAfterStall(t.Context()); err != nil || time.Since(resumed) != want {
					t.Errorf("CatchUpAfterStall() = %v after %v, want nil after %v", err, time.Since(resumed), want)
				}
			}
		})
	}
}

// A blocking query reaches the expiry of its token on a server that has not applied the renewal yet.
func TestBlock_RenewedWhileBehind(t *testing.T) {
	tier.In(t, "ci:race")
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewWorld(t)
		expiry := w.Clock.Add(time.Minute)
		token := w.Token(tenancy.Default, acl.Token{ExpirationTime: &expiry})
		caller := w.Resolve(token.SecretID)
		renewal := fsm.TokenRenew{
			Scope: token.Scope, AccessorID: token.AccessorID, IfIndex: token.ModifyIndex,
			ExpirationTime: expiry.Add(time.Hour), Now: w.Clock,
		}
		w.Resolver.CatchUp = func(ctx context.Context) error {
			_, err := w.Raft.Propose(ctx, renewal)
			return err
		}
		_, err := w.Block(t.Context(), caller, operation.Read{MinIndex: 1}, func(acl.Caller, *state.Tx, memdb.WatchSet) (uint64, error) {
			w.Clock = expiry // when the wait has ended
			return 1, nil
		})
		if err != nil {
			t.Errorf("SAFETY: Block() with a renewed token = %v, want nil", err)
		}
	})
}
