//go:build ci || release

package operation_test

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// countingQuery returns a query on tokens and the number of its calls.
func countingQuery() (func(acl.Caller, *state.Tx, memdb.WatchSet) (uint64, error), *int) {
	runs := new(int)
	return func(_ acl.Caller, tx *state.Tx, ws memdb.WatchSet) (uint64, error) {
		*runs++
		_, err := tx.Tokens(ws, tenancy.Default, state.TokenFilter{})
		return tx.LastIndex(state.TableTokens), err
	}, runs
}

func TestBlock_NoWait(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.Contact = func() (bool, time.Duration) { return false, time.Second }
	q, runs := countingQuery()
	meta, err := w.Block(apitest.Ctx, w.Root, operation.Read{}, q)
	if err != nil || *runs != 1 || meta.Index != w.State.Read().LastIndex(state.TableTokens) || meta.KnownLeader || meta.LastContact != time.Second {
		t.Errorf("without an index: %+v after %d runs, %v", meta, *runs, err)
	}
	_, err = w.Block(apitest.Ctx, w.Root, operation.Read{MinIndex: meta.Index - 1}, q)
	if err != nil || *runs != 2 {
		t.Errorf("with an old index: %d runs, %v", *runs, err)
	}
	lost := errs.New(errs.Unavailable, "No cluster leader")
	w.WaitConsistent = func(_ context.Context, r operation.Read) error {
		if r.Consistent {
			return lost
		}
		return nil
	}
	if _, err := w.Block(apitest.Ctx, w.Root, operation.Read{Consistent: true}, q); !errors.Is(err, lost) || *runs != 2 {
		t.Errorf("a consistent read without a leader: %v", err)
	}
	meta, err = w.Block(apitest.Ctx, w.Root, operation.Read{}, func(acl.Caller, *state.Tx, memdb.WatchSet) (uint64, error) { return 0, nil })
	if err != nil || meta.Index != 1 || !meta.KnownLeader || meta.LastContact != 0 {
		t.Errorf("index 0 is answered as %d, %v", meta.Index, err)
	}
}

func TestBlock_IndexAheadOfTheState(t *testing.T) {
	tier.In(t, "ci:race")
	for _, index := range []uint64{0, 50} {
		synctest.Test(t, func(t *testing.T) {
			w := apitest.NewWorld(t)
			start := time.Now()
			block := func(min uint64) operation.Meta {
				meta, err := w.Block(apitest.Ctx, w.Root, operation.Read{MinIndex: min, MaxWait: time.Minute},
					func(acl.Caller, *state.Tx, memdb.WatchSet) (uint64, error) { return index, nil })
				if err != nil {
					t.Fatal(err)
				}
				return meta
			}
			meta := block(index + 1000)
			if waited := time.Since(start); waited > 0 {
				t.Errorf("index %d: a client with a greater index waited for %v", index, waited)
			}
			block(meta.Index)
			if time.Since(start) < time.Minute {
				t.Errorf("index %d: a client with the index of the response did not wait", index)
			}
		})
	}
}

// A stale read with the index of a more recent server does not return older data.
func TestBlock_StaleServerIsBehindTheIndex(t *testing.T) {
	tier.In(t, "ci:race")
	const known = 100 // to the client
	for _, c := range []struct {
		name       string
		now, after uint64 // index of the state, and after catching up
		err        error
		want       uint64
		waited     time.Duration
	}{
		{"the server catches up", 90, known + 1, nil, known + 1, 0},
		{"the server reaches the client's index", 90, known, nil, known, time.Minute},
		{"a snapshot was restored", 90, 90, nil, 90, 0},
		{"no leader", 90, 90, errs.New(errs.Unavailable, "no leader"), 90, time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := apitest.NewWorld(t)
			index := c.now
			w.WaitConsistent = func(context.Context, operation.Read) error { index = c.after; return c.err }
			began := time.Now()
			meta, err := w.Block(apitest.Ctx, w.Root, operation.Read{MinIndex: known, MaxWait: time.Minute, Stale: true},
				func(acl.Caller, *state.Tx, memdb.WatchSet) (uint64, error) { return index, nil })
			if waited := time.Since(began); err != nil || meta.Index != c.want || waited < c.waited || c.waited == 0 && waited > 0 {
				t.Errorf("%s: index %d after %v, %v", c.name, meta.Index, waited, err)
			}
		})
	}
}

// A stale read with a maximum age catches up if the last contact with the leader is older.
func TestBlock_MaxStale(t *testing.T) {
	tier.In(t, "ci:race")
	for _, c := range []struct {
		name  string
		read  operation.Read
		known bool
		last  time.Duration
		fresh bool
	}{
		{"no bound", operation.Read{Stale: true}, false, time.Hour, false},
		{"within the bound", operation.Read{Stale: true, MaxStale: time.Second}, true, time.Second, false},
		{"above the index", operation.Read{Stale: true, MaxStale: time.Second}, true, time.Second + 1, true},
		{"no leader since the start", operation.Read{Stale: true, MaxStale: time.Second}, false, 0, true},
		{"leader lost within the bound", operation.Read{Stale: true, MaxStale: time.Second}, false, time.Second, false},
		{"not stale anyway", operation.Read{MaxStale: time.Hour}, true, 0, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			w.Contact = func() (bool, time.Duration) { return c.known, c.last }
			requested := false
			w.WaitConsistent = func(_ context.Context, r operation.Read) error {
				requested = true
				if r.Stale {
					t.Error("asked to be fresh, but stale")
				}
				return nil
			}
			q, _ := countingQuery()
			meta, err := w.Block(apitest.Ctx, w.Root, c.read, q)
			if err != nil || requested != c.fresh {
				t.Errorf("made fresh: %v, %v", requested, err)
			}
			if c.fresh && meta.LastContact != 0 || !c.fresh && meta.LastContact != c.last {
				t.Errorf("last contact %v", meta.LastContact)
			}
		})
	}
}

// A blocking query ends with a change, the requested or maximum wait time, the expiration of the caller's token, or a
// restored snapshot.
func TestBlock_EndOfTheWait(t *testing.T) {
	tier.In(t, "ci:race")
	for _, c := range []struct {
		name     string
		wait     time.Duration
		event    func(w *apitest.World) // after a second
		from, to time.Duration
		err      error
	}{
		{name: "a change", wait: time.Minute, event: func(w *apitest.World) { w.Token(tenancy.Default, acl.Token{}) }, from: time.Second, to: time.Second},
		{name: "the requested wait time", wait: time.Minute, from: time.Minute, to: time.Minute + time.Minute/16},
		{name: "an unrelated change does not end the wait", wait: time.Minute, from: time.Minute, to: time.Minute + time.Minute/16,
			event: func(w *apitest.World) { w.Policy(tenancy.Default, "p", "") }},
		{name: "the default wait time", from: 5 * time.Minute, to: 5*time.Minute + 5*time.Minute/16},
		{name: "more time than is allowed", wait: time.Hour, from: 10 * time.Minute, to: 10*time.Minute + 10*time.Minute/16},
		{name: "a snapshot", wait: time.Minute, event: func(w *apitest.World) { w.Restore() }, from: time.Second, to: time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewWorld(t)
				q, _ := countingQuery()
				began := time.Now()
				if c.event != nil {
					go func() {
						time.Sleep(time.Second)
						c.event(w)
					}()
				}
				_, err := w.Block(apitest.Ctx, acl.Caller{}, operation.Read{MinIndex: w.State.Read().LastIndex(state.TableTokens), MaxWait: c.wait}, q)
				if took := time.Since(began); err != nil || took < c.from || took > c.to {
					t.Errorf("took %v, want %v to %v; %v", took, c.from, c.to, err)
				}
			})
		})
	}
}

// A query that began before this server was found in the minority waits for the repair like a new one.
func TestBlock_StateFoundWrongWhileWaiting(t *testing.T) {
	tier.In(t, "ci:race")
	wrong := errs.New(errs.Unavailable, "the state is being replaced")
	for _, c := range []struct {
		name     string
		change   bool
		repaired bool // while WaitConsistent waits
		want     error
	}{
		{"a change", true, false, wrong},
		{"the end of the wait time", false, false, wrong},
		{"a change, and the repair", true, true, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := apitest.NewWorld(t)
			var diverged atomic.Bool
			w.CheckState = func() error {
				if diverged.Load() {
					return wrong
				}
				return nil
			}
			w.WaitConsistent = func(context.Context, operation.Read) error {
				if c.repaired {
					diverged.Store(false)
				}
				return w.CheckState()
			}
			go func() {
				time.Sleep(time.Second)
				if diverged.Store(true); c.change {
					w.Propose(fsm.TokenDelete{Scope: w.Root.Token.Scope, AccessorID: w.Root.AccessorID})
				}
			}()
			q, _ := countingQuery()
			read := operation.Read{MinIndex: w.State.Read().LastIndex(state.TableTokens), MaxWait: time.Minute, Stale: true}
			if _, err := w.Block(apitest.Ctx, acl.Caller{}, read, q); !errors.Is(err, c.want) || err == nil && diverged.Load() {
				t.Errorf("SAFETY: %s: Block() = %v, and the state is wrong: %t; want %v", c.name, err, diverged.Load(), c.want)
			}
		})
	}
}

// A blocking query ends with the token of its request.
func TestCVE_2020_25816_BlockedQueryOfADeletedToken(t *testing.T) {
	tier.In(t, "ci:race")
	for _, c := range []struct {
		name  string
		end   func(w *apitest.World, t *acl.Token)
		after time.Duration
	}{
		{"deleted", func(w *apitest.World, t *acl.Token) {
			time.Sleep(time.Second)
			w.Propose(fsm.TokenDelete{Scope: t.Scope, AccessorID: t.AccessorID})
		}, time.Second},
		{"expired", func(*apitest.World, *acl.Token) {}, 2 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewWorld(t)
				w.Clock = time.Now()
				w.Now, w.Resolver.Now = time.Now, time.Now
				p := w.Policy(tenancy.Default, "p", `acl = "read"`)
				token := apitest.Must(w.Tokens.Create(apitest.Ctx, w.Root, aclapi.TokenWrite{
					Token:         acl.Token{Policies: []acl.Link{{ID: p.ID}}, Scope: tenancy.Default},
					ExpirationTTL: jsontype.OptionalDuration(2 * time.Minute),
				}))(t)
				caller := w.Resolve(token.SecretID)
				began := time.Now()
				go c.end(w, token)
				index := w.State.Read().LastIndex(state.TablePolicies)
				_, _, err := w.Policies.List(apitest.Ctx, caller, aclapi.PolicyList{Scope: tenancy.Default, Read: operation.Read{MinIndex: index}})
				apitest.WantError(t, err, errs.Denied, "ACL not found")
				if took := time.Since(began); took != c.after {
					t.Errorf("took %v, want %v", took, c.after)
				}
			})
		})
	}
}

// A blocking query hides data once the caller loses the permission.
func TestBlock_PermissionRemoved(t *testing.T) {
	tier.In(t, "ci:race")
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewWorld(t)
		p := w.Policy(tenancy.Default, "p", `acl = "read"`)
		caller := w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}}).SecretID)
		go func() {
			time.Sleep(time.Second)
			empty := *p
			empty.Rules = ""
			apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, p.ID, empty, nil))(t)
		}()
		index := w.State.Read().LastIndex(state.TablePolicies)
		_, _, err := w.Policies.List(apitest.Ctx, caller, aclapi.PolicyList{Scope: tenancy.Default, Read: operation.Read{MinIndex: index}})
		if !apitest.Denied(err) {
			t.Errorf("error %v", err)
		}
	})
}

// Changed permissions change the result for the same rows, so the query returns regardless of the index.
func TestBlock_PermissionsChanged(t *testing.T) {
	tier.In(t, "ci:race")
	for _, c := range []struct {
		name   string
		change func(w *apitest.World, p *acl.Policy, r *acl.Role, t *acl.Token) // after a second
		after  time.Duration
	}{
		{"a changed policy", func(w *apitest.World, p *acl.Policy, _ *acl.Role, _ *acl.Token) {
			next := *p
			next.Rules = `service_prefix "" { policy = "read" }`
			apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, p.ID, next, nil))(w.T)
		}, time.Second},
		{"a role has another policy", func(w *apitest.World, _ *acl.Policy, r *acl.Role, _ *acl.Token) {
			next := *r
			next.Policies = []acl.Link{{ID: w.Policy(tenancy.Default, "more", `node_prefix "" { policy = "read" }`).ID}}
			w.Propose(fsm.RoleSet{Role: next})
		}, time.Second},
		{"the token has a service identity", func(w *apitest.World, _ *acl.Policy, _ *acl.Role, t *acl.Token) {
			next := *t
			next.ServiceIdentities = []acl.ServiceIdentity{{ServiceName: "web"}}
			w.Propose(fsm.TokenSet{Token: next})
		}, time.Second},
		{"a policy of other tokens", func(w *apitest.World, _ *acl.Policy, _ *acl.Role, _ *acl.Token) {
			w.Policy(tenancy.Default, "other", `node_prefix "" { policy = "read" }`)
		}, time.Minute},
		{"a policy of other tokens, after a garbage collection", func(w *apitest.World, _ *acl.Policy, _ *acl.Role, _ *acl.Token) {
			runtime.GC()
			w.Policy(tenancy.Default, "other", `node_prefix "" { policy = "read" }`)
		}, time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewWorld(t)
				p := w.Policy(tenancy.Default, "p", `service "web" { policy = "read" }`)
				role := acl.Role{ID: apitest.SomeID, Name: "r", Scope: tenancy.Default, Policies: []acl.Link{{ID: p.ID}}}
				w.Propose(fsm.RoleSet{Role: role})
				token := w.Token(tenancy.Default, acl.Token{Roles: []acl.Link{{ID: role.ID}}})
				caller, began := w.Resolve(token.SecretID), time.Now()
				time.AfterFunc(time.Second, func() { c.change(w, p, &role, token) })
				var last acl.Caller
				_, err := w.Block(apitest.Ctx, caller, operation.Read{MinIndex: 1, MaxWait: time.Minute}, func(now acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) {
					last = now
					return 1, nil
				})
				took := time.Since(began)
				if err != nil || took < c.after || took > c.after+c.after/16 {
					t.Errorf("took %v, want %v; %v", took, c.after, err)
				}
				if changed := last.Authorizer != caller.Authorizer; changed != (c.after == time.Second) {
					t.Errorf("answered with other rights: %v", changed)
				}
			})
		})
	}
}

// A change between the evaluation of a query and its wait is not missed.
func TestBlock_ChangeDuringTheEvaluation(t *testing.T) {
	tier.In(t, "ci:race")
	for _, c := range []struct {
		name   string
		change func(w *apitest.World, p *acl.Policy, t *acl.Token)
		denied bool
	}{
		{"the token is deleted", func(w *apitest.World, _ *acl.Policy, t *acl.Token) {
			w.Propose(fsm.TokenDelete{Scope: t.Scope, AccessorID: t.AccessorID})
		}, true},
		{"its policy changes", func(w *apitest.World, p *acl.Policy, _ *acl.Token) {
			next := *p
			next.Rules = `service_prefix "" { policy = "read" }`
			apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, p.ID, next, nil))(w.T)
		}, false},
		{"a snapshot is restored", func(w *apitest.World, _ *acl.Policy, _ *acl.Token) { w.Restore() }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apitest.NewWorld(t)
				p := w.Policy(tenancy.Default, "p", `service "web" { policy = "read" }`)
				token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}})
				caller, began, runs := w.Resolve(token.SecretID), time.Now(), 0
				_, err := w.Block(apitest.Ctx, caller, operation.Read{MinIndex: 1, MaxWait: time.Minute}, func(acl.Caller, *state.Tx, memdb.WatchSet) (uint64, error) {
					if runs++; runs == 1 {
						c.change(w, p, token)
					}
					return 1, nil
				})
				if took := time.Since(began); took > 0 || errors.Is(err, acl.ErrNotFound) != c.denied || !c.denied && err != nil {
					t.Errorf("after %v: %v", took, err)
				}
			})
		})
	}
}

// A token can be created again in another namespace while a query waits. The query then depends on the new token.
func TestBlock_TokenInAnotherNamespace(t *testing.T) {
	tier.In(t, "ci:race")
	synctest.Test(t, func(t *testing.T) {
		w := apitest.NewWorld(t)
		team := w.In(tenancy.DefaultName, "team")
		token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: acl.GlobalManagementID}}})
		moved := *token
		moved.Scope = team
		began, runs := time.Now(), 0
		_, err := w.Block(apitest.Ctx, w.Resolve(token.SecretID), operation.Read{MinIndex: 1, MaxWait: time.Minute}, func(acl.Caller, *state.Tx, memdb.WatchSet) (uint64, error) {
			if runs++; runs == 1 {
				w.Propose(fsm.TokenDelete{Scope: token.Scope, AccessorID: token.AccessorID})
				w.Propose(fsm.TokenSet{Token: moved})
				time.AfterFunc(time.Second, func() { w.Propose(fsm.TokenDelete{Scope: team, AccessorID: token.AccessorID}) })
			}
			return 1, nil
		})
		if took := time.Since(began); took != time.Second || !errors.Is(err, acl.ErrNotFound) {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// Cloud Map returns a new server too while none is healthy.
func TestBlock_StaleReadWithoutData(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.WaitConsistent = func(context.Context, operation.Read) error { return raftnode.ErrNoLeader }
	anonymous, err := (&operation.Resolver{Enabled: true, Store: state.New()}).Resolve(apitest.Ctx, "")
	if err != nil {
		t.Fatal(err)
	}
	q, _ := countingQuery()
	if _, err := w.Block(apitest.Ctx, anonymous, operation.Read{Stale: true}, q); !errors.Is(err, raftnode.ErrNoLeader) {
		t.Errorf("Block() = %v on a server without data, want ErrNoLeader", err)
	}
}
