package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/internal/task/tasktoken"
	"github.com/lictor/lictor/test/support/testkit"
)

// resumed returns a task as health-sync finds it, which polls fast.
func resumed(w *tasktest.World, config string) *Task {
	w.T.Helper()
	env := w.TaskEnv(config)
	env.Config.Proxy.HealthCheckPort = cmp.Or(env.Config.Proxy.HealthCheckPort, testkit.FreePort(w.T))
	s, err := New(env)
	if err == nil {
		err = s.Resume(w.T.Context(), w.T.Context())
	}
	if err != nil {
		w.T.Fatal(err)
	}
	s.waits = backoff.Backoff{First: time.Millisecond, Last: time.Millisecond}
	return s
}

// stopNow runs a task that has received SIGTERM.
func stopNow(t *testing.T, s *Task) error {
	serving, stop := context.WithCancel(t.Context())
	stop()
	return s.Run(t.Context(), serving, func(context.Context) {})
}

// serveInBackground runs a task until the test ends.
func serveInBackground(t *testing.T, s *Task) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { s.serve(t.Context(), t.Context(), func(context.Context) {}) })
}

// The task checks the catalog at the end of the outage, not only at the next interval.
func TestHealthSync_ServersRebuiltWithoutData(t *testing.T) {
	w := tasktest.New(t)
	var rebuilt atomic.Bool
	w.Answer = func(r *http.Request, _ string) (int, any) {
		switch {
		case r.URL.Path == "/v1/connect/ca/roots" && rebuilt.CompareAndSwap(false, true):
			return 500, "no leader"
		case r.URL.Path == "/v1/txn" && rebuilt.Load():
			return 409, map[string]any{}
		}
		return 200, map[string]any{}
	}
	s := resumed(w, w.DataplaneConfig(`,"service":{"name":"shop","port":0}`))
	s.checkInterval = time.Hour
	ctx, stop := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	tasks.Go(func() { s.recoverFromOutages(ctx) })
	tasks.Go(func() { s.reportHealth(ctx, nil) })
	for !strings.HasPrefix(w.Next(), "PUT /v1/txn") {
	}
	for !strings.HasPrefix(w.Next(), "PUT /v1/catalog/register") {
	}
	stop()
	tasks.Wait()
}

// Servers can be restored to a state from before the login of the task.
func TestHealthSync_TokenLostByServers(t *testing.T) {
	w := tasktest.New(t)
	logins := 0
	w.Answer = func(r *http.Request, _ string) (int, any) {
		switch {
		case r.URL.Path == "/v1/acl/login":
			logins++
			return 200, map[string]any{"SecretID": fmt.Sprint("token-", logins)}
		case r.Header.Get("X-Consul-Token") == "token-1":
			return 403, "ACL not found"
		case r.URL.Path == "/v1/txn":
			return 409, map[string]any{}
		}
		return 200, true
	}
	s := resumed(w, w.DataplaneConfig(tasktest.LoginJSON(w)+`,"service":{"name":"shop","port":0}`))
	s.checkInterval = 0
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.reportHealth(ctx, nil)
	}()
	for !strings.HasPrefix(w.Next(), "PUT /v1/catalog/register token-2") {
	}
	stop()
	<-done
}

func TestHealthSync_LogoutAfterDeniedDeregistration(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(r *http.Request, body string) (int, any) {
		if r.URL.Path == "/v1/txn" && !tasktest.IsRead(body) {
			return 409, map[string]any{}
		}
		if r.URL.Path == "/v1/catalog/deregister" {
			return 403, "Permission denied"
		}
		return 200, map[string]any{"SecretID": "made"}
	}
	s := resumed(w, w.DataplaneConfig(tasktest.LoginJSON(w)+`,"service":{"name":"shop","port":0}`))
	s.removal = 100 * time.Millisecond
	if err := stopNow(t, s); err == nil || !strings.Contains(err.Error(), "failed to deregister shop-0123abcd: ") {
		t.Errorf("got %v", err)
	}
	if all := w.RequestList(); !slices.ContainsFunc(all, func(r string) bool { return tasktest.Summarize(r) == "POST /v1/acl/logout made" }) {
		t.Errorf("no logout in %q", all)
	}
}

// A rejected update must not wait for the next periodic check.
func TestHealthSync_DeregisteredBeforeTheStart(t *testing.T) {
	for _, tc := range []struct {
		name   string
		status int
		body   string
	}{
		{"Lictor", 400, "Unknown service ID"},
		{"Consul with ACLs", 500, "rpc error making call: Unknown service ID 'shop' for check ID 'c'"},
		{"Consul without ACLs", 500, "failed inserting check: Missing service registration"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			lost := true
			w.Answer = func(r *http.Request, body string) (int, any) {
				switch {
				case r.URL.Path == "/v1/catalog/register" && strings.Contains(body, `"Service":{`):
					lost = false
				case lost && r.URL.Path == "/v1/catalog/register":
					return tc.status, tc.body
				case lost && r.URL.Path == "/v1/txn" && tasktest.IsRead(body):
					return 409, map[string]any{}
				}
				return 200, map[string]any{}
			}
			w.Set(taskenv.DataplaneContainer, "HEALTHY")
			s := resumed(w, w.DataplaneConfig(`,"service":{"name":"shop","port":0}`))
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { s.reportHealth(t.Context(), nil) })
			const update = "PUT /v1/catalog/register consul-dataplane=passing sidecar-proxy-consul-dataplane=passing"
			tasktest.ExpectWrites(t, w, update, tasktest.Registered("critical"))
		})
	}
}

// The servers create the token even if the client has canceled the login.
func TestHealthSync_StoppedDuringLogin(t *testing.T) {
	w := tasktest.New(t)
	w.Write(tasktoken.SharedFile, "shared")
	ctx, stop := context.WithCancel(t.Context())
	w.Answer = func(r *http.Request, _ string) (int, any) {
		switch r.URL.Path {
		case "/v1/acl/token/self":
			return 200, map[string]any{"CreateTime": time.Now().Add(-time.Hour), "ExpirationTime": time.Now().Add(time.Minute)}
		case "/v1/acl/token/renew":
			return 404, nil
		case "/v1/acl/login":
			stop()
		}
		return 200, map[string]any{"SecretID": "own"}
	}
	s := resumed(w, w.DataplaneConfig(tasktest.LoginJSON(w)+`,"service":{"name":"shop","port":0}`))
	if err := s.Run(t.Context(), ctx, func(context.Context) {}); err != nil {
		t.Error(err)
	}
	if got := tasktest.Summaries(w); !slices.Contains(got, "POST /v1/acl/logout own") {
		t.Errorf("requests = %q, want a logout of the new token", got)
	}
}
