package proxyfeed_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A change of endpoints can reach every sidecar. None looks up its token or watches its rows anew, and no builder compares settings.
func TestProxyFeed_WorkForEndpoints(t *testing.T) {
	w := newProxied(t)
	w.instance("n1", "127.0.0.1", "api", catalog.Passing)
	f := w.feed(w.Caller(tenancy.Default, webRules), sidecar("api"))
	first := next(t, f)
	lookups := func() uint64 {
		hits, misses := w.Backend.Resolver.Stats()
		return hits + misses
	}

	watches := map[any]bool{}
	for n := range 3 {
		w.instance("n1", fmt.Sprint("127.0.1.", n+1), "api", catalog.Passing)
		before := lookups()
		s := next(t, f)
		if got := lookups() - before; got != 0 {
			t.Errorf("change %d took %d lookups of a token, want 0", n, got)
		}
		if s.Common.Settings != first.Common.Settings {
			t.Errorf("change %d has the settings of revision %d, want %d", n, s.Common.Settings, first.Common.Settings)
		}
		watches[f.Watch()] = true
	}
	if len(watches) != 1 {
		t.Errorf("the feed has watched its rows %d times, want once", len(watches))
	}

	w.Put(configentry.Service{Name: "web", Scope: tenancy.Default}, configentry.Source{Name: "shop", Action: configentry.Allow})
	if s := next(t, f); s.Common.Settings == first.Common.Settings {
		t.Error("a new intention has kept the revision of the settings")
	}
}

// An expiry changes no row, and the clock can reach it before the timer of the watch does.
func TestProxyFeed_EndpointsAfterExpiry(t *testing.T) {
	w := newProxied(t)
	policy := w.Policy(tenancy.Default, "web", webRules)
	token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: policy.ID}}, ExpirationTime: new(w.Clock.Add(time.Hour))})
	f := w.feed(w.Resolve(token.SecretID), sidecar("api"))
	next(t, f)
	w.instance("n1", "127.0.0.1", "api", catalog.Passing)
	next(t, f)

	w.instance("n1", "127.0.0.2", "api", catalog.Passing)
	f.Woken() // waits for the group, which reads the clock
	w.Clock = w.Clock.Add(2 * time.Hour)
	ctx, cancel := context.WithTimeout(apitest.Ctx, 30*time.Second)
	defer cancel()
	if s, err := f.Next(ctx); errs.KindOf(err) != errs.Denied {
		t.Errorf("Next() = %v, %v, want a denial", s, err)
	}
}
