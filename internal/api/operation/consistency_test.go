//go:build ci || release

package operation_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// replica is a fake Replica.
type replica struct {
	mu          sync.Mutex // guards leader and self
	leader      string
	self        bool
	lease       error
	applied     chan uint64 // arguments of WaitApplied
	applyErr    error       // error of WaitApplied
	readIndexes int
	leases      int
	advanced    uint64
}

func (r *replica) Route() (string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leader, r.self
}

func (r *replica) LeaseIndex(context.Context) (uint64, error) { r.leases++; return 7, r.lease }

func (r *replica) ReadIndex(context.Context) (uint64, error) { r.readIndexes++; return 8, nil }

func (r *replica) AdvanceCommit(_ context.Context, c raftnode.Commitment) { r.advanced = c.Index }

func (r *replica) WaitApplied(ctx context.Context, index uint64) error {
	select {
	case r.applied <- index:
		return r.applyErr
	case <-ctx.Done():
		return errs.Errorf(errs.Unavailable, "behind: %w", ctx.Err())
	}
}

// leaderRequest is a call of Consistency.Ask.
type leaderRequest struct {
	leader string
	verify bool
}

func TestConsistency_Modes(t *testing.T) {
	tier.In(t, "ci:race")
	tests := []struct {
		name    string
		replica *replica
		read    operation.Read
		asks    []leaderRequest
		applied uint64 // argument of WaitApplied; 0 for no call
		proofs  int
	}{
		{name: "stale on a follower", replica: &replica{leader: "l"}, read: operation.Read{Stale: true}},
		{name: "stale without a leader", read: operation.Read{Stale: true}},
		{name: "default on a follower", replica: &replica{leader: "l"}, asks: []leaderRequest{{"l", false}}, applied: 41},
		{name: "consistent on a follower", replica: &replica{leader: "l"}, read: operation.Read{Consistent: true}, asks: []leaderRequest{{"l", true}}, applied: 42},
		{name: "default on the leader", replica: &replica{self: true}},
		{name: "consistent on the leader", replica: &replica{self: true}, read: operation.Read{Consistent: true}, applied: 8, proofs: 1},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			r := cmp.Or(tc.replica, &replica{})
			r.applied = make(chan uint64, 1)
			var asks []leaderRequest
			c := &operation.Consistency{Raft: r, LeaderCommitment: func(_ context.Context, leader string, verify bool) (raftnode.Commitment, error) {
				asks = append(asks, leaderRequest{leader, verify})
				if verify {
					return raftnode.Commitment{Index: 42}, nil
				}
				return raftnode.Commitment{Index: 41}, nil
			}}
			if err := c.WaitConsistent(t.Context(), tc.read); err != nil {
				t.Fatal(err)
			}
			if len(asks) != len(tc.asks) || len(asks) > 0 && asks[0] != tc.asks[0] || r.readIndexes != tc.proofs {
				t.Errorf("asked %v, %d proofs", asks, r.readIndexes)
			}
			var applied uint64
			select {
			case applied = <-r.applied:
			default:
			}
			if applied != tc.applied || len(asks) > 0 && r.advanced != tc.applied {
				t.Errorf("waited for %d, want %d", applied, tc.applied)
			}
		})
	}
}

func TestConsistency_NoLeader(t *testing.T) {
	tier.In(t, "ci:race")
	cut := errors.New("connection refused")
	tests := []struct {
		name   string
		change func(*replica) // after two seconds
		ask    error
		hangs  bool
		ctx    func(context.Context) context.Context
		behind bool
		took   time.Duration // at least, and at most 300 ms longer
		err    error         // wrapped error
	}{
		{name: "no leader", took: 7 * time.Second, err: raftnode.ErrNoLeader},
		{name: "no leader and a short wait", ctx: operation.WithShortWait, took: 0, err: raftnode.ErrNoLeader},
		{name: "elected during the wait", change: func(r *replica) { r.leader = "l" }, took: 2 * time.Second},
		{name: "this server is elected", change: func(r *replica) { r.self = true }, took: 2 * time.Second},
		{name: "leader unreachable", change: func(r *replica) { r.leader = "l" }, ask: cut, took: 7 * time.Second, err: raftnode.ErrNoLeader},
		{name: "leader without response", change: func(r *replica) { r.leader = "l" }, hangs: true, took: 7 * time.Second, err: raftnode.ErrNoLeader},
		{name: "contacted server is not the leader", change: func(r *replica) { r.leader = "l" }, ask: raftnode.ErrNoLeader, took: 7 * time.Second, err: raftnode.ErrNoLeader},
		{name: "this server stays behind", change: func(r *replica) { r.leader = "l" }, behind: true, took: 7 * time.Second, err: context.DeadlineExceeded},
		{name: "this server does not catch up", ctx: operation.WithShortWait, behind: true,
			change: func(r *replica) { r.leader = "l" }, took: 0, err: raftnode.ErrNoLeader},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &replica{applied: make(chan uint64, 1000)}
				if tc.behind {
					r.applied = make(chan uint64)
				}
				c := &operation.Consistency{Raft: r, LeaderCommitment: func(ctx context.Context, _ string, _ bool) (raftnode.Commitment, error) {
					if tc.hangs {
						<-ctx.Done()
						return raftnode.Commitment{}, ctx.Err()
					}
					return raftnode.Commitment{Index: 9}, tc.ask
				}}
				if tc.change != nil {
					time.AfterFunc(2*time.Second, func() {
						r.mu.Lock()
						defer r.mu.Unlock()
						tc.change(r)
					})
				}
				ctx := t.Context()
				if tc.ctx != nil {
					ctx = tc.ctx(ctx)
				}
				began := time.Now()
				err := c.CatchUp(ctx)
				if took := time.Since(began); took < tc.took || took > tc.took+300*time.Millisecond {
					t.Errorf("took %v", took)
				}
				if tc.err == nil && err != nil || tc.err != nil && (!errors.Is(err, tc.err) || errs.KindOf(err) != errs.Unavailable) {
					t.Errorf("got %v", err)
				}
				time.Sleep(operation.IndexTimeout) // in synctest time, until the last request has ended too
				if err != nil && tc.err == raftnode.ErrNoLeader && !strings.HasPrefix(err.Error(), "No cluster leader") {
					t.Errorf("text %q", err)
				}
			})
		})
	}
}

func TestConsistency_CanceledRequest(t *testing.T) {
	tier.In(t, "ci:race")
	synctest.Test(t, func(t *testing.T) {
		c := &operation.Consistency{Raft: &replica{}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := c.WaitConsistent(ctx, operation.Read{}); errs.KindOf(err) != errs.Unavailable || time.Since(began) > time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestResolve_TokenNotReplicatedYet(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	lost := errs.New(errs.Unavailable, "No cluster leader")
	var issued *acl.Token
	requested := 0
	catchUp := func(context.Context) error {
		requested++
		if issued == nil { // not replicated yet
			issued = w.Token(tenancy.Default, acl.Token{SecretID: "11111111-2222-4333-8444-555555555555"})
		}
		return nil
	}
	const late, never = logging.Secret("11111111-2222-4333-8444-555555555555"), logging.Secret("11111111-2222-4333-8444-000000000000")

	t.Run("routes that need a token", func(t *testing.T) {
		w.Resolver.CatchUp = catchUp
		caller, err := w.Resolver.Resolve(apitest.Ctx, late)
		if err != nil || caller.AccessorID != issued.AccessorID || requested != 1 {
			t.Fatalf("%+v, %v after %d questions", caller.AccessorID, err, requested)
		}
		if _, err := w.Resolver.Resolve(apitest.Ctx, late); err != nil || requested != 1 {
			t.Errorf("a known token asks again: %d, %v", requested, err)
		}
		for range 2 { // missing tokens are not cached
			if _, err := w.Resolver.Resolve(apitest.Ctx, never); !errors.Is(err, acl.ErrNotFound) {
				t.Errorf("no such token: %v", err)
			}
		}
		if requested != 3 {
			t.Errorf("asked %d times", requested)
		}
	})
	t.Run("stale read of the token", func(t *testing.T) {
		if err := w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, issued.AccessorID, nil); err != nil {
			t.Fatal(err)
		}
		issued, requested = nil, 0
		w.Resolver.CatchUp = catchUp
		got, _, err := w.Tokens.Self(apitest.Ctx, late, operation.Read{Stale: true})
		if err != nil || got.AccessorID != issued.AccessorID || requested != 1 {
			t.Errorf("%+v, %v after %d questions", got, err, requested)
		}
		if _, _, err := w.Tokens.Self(apitest.Ctx, never, operation.Read{}); !errors.Is(err, acl.ErrNotFound) {
			t.Errorf("no such token: %v", err)
		}
	})
	t.Run("no leader", func(t *testing.T) {
		w.Resolver.CatchUp = func(context.Context) error { return lost }
		if _, err := w.Resolver.Resolve(apitest.Ctx, never); !errors.Is(err, lost) || errors.Is(err, acl.ErrNotFound) {
			t.Errorf("resolve: %v", err)
		}
		if _, _, err := w.Tokens.Self(apitest.Ctx, never, operation.Read{}); !errors.Is(err, lost) {
			t.Errorf("self: %v", err)
		}
		if _, err := w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: never}); !errors.Is(err, lost) {
			t.Errorf("describe: %v", err)
		}
		if _, err := w.Resolver.Resolve(apitest.Ctx, late); err != nil {
			t.Errorf("a known token: %v", err)
		}
	})
	t.Run("expired and renewed", func(t *testing.T) {
		requested = 0
		w.Resolver.CatchUp = catchUp
		end := w.Clock.Add(time.Hour)
		short := w.Token(tenancy.Default, acl.Token{ExpirationTime: &end})
		w.Clock = end
		if _, err := w.Resolver.Resolve(apitest.Ctx, short.SecretID); !errors.Is(err, acl.ErrNotFound) || requested != 1 {
			t.Errorf("%v after %d questions", err, requested)
		}
	})
}

// A default read on a follower uses the token's state after waiting for the leader's index.
func TestRead_TokenDeletedWhileWaiting(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.Policy(tenancy.Default, "reader", `acl = "read"`)
	caller := w.Caller(tenancy.Default, `acl = "read"`)
	w.WaitConsistent = func(context.Context, operation.Read) error {
		return w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, caller.AccessorID, nil)
	}
	if _, _, err := w.Policies.List(apitest.Ctx, caller, aclapi.PolicyList{Scope: tenancy.Default}); !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("got %v", err)
	}
}
