package connect

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/auth/denial"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

const (
	mayRead = `agent "n1" { policy = "read" }`
	mayAll  = `agent "n1" { policy = "write" }`
)

// newResolver returns a Resolver for c with logs in out.
func newResolver(c *cluster, policy string, out *testkit.Buffer) *Resolver {
	return &Resolver{Servers: c.servers(), Enabled: true, DownPolicy: policy, NodeName: "n1", Log: loggerTo(out)}
}

// newConnectedResolver is newResolver with a connection for notifications, until stop is called.
func newConnectedResolver(t testing.TB, c *cluster, policy string) (r *Resolver, stop func()) {
	r = newResolver(c, policy, &testkit.Buffer{})
	stop = run(t, r.Run)
	synctest.Wait()
	return r, stop
}

func may(t testing.TB, r *Resolver, secret string, p acl.Permission) error {
	t.Helper()
	who, err := r.Resolve(t.Context(), logging.Secret(secret))
	if err != nil {
		return err
	}
	return who.Require(tenancy.Default, p, "n1")
}

func wantMay(t testing.TB, r *Resolver, secret string) {
	t.Helper()
	if err := may(t, r, secret, acl.AgentRead); err != nil {
		t.Errorf("%s: %v", secret, err)
	}
}

func wantNotFound(t testing.TB, r *Resolver, secret string) {
	t.Helper()
	if err := may(t, r, secret, acl.AgentRead); !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("%s: %v", secret, err)
	}
}

const resolvePath = "/internal/acl/resolve"

func TestResolver_TTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		r.TokenTTL, r.PolicyTTL = time.Minute, 20*time.Second
		wantMay(t, r, "s")
		backoff.For(t.Context(), 19*time.Second)
		wantMay(t, r, "s")
		if n := c.count(resolvePath); n != 1 {
			t.Errorf("%d questions within the shortest time", n)
		}
		backoff.For(t.Context(), 2*time.Second)
		wantMay(t, r, "s")
		if n := c.count(resolvePath); n != 2 {
			t.Errorf("%d questions after it", n)
		}
		if err := may(t, r, "s", acl.AgentWrite); err == nil || !strings.Contains(err.Error(), "accessor-s") {
			t.Errorf("more than the rules say: %v", err)
		}
	})
}

func TestResolver_NotFoundIsNotCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantNotFound(t, r, "s")
		wantNotFound(t, r, "s")
		c.set("s", mayRead)
		wantMay(t, r, "s")
	})
}

func TestResolver_DownPolicies(t *testing.T) {
	const (
		allowed = ""
		denied  = `Permission denied: token with AccessorID 'primary-dc-down' lacks permission 'agent:read' on "n1"`
	)
	tests := []struct {
		policy     string
		known, new string // results for a cached and for an uncached token
	}{
		{DownExtendCache, allowed, denied},
		{"", allowed, denied},
		{DownAsyncCache, allowed, denied},
		{DownDeny, denied, denied},
		{DownAllow, allowed, allowed},
	}
	for _, tc := range tests {
		t.Run("policy "+tc.policy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.set("known", mayRead)
				c.set("new", mayRead)
				r, stop := newConnectedResolver(t, c, tc.policy)
				defer stop()
				wantMay(t, r, "known")
				c.with(func(c *cluster) { c.down[""] = true })
				backoff.For(t.Context(), time.Hour)
				for secret, want := range map[string]string{"known": tc.known, "new": tc.new, "": tc.new} {
					got := ""
					if err := may(t, r, secret, acl.AgentRead); err != nil {
						got = err.Error()
					}
					if got != want {
						t.Errorf("%q: got %q", secret, got)
					}
				}
				c.with(func(c *cluster) { c.down[""] = false })
				backoff.For(t.Context(), 10*time.Second)
				wantMay(t, r, "known")
				wantMay(t, r, "new")
			})
		})
	}
}

func TestResolver_RevokedToken(t *testing.T) {
	for _, policy := range []string{DownExtendCache, DownAsyncCache, DownDeny, DownAllow} {
		t.Run(policy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.set("s", mayRead)
				c.set("other", mayRead)
				r, stop := newConnectedResolver(t, c, policy)
				defer stop()
				wantMay(t, r, "s")
				wantMay(t, r, "other")
				c.revoke("s")
				synctest.Wait()
				wantNotFound(t, r, "s")
				before := c.count(resolvePath)
				wantMay(t, r, "other")
				if c.count(resolvePath) != before {
					t.Error("another token was asked about again")
				}
			})
		})
	}
}

// Proxies continue with tokens unknown to rebuilt servers, but not with deleted ones.
func TestResolver_LostTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("s", mayRead)
		c.set("deleted", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantMay(t, r, "s")
		wantMay(t, r, "deleted")
		c.revoke("deleted")
		c.with(func(c *cluster) {
			delete(c.tokens, "s")
			c.notify(operation.Change{Kind: operation.ChangeAll})
		})
		synctest.Wait()
		for secret, lost := range map[string]bool{"s": true, "deleted": false, "unknown": false} {
			for range 2 {
				if err := may(t, r, secret, acl.AgentRead); !errors.Is(err, acl.ErrNotFound) || errors.Is(err, acl.ErrLost) != lost {
					t.Errorf("%s: %v", secret, err)
				}
			}
		}
		c.set("s", mayRead)
		wantMay(t, r, "s")
		if err := r.VerifyUnknown(t.Context(), "s"); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("a token that other servers know: %v", err)
		}
		c.revoke("s")
		synctest.Wait()
		for _, err := range []error{may(t, r, "s", acl.AgentRead), r.VerifyUnknown(t.Context(), "s")} {
			if !errors.Is(err, acl.ErrNotFound) || errors.Is(err, acl.ErrLost) {
				t.Errorf("after its deletion: %v", err)
			}
		}
	})
}

// Notifications about deletions can be missed: during an interruption, and when many changes or a deleted namespace are
// reported as a single change.
func TestResolver_MissedDeletion(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*cluster)
		lost   bool
	}{
		"the stream was down": {func(c *cluster) {
			delete(c.tokens, "s")
			close(c.streams[0].lines)
		}, false},
		"the deletion is among many changes": {func(c *cluster) {
			delete(c.tokens, "s")
			c.index++
			c.notify(operation.Change{Kind: operation.ChangeAll, Index: c.index})
		}, false},
		"the servers were rebuilt": {func(c *cluster) {
			delete(c.tokens, "s")
			c.created, c.index = time.Now(), 1
			close(c.streams[0].lines)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				servers := newCluster(t)
				servers.set("s", mayRead)
				r, stop := newConnectedResolver(t, servers, DownExtendCache)
				defer stop()
				wantMay(t, r, "s")
				servers.set("successor", mayRead)
				wantMay(t, r, "successor")
				r.ReplaceToken("s", "successor")
				backoff.For(t.Context(), time.Second)
				servers.with(c.change)
				synctest.Wait()
				for range 2 {
					if err := may(t, r, "s", acl.AgentRead); !errors.Is(err, acl.ErrNotFound) || errors.Is(err, acl.ErrLost) != c.lost {
						t.Error(err)
					}
				}
				if replaced := r.CurrentToken("s") != "s"; replaced != c.lost {
					t.Errorf("another token counts in its place: %v", replaced)
				}
			})
		})
	}
}

// A running proxy keeps its first token. If servers have lost it, the token of the new registration replaces it.
func TestResolver_ReplacedToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("first", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantMay(t, r, "first")
		replace := func(old, now logging.Secret) { // registers the service again with the token now
			c.set(now.Reveal(), mayRead)
			wantMay(t, r, now.Reveal())
			r.ReplaceToken(old, now)
		}
		replace("first", "second")
		if got := r.CurrentToken("first"); got != "first" {
			t.Errorf("a token that is valid is replaced by %s", got.Reveal())
		}
		lose := func(secret string) {
			c.with(func(c *cluster) {
				delete(c.tokens, logging.Secret(secret))
				c.notify(operation.Change{Kind: operation.ChangeAll})
			})
			synctest.Wait()
			wantNotFound(t, r, secret)
		}
		lose("first")
		if got := r.CurrentToken("first"); got != "second" {
			t.Errorf("the lost token is replaced by %s", got.Reveal())
		}
		wantMay(t, r, "second")
		lose("second")
		replace("second", "third")
		if got := r.CurrentToken("first"); got != "third" {
			t.Errorf("after another loss it is replaced by %s", got.Reveal())
		}
		c.set("operator", mayAll)
		if err := may(t, r, "operator", acl.AgentWrite); err != nil {
			t.Fatal(err)
		}
		r.ReplaceToken("second", "operator")
		if got := r.CurrentToken("first"); got != "third" {
			t.Errorf("a proxy gets the permissions of %s, whose token registered its service again", got.Reveal())
		}
		c.set("first", mayRead)
		c.revoke("first")
		synctest.Wait()
		wantNotFound(t, r, "first")
	})
}

func TestResolver_ChangedPermissions(t *testing.T) {
	for _, policy := range []string{DownExtendCache, DownAsyncCache} {
		t.Run(policy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.set("s", mayAll)
				r, stop := newConnectedResolver(t, c, policy)
				defer stop()
				if err := may(t, r, "s", acl.AgentWrite); err != nil {
					t.Fatal(err)
				}
				c.set("s", mayRead)
				synctest.Wait()
				if err := may(t, r, "s", acl.AgentWrite); err == nil {
					t.Error("the old rights count after the token changed")
				}
				c.with(func(c *cluster) {
					c.index++
					c.tokens["s"].Grants[0].Rules = mayAll
					c.notify(operation.Change{Kind: operation.ChangeAll, Index: c.index})
				})
				synctest.Wait()
				if err := may(t, r, "s", acl.AgentWrite); err != nil {
					t.Errorf("after the policy changed: %v", err)
				}
			})
		})
	}
}

// Without notifications, revoked tokens are rejected because each request is verified.
func TestResolver_Disconnected(t *testing.T) {
	lose := map[string]func(*cluster){
		"ends": func(c *cluster) {
			c.with(func(c *cluster) { c.mute = true; close(c.streams[0].lines) })
		},
		"falls silent": func(c *cluster) { c.with(func(c *cluster) { c.mute = true }) },
	}
	for _, policy := range []string{DownExtendCache, DownAsyncCache} {
		for how, lost := range lose {
			t.Run(policy+" "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newCluster(t)
					c.set("s", mayRead)
					r, stop := newConnectedResolver(t, c, policy)
					defer stop()
					wantMay(t, r, "s")
					lost(c)
					c.revoke("s")
					backoff.For(t.Context(), time.Second)
					wantNotFound(t, r, "s")
				})
			})
		}
	}
}

func TestResolver_WithoutNotifications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("s", mayRead)
		r := newResolver(c, DownExtendCache, &testkit.Buffer{})
		for range 5 {
			wantMay(t, r, "s")
		}
		if n := c.count(resolvePath); n != 5 {
			t.Errorf("%d questions for 5 requests", n)
		}
		defer run(t, r.Run)()
		synctest.Wait()
		for range 5 {
			wantMay(t, r, "s")
		}
		if n := c.count(resolvePath); n != 6 {
			t.Errorf("%d lookups with notifications", n)
		}
	})
}

func TestResolver_NextServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("s", mayRead)
		log := &testkit.Buffer{}
		r := newResolver(c, DownExtendCache, log)
		r.Servers = c.servers("s1:8300", "s2:8300")
		defer run(t, r.Run)()
		synctest.Wait()
		wantMay(t, r, "s")
		c.with(func(c *cluster) { c.down["s1:8300"] = true })
		backoff.For(t.Context(), time.Second)
		before := c.count(resolvePath)
		wantMay(t, r, "s")
		wantMay(t, r, "s")
		if n := c.count(resolvePath) - before; n != 2 { // s1 fails, s2 responds and sends notifications
			t.Errorf("%d questions", n)
		}
		if text := log.String(); !strings.Contains(text, "connected to ACL notifications again") {
			t.Errorf("the log does not say that it is over: %s", text)
		}
		c.revoke("s")
		synctest.Wait()
		wantNotFound(t, r, "s")
	})
}

// Registrations may be missing on servers that were rebuilt or restored from a snapshot.
func TestResolver_RebuiltServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		r := newResolver(c, DownExtendCache, &testkit.Buffer{})
		var times atomic.Int32
		r.RegistrationsLost = func() { times.Add(1) }
		defer run(t, r.Run)()
		for _, step := range []struct {
			what string
			do   func(*cluster)
			want int32
		}{
			{"a first server", func(*cluster) {}, 1},
			{"a policy", func(c *cluster) { c.notify(operation.Change{Kind: operation.ChangeAll, Index: 11}) }, 1},
			{"a snapshot", func(c *cluster) { c.notify(operation.Change{Kind: operation.ChangeAll}) }, 2},
			{"recovered servers", func(c *cluster) { close(c.streams[0].lines) }, 3},
		} {
			c.with(step.do)
			backoff.For(t.Context(), time.Second)
			if got := times.Load(); got != step.want {
				t.Errorf("%s: noticed %d times, want %d", step.what, got, step.want)
			}
		}
	})
}

func TestResolver_AsyncCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownAsyncCache)
		defer stop()
		wantMay(t, r, "s")
		backoff.For(t.Context(), time.Minute)
		gate := make(chan struct{})
		c.with(func(c *cluster) { c.gate = gate })
		began := time.Now()
		wantMay(t, r, "s")
		if waited := time.Since(began); waited > 0 {
			t.Errorf("it waited %v for a server to say the same again", waited)
		}
		c.with(func(c *cluster) {
			c.index++
			c.notify(operation.Change{Kind: operation.ChangeAll, Index: c.index})
		})
		synctest.Wait()
		began = time.Now()
		wantMay(t, r, "s")
		if waited := time.Since(began); waited != asyncWait {
			t.Errorf("it waited %v for news", waited)
		}
		close(gate)
		backoff.For(t.Context(), time.Second)
		before := c.count(resolvePath)
		wantMay(t, r, "s")
		wantMay(t, r, "s")
		if n := c.count(resolvePath) - before; n > 1 {
			t.Errorf("%d questions after the answer", n)
		}
	})
}

func TestResolver_RevokedDuringLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		gate := make(chan struct{})
		c.with(func(c *cluster) { c.gate = gate })
		got := make(chan error)
		go func() { got <- may(t, r, "s", acl.AgentRead) }()
		synctest.Wait() // the server has read its state
		c.revoke("s")
		synctest.Wait() // the agent has received the notification
		close(gate)
		if err := <-got; !errors.Is(err, acl.ErrNotFound) {
			t.Errorf("got %v", err)
		}
		wantNotFound(t, r, "s")
	})
}

func TestResolver_ChangedDuringLookup(t *testing.T) {
	for how, change := range map[string]func(*cluster){
		"a token is changed": func(c *cluster) { c.set("s", mayRead) },
		"a snapshot is restored": func(c *cluster) {
			c.with(func(c *cluster) { c.mute = true })
			c.set("s", mayRead)
			c.with(func(c *cluster) { c.mute = false; c.notify(operation.Change{Kind: operation.ChangeAll}) })
		},
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				c.set("s", mayAll)
				r, stop := newConnectedResolver(t, c, DownExtendCache)
				defer stop()
				gate := make(chan struct{})
				c.with(func(c *cluster) { c.gate = gate })
				got := make(chan error)
				go func() { got <- may(t, r, "s", acl.AgentWrite) }()
				synctest.Wait()
				change(c)
				synctest.Wait()
				close(gate)
				if err := <-got; err == nil {
					t.Error("the old rights count")
				}
				if err := may(t, r, "s", acl.AgentWrite); err == nil {
					t.Error("the old rights are remembered")
				}
			})
		})
	}
}

// A request that joins an earlier lookup is not denied if its token was created in the meantime.
func TestResolver_CreatedDuringLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		gate := make(chan struct{})
		c.with(func(c *cluster) { c.gate = gate })
		early, late := make(chan error), make(chan error)
		go func() { early <- may(t, r, "s", acl.AgentRead) }()
		synctest.Wait()
		c.set("s", mayRead)
		go func() { late <- may(t, r, "s", acl.AgentRead) }()
		synctest.Wait()
		close(gate)
		if err := <-early; !errors.Is(err, acl.ErrNotFound) {
			t.Errorf("before it was made: %v", err)
		}
		if err := <-late; err != nil {
			t.Errorf("after it was made: %v", err)
		}
	})
}

func TestResolver_ExpiredToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		ends := time.Now().Add(5 * time.Second)
		c.set("s", mayRead).ExpirationTime = &ends
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantMay(t, r, "s")
		backoff.For(t.Context(), 6*time.Second)
		wantMay(t, r, "s") // this agent's clock may be ahead
		if n := c.count(resolvePath); n != 2 {
			t.Errorf("%d questions", n)
		}
		c.with(func(c *cluster) { c.down[""] = true })
		if err := may(t, r, "s", acl.AgentRead); err == nil {
			t.Error("an expired token works while no server can be asked")
		}
	})
}

func TestResolver_LeaderElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		c.with(func(c *cluster) { c.failure = "No cluster leader" })
		got := make(chan error)
		go func() { got <- may(t, r, "s", acl.AgentRead) }()
		backoff.For(t.Context(), 4*time.Second)
		c.with(func(c *cluster) { c.failure = "" })
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}

func TestResolver_LongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		c.with(func(c *cluster) { c.down[""] = true })
		began := time.Now()
		_ = may(t, r, "s", acl.AgentRead)
		if held := time.Since(began); held != defaultHold {
			t.Errorf("the first caller was held for %v", held)
		}
		began = time.Now()
		_ = may(t, r, "s", acl.AgentRead)
		if held := time.Since(began); held > 0 {
			t.Errorf("the next one was held for %v", held)
		}
	})
}

func TestResolver_RequestCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.with(func(c *cluster) { c.down[""] = true })
		r := newResolver(c, DownExtendCache, &testkit.Buffer{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.Resolve(ctx, "s"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}

func TestResolver_WithoutServers(t *testing.T) {
	t.Run("the recovery token works on this agent", func(t *testing.T) {
		r := newResolver(newCluster(t), DownExtendCache, &testkit.Buffer{})
		r.Recovery = func() logging.Secret { return "recovery" }
		r.Servers.Addrs = func() []string { return nil }
		for _, p := range []acl.Permission{acl.AgentRead, acl.AgentWrite, acl.NodeRead} {
			if err := may(t, r, "recovery", p); err != nil {
				t.Error(err)
			}
		}
		if err := may(t, r, "recovery", acl.ACLWrite); err == nil || !strings.Contains(err.Error(), "agent-recovery:n1") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("the recovery token of an agent in a partition works there alone", func(t *testing.T) {
		r := newResolver(newCluster(t), DownExtendCache, &testkit.Buffer{})
		r.Partition, r.Recovery = "pay", func() logging.Secret { return "recovery" }
		who, err := r.Resolve(t.Context(), "recovery")
		if err != nil {
			t.Fatal(err)
		}
		pay := tenancy.Scope{Partition: "pay", Namespace: tenancy.DefaultName}
		if err := who.Require(pay, acl.AgentWrite, "n1"); err != nil {
			t.Error(err)
		}
		if who.Allowed(tenancy.Default, acl.AgentWrite, "n1") {
			t.Error("it reaches an agent of the default partition")
		}
	})
	t.Run("ACLs that are off ask nobody", func(t *testing.T) {
		r := &Resolver{}
		if err := may(t, r, "whatever", acl.AgentWrite); err != nil {
			t.Error(err)
		}
	})
	t.Run("no recovery token is not the empty one", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			r := newResolver(c, DownExtendCache, &testkit.Buffer{})
			r.Recovery = func() logging.Secret { return "" }
			c.set(acl.AnonymousSecret, "")
			if err := may(t, r, "", acl.AgentWrite); err == nil || !strings.Contains(err.Error(), "accessor-anonymous") {
				t.Errorf("got %v", err)
			}
		})
	})
}

// answered returns the error for a server's response, as sent by an earlier release.
func answered(code int, text string) error {
	return &denial.Error{StatusError: api.StatusError{Code: code, Body: text}}
}

func TestResolver_ErrorText(t *testing.T) {
	const text = "ACL system must be bootstrapped before making any requests that require authorization: ACL not found"
	for _, convert := range []func(error) error{notFound, withKind} {
		err := convert(answered(http.StatusForbidden, text))
		if err == nil || err.Error() != text || !errors.Is(err, acl.ErrNotFound) || errs.KindOf(err) != errs.Denied {
			t.Errorf("got %v", err)
		}
	}
	for _, other := range []error{
		answered(http.StatusForbidden, "Permission denied"),
		answered(http.StatusInternalServerError, "ACL not found"),
		errRefused,
	} {
		if err := notFound(other); err != nil {
			t.Errorf("%v is taken for %v", other, err)
		}
	}
}

func TestResolver_CacheSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		for i := range maxCached + 100 {
			secret := fmt.Sprint("s", i)
			c.set(secret, mayRead)
			wantMay(t, r, secret)
		}
		if n := len(r.cache); n != maxCached {
			t.Errorf("%d callers are remembered", n)
		}
		if n := len(r.lookups); n != 0 {
			t.Errorf("%d questions are left", n)
		}
	})
}

func TestResolver_ManyChangesDuringLookup(t *testing.T) {
	f := &lookup{}
	for i := range 3 * maxPendingChanges {
		f.addChange(operation.Change{Kind: operation.ChangeToken, Accessor: fmt.Sprint(i), Index: uint64(i)})
	}
	if len(f.changes) > maxPendingChanges+1 {
		t.Errorf("%d changes are kept", len(f.changes))
	}
	if v := (lookupResult{}); !f.missedChange(&operation.ResolveResponse{AccessorID: "0"}, &v) {
		t.Error("a change that was not kept does not count")
	}
}

func TestCVE_2026_16326_PermissionsOfAnotherToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		const tokens = 20
		for i := range tokens {
			c.set(fmt.Sprint("s", i), mayRead)
		}
		out := &testkit.Buffer{}
		r := newResolver(c, DownExtendCache, out)
		stop := run(t, r.Run)
		var callers sync.WaitGroup
		for i := range tokens {
			callers.Go(func() {
				secret := fmt.Sprint("s", i)
				for range 200 {
					who, err := r.Resolve(t.Context(), logging.Secret(secret))
					if err != nil || who.AccessorID != "accessor-"+secret || who.Token.SecretID.Reveal() != secret {
						t.Errorf("%s: %s, %v", secret, who.AccessorID, err)
						return
					}
				}
			})
		}
		callers.Go(func() {
			for i := range 200 {
				c.set(fmt.Sprint("s", i%tokens), mayRead)
			}
		})
		callers.Wait()
		stop()
		if strings.Contains(out.String(), "s19") {
			t.Errorf("a secret is in the log: %s", out)
		}
	})
}
