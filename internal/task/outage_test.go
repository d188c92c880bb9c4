package task

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// At the end of an outage, a task with a client agent checks its tokens immediately, not only at the next renewal.
func TestRenewal_ServersRebuiltWithoutData(t *testing.T) {
	w := tasktest.New(t)
	w.Write(taskenv.ServiceTokenFile, "svc")
	var looks, rebuilt atomic.Int32
	w.Answer = func(r *http.Request, _ string) (int, any) {
		switch {
		case r.URL.Path == "/v1/connect/ca/roots" && looks.Load() > 0 && rebuilt.CompareAndSwap(0, 1):
			return http.StatusInternalServerError, "no leader"
		case r.URL.Path == "/v1/acl/token/self":
			looks.Add(1)
		}
		return http.StatusOK, map[string]any{"SecretID": "svc"}
	}
	s := newTestSyncer(w, fmt.Sprintf(`{"bootstrapDir":%q,"consulLogin":{"enabled":true}}`, w.Dir))
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.renewal().run(ctx) })
	for looks.Load() < 2 {
		if request := w.Next(); strings.HasPrefix(request, "PUT") {
			t.Errorf("unexpected %s", request)
		}
	}
	stop()
	running.Wait()
}
