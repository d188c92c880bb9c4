package tokens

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

	"github.com/lictor/lictor/internal/agent/servers"
	"github.com/lictor/lictor/internal/agent/servers/serverstest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

const (
	mayRead = `agent "n1" { policy = "read" }`
	mayAll  = `agent "n1" { policy = "write" }`
)

// newResolver returns a Resolver for c with logs in out.
func newResolver(c *serverstest.Cluster, policy string, out *testkit.Buffer) *Resolver {
	return &Resolver{Servers: c.Pool(), Enabled: true, DownPolicy: policy, NodeName: "n1", Log: serverstest.LoggerTo(out)}
}

// newConnectedResolver is newResolver with a connection for notifications, until stop is called.
func newConnectedResolver(t testing.TB, c *serverstest.Cluster, policy string) (r *Resolver, stop func()) {
	r = newResolver(c, policy, &testkit.Buffer{})
	stop = serverstest.Run(t, r.Run)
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
		c := serverstest.New(t)
		c.Set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		r.TokenTTL, r.PolicyTTL = time.Minute, 20*time.Second
		wantMay(t, r, "s")
		backoff.For(t.Context(), 19*time.Second)
		wantMay(t, r, "s")
		if n := c.Count(resolvePath); n != 1 {
			t.Errorf("%d questions within the shortest time", n)
		}
		backoff.For(t.Context(), 2*time.Second)
		wantMay(t, r, "s")
		if n := c.Count(resolvePath); n != 2 {
			t.Errorf("%d questions after it", n)
		}
		if err := may(t, r, "s", acl.AgentWrite); err == nil || !strings.Contains(err.Error(), "accessor-s") {
			t.Errorf("more than the rules say: %v", err)
		}
	})
}

// The servers tell a client agent which tokens need mesh:write for a mesh gateway.
func TestResolver_MeshGateway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		const service = `service "edge" { policy = "write" }`
		c.Set("static", service)
		c.Set("task", service).GatewayNeedsMeshWrite = true
		c.Set("gateway", service+` mesh = "write"`).GatewayNeedsMeshWrite = true
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		for secret, allowed := range map[logging.Secret]bool{"static": true, "task": false, "gateway": true} {
			caller, err := r.Resolve(t.Context(), secret)
			if err == nil {
				err = operation.RequireRegistration(caller, tenancy.Default, &catalog.Service{Kind: catalog.KindMeshGateway, Service: "edge"})
			}
			if (err == nil) != allowed {
				t.Errorf("SAFETY: the registration of a mesh gateway by %s = %v, want allowed = %t", secret.Reveal(), err, allowed)
			}
		}
	})
}

func TestResolver_NotFoundIsNotCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantNotFound(t, r, "s")
		wantNotFound(t, r, "s")
		c.Set("s", mayRead)
		wantMay(t, r, "s")
	})
}

func TestResolver_DownPolicies(t *testing.T) {
	const (
		allowed = ""
		denied  = `Permission denied: token with AccessorID 'primary-dc-down' lacks permission 'agent:read' on "n1"`
		unknown = "cannot verify the token now, because no server can confirm it; try again: /internal/acl/resolve: connection refused"
	)
	tests := []struct {
		policy     string
		known, new string // results for a cached and for an uncached token
	}{
		{DownExtendCache, allowed, unknown},
		{"", allowed, unknown},
		{DownAsyncCache, allowed, unknown},
		{DownDeny, denied, denied},
		{DownAllow, allowed, allowed},
	}
	for _, tc := range tests {
		t.Run("policy "+tc.policy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := serverstest.New(t)
				c.Set("known", mayRead)
				c.Set("new", mayRead)
				r, stop := newConnectedResolver(t, c, tc.policy)
				defer stop()
				wantMay(t, r, "known")
				c.With(func(c *serverstest.Cluster) { c.Down[""] = true })
				backoff.For(t.Context(), time.Hour)
				for secret, want := range map[string]string{"known": tc.known, "new": tc.new, "": tc.new} {
					got := ""
					if err := may(t, r, secret, acl.AgentRead); err != nil {
						got = err.Error()
						if !reason.Is(err, reason.TokenUnverified) || (errs.KindOf(err) == errs.Unavailable) != (want == unknown) {
							t.Errorf("%q: the error has the reason %s and the kind %s", secret, reason.Of(err), errs.KindOf(err))
						}
					}
					if got != want {
						t.Errorf("%q: got %q", secret, got)
					}
				}
				c.With(func(c *serverstest.Cluster) { c.Down[""] = false })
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
				c := serverstest.New(t)
				c.Set("s", mayRead)
				c.Set("other", mayRead)
				r, stop := newConnectedResolver(t, c, policy)
				defer stop()
				wantMay(t, r, "s")
				wantMay(t, r, "other")
				c.Revoke("s")
				synctest.Wait()
				wantNotFound(t, r, "s")
				before := c.Count(resolvePath)
				wantMay(t, r, "other")
				if c.Count(resolvePath) != before {
					t.Error("another token was asked about again")
				}
			})
		})
	}
}

// Proxies continue with tokens unknown to rebuilt servers, but not with deleted ones.
func TestResolver_LostTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		c.Set("s", mayRead)
		c.Set("deleted", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantMay(t, r, "s")
		wantMay(t, r, "deleted")
		c.Revoke("deleted")
		c.With(func(c *serverstest.Cluster) {
			delete(c.Tokens, "s")
			c.Notify(operation.Change{Kind: operation.ChangeAll})
		})
		synctest.Wait()
		for secret, lost := range map[string]bool{"s": true, "deleted": false, "unknown": false} {
			for range 2 {
				if err := may(t, r, secret, acl.AgentRead); !errors.Is(err, acl.ErrNotFound) || errors.Is(err, acl.ErrLost) != lost {
					t.Errorf("%s: %v", secret, err)
				}
			}
		}
		c.Set("s", mayRead)
		wantMay(t, r, "s")
		if err := r.VerifyUnknown(t.Context(), "s"); errs.KindOf(err) != errs.Unavailable {
			t.Errorf("a token that other servers know: %v", err)
		}
		c.Revoke("s")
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
		change func(*serverstest.Cluster)
		lost   bool
	}{
		"the stream was down": {func(c *serverstest.Cluster) {
			delete(c.Tokens, "s")
			close(c.Streams[0].Lines)
		}, false},
		"the deletion is among many changes": {func(c *serverstest.Cluster) {
			delete(c.Tokens, "s")
			c.Index++
			c.Notify(operation.Change{Kind: operation.ChangeAll, Index: c.Index})
		}, false},
		"the servers were rebuilt": {func(c *serverstest.Cluster) {
			delete(c.Tokens, "s")
			c.Created, c.Index = time.Now(), 1
			close(c.Streams[0].Lines)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				servers := serverstest.New(t)
				servers.Set("s", mayRead)
				r, stop := newConnectedResolver(t, servers, DownExtendCache)
				defer stop()
				wantMay(t, r, "s")
				servers.Set("successor", mayRead)
				wantMay(t, r, "successor")
				r.ReplaceToken("s", "successor")
				backoff.For(t.Context(), time.Second)
				servers.With(c.change)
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
		c := serverstest.New(t)
		c.Set("first", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantMay(t, r, "first")
		replace := func(old, now logging.Secret) { // registers the service again with the token now
			c.Set(now.Reveal(), mayRead)
			wantMay(t, r, now.Reveal())
			r.ReplaceToken(old, now)
		}
		replace("first", "second")
		if got := r.CurrentToken("first"); got != "first" {
			t.Errorf("a token that is valid is replaced by %s", got.Reveal())
		}
		lose := func(secret string) {
			c.With(func(c *serverstest.Cluster) {
				delete(c.Tokens, logging.Secret(secret))
				c.Notify(operation.Change{Kind: operation.ChangeAll})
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
		c.Set("operator", mayAll)
		if err := may(t, r, "operator", acl.AgentWrite); err != nil {
			t.Fatal(err)
		}
		r.ReplaceToken("second", "operator")
		if got := r.CurrentToken("first"); got != "third" {
			t.Errorf("a proxy gets the permissions of %s, whose token registered its service again", got.Reveal())
		}
		c.Set("first", mayRead)
		c.Revoke("first")
		synctest.Wait()
		wantNotFound(t, r, "first")
	})
}

func TestResolver_ChangedPermissions(t *testing.T) {
	for _, policy := range []string{DownExtendCache, DownAsyncCache} {
		t.Run(policy, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := serverstest.New(t)
				c.Set("s", mayAll)
				r, stop := newConnectedResolver(t, c, policy)
				defer stop()
				if err := may(t, r, "s", acl.AgentWrite); err != nil {
					t.Fatal(err)
				}
				c.Set("s", mayRead)
				synctest.Wait()
				if err := may(t, r, "s", acl.AgentWrite); err == nil {
					t.Error("the old rights count after the token changed")
				}
				c.With(func(c *serverstest.Cluster) {
					c.Index++
					c.Tokens["s"].Grants[0].Rules = mayAll
					c.Notify(operation.Change{Kind: operation.ChangeAll, Index: c.Index})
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
	lose := map[string]func(*serverstest.Cluster){
		"ends": func(c *serverstest.Cluster) {
			c.With(func(c *serverstest.Cluster) { c.Mute = true; close(c.Streams[0].Lines) })
		},
		"falls silent": func(c *serverstest.Cluster) { c.With(func(c *serverstest.Cluster) { c.Mute = true }) },
	}
	for _, policy := range []string{DownExtendCache, DownAsyncCache} {
		for how, lost := range lose {
			t.Run(policy+" "+how, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := serverstest.New(t)
					c.Set("s", mayRead)
					r, stop := newConnectedResolver(t, c, policy)
					defer stop()
					wantMay(t, r, "s")
					lost(c)
					c.Revoke("s")
					backoff.For(t.Context(), time.Second)
					wantNotFound(t, r, "s")
				})
			})
		}
	}
}

func TestResolver_WithoutNotifications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		c.Set("s", mayRead)
		r := newResolver(c, DownExtendCache, &testkit.Buffer{})
		for range 5 {
			wantMay(t, r, "s")
		}
		if n := c.Count(resolvePath); n != 5 {
			t.Errorf("%d questions for 5 requests", n)
		}
		defer serverstest.Run(t, r.Run)()
		synctest.Wait()
		for range 5 {
			wantMay(t, r, "s")
		}
		if n := c.Count(resolvePath); n != 6 {
			t.Errorf("%d lookups with notifications", n)
		}
	})
}

func TestResolver_NextServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		c.Set("s", mayRead)
		log := &testkit.Buffer{}
		r := newResolver(c, DownExtendCache, log)
		r.Servers = c.Pool("s1:8300", "s2:8300")
		defer serverstest.Run(t, r.Run)()
		synctest.Wait()
		wantMay(t, r, "s")
		c.With(func(c *serverstest.Cluster) { c.Down["s1:8300"] = true })
		backoff.For(t.Context(), time.Second)
		before := c.Count(resolvePath)
		wantMay(t, r, "s")
		wantMay(t, r, "s")
		if n := c.Count(resolvePath) - before; n != 2 { // s1 fails, s2 responds and sends notifications
			t.Errorf("%d questions", n)
		}
		if text := log.String(); !strings.Contains(text, "reconnected to the server's stream of ACL changes") {
			t.Errorf("the log does not say that it is over: %s", text)
		}
		c.Revoke("s")
		synctest.Wait()
		wantNotFound(t, r, "s")
	})
}

// Registrations may be missing on servers that were rebuilt or restored from a snapshot.
func TestResolver_RebuiltServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		r := newResolver(c, DownExtendCache, &testkit.Buffer{})
		var times atomic.Int32
		r.RegistrationsLost = func() { times.Add(1) }
		defer serverstest.Run(t, r.Run)()
		for _, step := range []struct {
			what string
			do   func(*serverstest.Cluster)
			want int32
		}{
			{"a first server", func(*serverstest.Cluster) {}, 1},
			{"a policy", func(c *serverstest.Cluster) { c.Notify(operation.Change{Kind: operation.ChangeAll, Index: 11}) }, 1},
			{"a snapshot", func(c *serverstest.Cluster) { c.Notify(operation.Change{Kind: operation.ChangeAll}) }, 2},
			{"recovered servers", func(c *serverstest.Cluster) { close(c.Streams[0].Lines) }, 3},
		} {
			c.With(step.do)
			backoff.For(t.Context(), time.Second)
			if got := times.Load(); got != step.want {
				t.Errorf("%s: noticed %d times, want %d", step.what, got, step.want)
			}
		}
	})
}

func TestResolver_AsyncCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		c.Set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownAsyncCache)
		defer stop()
		wantMay(t, r, "s")
		backoff.For(t.Context(), time.Minute)
		gate := make(chan struct{})
		c.With(func(c *serverstest.Cluster) { c.Gate = gate })
		began := time.Now()
		wantMay(t, r, "s")
		if waited := time.Since(began); waited > 0 {
			t.Errorf("it waited %v for a server to say the same again", waited)
		}
		c.With(func(c *serverstest.Cluster) {
			c.Index++
			c.Notify(operation.Change{Kind: operation.ChangeAll, Index: c.Index})
		})
		synctest.Wait()
		began = time.Now()
		wantMay(t, r, "s")
		if waited := time.Since(began); waited != asyncWait {
			t.Errorf("it waited %v for news", waited)
		}
		close(gate)
		backoff.For(t.Context(), time.Second)
		before := c.Count(resolvePath)
		wantMay(t, r, "s")
		wantMay(t, r, "s")
		if n := c.Count(resolvePath) - before; n > 1 {
			t.Errorf("%d questions after the answer", n)
		}
	})
}

func TestResolver_RevokedDuringLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		c.Set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		gate := make(chan struct{})
		c.With(func(c *serverstest.Cluster) { c.Gate = gate })
		got := make(chan error)
		go func() { got <- may(t, r, "s", acl.AgentRead) }()
		synctest.Wait() // the server has read its state
		c.Revoke("s")
		synctest.Wait() // the agent has received the notification
		close(gate)
		if err := <-got; !errors.Is(err, acl.ErrNotFound) {
			t.Errorf("got %v", err)
		}
		wantNotFound(t, r, "s")
	})
}

func TestResolver_ChangedDuringLookup(t *testing.T) {
	for how, change := range map[string]func(*serverstest.Cluster){
		"a token is changed": func(c *serverstest.Cluster) { c.Set("s", mayRead) },
		"a snapshot is restored": func(c *serverstest.Cluster) {
			c.With(func(c *serverstest.Cluster) { c.Mute = true })
			c.Set("s", mayRead)
			c.With(func(c *serverstest.Cluster) { c.Mute = false; c.Notify(operation.Change{Kind: operation.ChangeAll}) })
		},
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := serverstest.New(t)
				c.Set("s", mayAll)
				r, stop := newConnectedResolver(t, c, DownExtendCache)
				defer stop()
				gate := make(chan struct{})
				c.With(func(c *serverstest.Cluster) { c.Gate = gate })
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
		c := serverstest.New(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		gate := make(chan struct{})
		c.With(func(c *serverstest.Cluster) { c.Gate = gate })
		early, late := make(chan error), make(chan error)
		go func() { early <- may(t, r, "s", acl.AgentRead) }()
		synctest.Wait()
		c.Set("s", mayRead)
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
		c := serverstest.New(t)
		ends := time.Now().Add(5 * time.Second)
		c.Set("s", mayRead).ExpirationTime = &ends
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		wantMay(t, r, "s")
		backoff.For(t.Context(), 6*time.Second)
		wantMay(t, r, "s") // this agent's clock may be ahead
		if n := c.Count(resolvePath); n != 2 {
			t.Errorf("%d questions", n)
		}
		c.With(func(c *serverstest.Cluster) { c.Down[""] = true })
		if err := may(t, r, "s", acl.AgentRead); err == nil {
			t.Error("an expired token works while no server can be asked")
		}
	})
}

func TestResolver_LeaderElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		c.Set("s", mayRead)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		c.With(func(c *serverstest.Cluster) { c.Failure = "No cluster leader" })
		got := make(chan error)
		go func() { got <- may(t, r, "s", acl.AgentRead) }()
		backoff.For(t.Context(), 4*time.Second)
		c.With(func(c *serverstest.Cluster) { c.Failure = "" })
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}

func TestResolver_LongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		c.With(func(c *serverstest.Cluster) { c.Down[""] = true })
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
		c := serverstest.New(t)
		c.With(func(c *serverstest.Cluster) { c.Down[""] = true })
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
		r := newResolver(serverstest.New(t), DownExtendCache, &testkit.Buffer{})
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
		r := newResolver(serverstest.New(t), DownExtendCache, &testkit.Buffer{})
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
			c := serverstest.New(t)
			r := newResolver(c, DownExtendCache, &testkit.Buffer{})
			r.Recovery = func() logging.Secret { return "" }
			c.Set(acl.AnonymousSecret, "")
			if err := may(t, r, "", acl.AgentWrite); err == nil || !strings.Contains(err.Error(), "accessor-anonymous") {
				t.Errorf("got %v", err)
			}
		})
	})
}

// answered returns the error for a server's response, as sent by an earlier release.
func answered(code int, text string) error {
	return &apiclient.ResponseError{StatusError: api.StatusError{Code: code, Body: text}}
}

func TestResolver_ErrorText(t *testing.T) {
	const text = "ACL system must be bootstrapped before making any requests that require authorization: ACL not found"
	for _, convert := range []func(error) error{servers.TokenNotFound, servers.WithKind} {
		err := convert(answered(http.StatusForbidden, text))
		if err == nil || err.Error() != text || !errors.Is(err, acl.ErrNotFound) || errs.KindOf(err) != errs.Denied {
			t.Errorf("got %v", err)
		}
	}
	for _, other := range []error{
		answered(http.StatusForbidden, "Permission denied"),
		answered(http.StatusInternalServerError, "ACL not found"),
		serverstest.ErrRefused,
	} {
		if err := servers.TokenNotFound(other); err != nil {
			t.Errorf("%v is taken for %v", other, err)
		}
	}
}

func TestResolver_CacheSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serverstest.New(t)
		r, stop := newConnectedResolver(t, c, DownExtendCache)
		defer stop()
		for i := range maxCached + 100 {
			secret := fmt.Sprint("s", i)
			c.Set(secret, mayRead)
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
		c := serverstest.New(t)
		const tokens = 20
		for i := range tokens {
			c.Set(fmt.Sprint("s", i), mayRead)
		}
		out := &testkit.Buffer{}
		r := newResolver(c, DownExtendCache, out)
		stop := serverstest.Run(t, r.Run)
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
				c.Set(fmt.Sprint("s", i%tokens), mayRead)
			}
		})
		callers.Wait()
		stop()
		if strings.Contains(out.String(), "s19") {
			t.Errorf("a secret is in the log: %s", out)
		}
	})
}

// A task logs in again before its token expires, or after an outage. Its proxy continues with the first token, unless that
// was deleted.
func TestResolver_ExpiredTokenIsReplaced(t *testing.T) {
	for _, order := range []string{"replaced, expired", "expired, replaced", "replaced, deleted, expired"} {
		t.Run(order, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := serverstest.New(t)
				r, stop := newConnectedResolver(t, c, DownExtendCache)
				defer stop()
				login := func(n int) logging.Secret {
					token := c.Set(fmt.Sprint(n), mayRead)
					expiry := time.Now().Add(time.Minute)
					c.With(func(*serverstest.Cluster) { token.ExpirationTime = &expiry })
					wantMay(t, r, fmt.Sprint(n))
					return logging.Secret(fmt.Sprint(n))
				}
				current := login(0)
				for n := 1; n <= 2*maxReplacements; n++ {
					old := current
					for step := range strings.SplitSeq(order, ", ") {
						switch step {
						case "replaced":
							current = login(n)
							r.ReplaceToken(old, current)
						case "expired":
							backoff.For(t.Context(), time.Minute)
							fallthrough
						case "deleted":
							c.Revoke(old.Reveal())
							synctest.Wait()
						}
					}
					want := current
					if strings.Contains(order, "deleted") {
						want = "0"
					}
					if got := r.CurrentToken("0"); got != want {
						t.Fatalf("after login %d: CurrentToken = %s, want %s", n, got.Reveal(), want.Reveal())
					}
				}
			})
		})
	}
}
