package httpserver_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/raftnode"
)

// A server without a leader serves reads with ?cached from its own tables, as old as Cache-Control permits.
func TestCached_ServerWithoutLeader(t *testing.T) {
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
