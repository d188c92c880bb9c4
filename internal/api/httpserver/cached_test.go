//go:build ci || release

package httpserver_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/test/support/tier"
)

// A server without a leader serves reads with ?cached from its own tables, as old as Cache-Control permits.
func TestCached_ServerWithoutLeader(t *testing.T) {
	tier.In(t, "ci:long")
	down := false
	w := routestest.NewWorld(t, func(s *routestest.Served) {
		s.All.Backend.Contact = func() (bool, time.Duration) { return !down, 20 * time.Second }
		s.All.Backend.WaitConsistent = func(context.Context, operation.Read) error {
			if down {
				return raftnode.ErrNoLeader
			}
			return nil
		}
	})
	w.Must("POST", "/v1/query", `{"Name":"web","Service":{"Service":"web"}}`, nil)
	down = true
	for _, test := range []struct {
		target, control string
		code            int
	}{
		{"/v1/health/service/web?cached", "", http.StatusOK},
		{"/v1/query/web/execute?cached", "", http.StatusOK},
		{"/v1/query/web/execute?cached", "max-age=30", http.StatusOK},
		{"/v1/query/web/execute?cached", "max-age=10", http.StatusInternalServerError},
		{"/v1/query/web/execute?cached", "max-age=10 stale-if-error=30", http.StatusOK},
		{"/v1/query/web/execute?cached", "must-revalidate", http.StatusInternalServerError},
		{"/v1/query/web/execute?cached", "must-revalidate, stale-if-error=30", http.StatusOK},
		{"/v1/query/web/execute?cached", "max-age=30.5", http.StatusInternalServerError},
		{"/v1/query/web/execute?cached", "max-age=30.5, stale-if-error=30", http.StatusOK},
		{"/v1/query/web/execute", "", http.StatusInternalServerError},
	} {
		rec := w.Call("GET", test.target, "", routestest.AsManagement, "Cache-Control: "+test.control)
		if rec.Code != test.code || rec.Code == http.StatusOK && rec.Header().Get("Age") != "20" {
			t.Errorf("%s with %q: %d %s, age %q", test.target, test.control, rec.Code, rec.Body, rec.Header().Get("Age"))
		}
	}
}

// unverifyingResolver is the resolver of a client agent whose servers have no leader.
type unverifyingResolver struct{ httpserver.Resolver }

func (unverifyingResolver) Resolve(context.Context, logging.Secret) (acl.Caller, error) {
	return acl.Caller{}, reason.With(reason.TokenUnverified, errs.New(errs.Unavailable, "cannot verify the token"))
}

// A token that a client agent cannot verify gets no cached or filtered response. A server may still serve its read.
func TestCached_UnverifiedToken(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t, func(s *routestest.Served) {
		s.Resolver = unverifyingResolver{s.Resolver}
		s.Forward = &fakeForward{}
		s.Cache = struct{ httpserver.ReadCache }{} // panics if it is used
	})
	for target, want := range map[string]int{
		"/v1/health/service/web?cached&stale": http.StatusTeapot, // forwarded
		"/v1/agent/services":                  http.StatusServiceUnavailable,
	} {
		if rec := w.Call("GET", target, "", routestest.AsManagement); rec.Code != want {
			t.Errorf("GET %s = %d %s, want %d", target, rec.Code, rec.Body, want)
		}
	}
}
