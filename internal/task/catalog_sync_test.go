package task

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// summarizeRequest returns the services and checks in a request in a short form.
func summarizeRequest(request string) string {
	start := strings.IndexAny(request, "[{")
	if start < 0 {
		return strings.TrimSpace(request)
	}
	words, body := strings.Fields(request[:start]), []byte(request[start:])
	addCheck := func(c *api.HealthCheck) {
		words = append(words, strings.TrimPrefix(c.CheckID, "shop-0123abcd-")+"="+c.Status)
	}
	var update struct {
		ServiceID string
		Checks    api.HealthChecks
	}
	var ops api.TxnOps
	if json.Unmarshal(body, &ops) != nil && json.Unmarshal(body, &update) == nil {
		words = append(words, strings.Fields(strings.TrimSuffix(update.ServiceID, "-0123abcd"))...)
	}
	for _, c := range update.Checks {
		addCheck(c)
	}
	for _, op := range ops {
		if op.Service != nil {
			words = append(words, string(op.Service.Verb)+":"+strings.Replace(op.Service.Service.ID, "-0123abcd", "", 1))
		} else if op.Check.Verb == api.CheckSet {
			addCheck(&op.Check.Check)
		}
	}
	return strings.Join(words, " ")
}

// deregistered returns the summary of the deregistration of shop.
func deregistered(token string) string {
	return "PUT /v1/txn " + token + " delete:shop delete:shop-sidecar-proxy"
}

// registered returns the summary of a registration of shop without a token.
func registered(status string) string {
	return "PUT /v1/txn set:shop consul-dataplane=" + status + " set:shop-sidecar-proxy sidecar-proxy-consul-dataplane=" + status
}

// isRead reports whether a request changes nothing.
func isRead(request string) bool {
	return strings.HasPrefix(request, "GET ") || strings.Contains(request, `"Verb":"get"`)
}

// expectWrites waits for the next requests that are no reads, and compares their summaries.
func expectWrites(t *testing.T, w *tasktest.World, writes ...string) {
	t.Helper()
	for _, want := range writes {
		got := w.Next()
		for isRead(got) {
			got = w.Next()
		}
		if got = summarizeRequest(got); got != want {
			t.Fatalf("got %q, want %q; log:\n%s", got, want, w.Log)
		}
	}
}

func TestHealthSync_WithoutAgent(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(r *http.Request, _ string) (int, any) {
		if r.URL.Path == "/v1/acl/login" {
			return 200, map[string]any{"SecretID": "made"}
		}
		return 200, map[string]any{} // a token without expiration
	}
	w.Set("app", "UNKNOWN")
	w.Set(taskenv.DataplaneContainer, "HEALTHY")
	signals := make(chan os.Signal, 1)
	env := w.Env(w.DataplaneConfig(loginJSON(w)+`,"service":{"name":"shop","port":0},"healthSyncContainers":["app"]`), signals)
	done := make(chan int, 1)
	go func() { done <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
	expect := func(want ...string) { expectWrites(t, w, want...) }
	expect("POST /v1/acl/login",
		"PUT /v1/catalog/register made app=critical consul-dataplane=critical sidecar-proxy-consul-dataplane=critical")
	w.Set("app", "HEALTHY")
	expect("PUT /v1/catalog/register made app=passing consul-dataplane=passing sidecar-proxy-consul-dataplane=passing")
	signals <- syscall.SIGTERM
	expect("PUT /v1/catalog/register made app=critical consul-dataplane=critical sidecar-proxy-consul-dataplane=critical")
	w.Mu.Lock()
	w.Stopped = true
	w.Mu.Unlock()
	expect(deregistered("made"), "POST /v1/acl/logout made")
	if code := <-done; code != 0 {
		t.Errorf("exit code %d:\n%s", code, w.Log)
	}
}

// SIGTERM may arrive before health-sync has read the metadata, when mesh-init has already registered the task.
func TestHealthSync_StoppedImmediately(t *testing.T) {
	w := tasktest.New(t)
	w.Silent = -1
	w.Stopped = true
	signals := make(chan os.Signal, 1)
	env := w.Env(w.DataplaneConfig(`,"gateway":{"kind":"mesh-gateway","name":"edge"}`), signals)
	done := make(chan int, 1)
	go func() { done <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
	w.Next()
	signals <- syscall.SIGTERM
	w.Mu.Lock()
	w.Silent = 0
	w.Mu.Unlock()
	if code := <-done; code != 0 {
		t.Errorf("exit code %d:\n%s", code, w.Log)
	}
	all := w.RequestList()
	if last := summarizeRequest(all[len(all)-1]); last != "PUT /v1/txn delete:edge" {
		t.Errorf("got %q", last)
	}
}

func TestHealthSync_LostRegistration(t *testing.T) {
	w := tasktest.New(t)
	lost := false
	w.Answer = func(_ *http.Request, body string) (int, any) {
		if !isRead(body) {
			return 200, true
		}
		for _, check := range []string{"shop-0123abcd-consul-dataplane", "shop-0123abcd-sidecar-proxy-consul-dataplane"} {
			if !strings.Contains(body, `"get"`) || !strings.Contains(body, check) {
				t.Errorf("%s does not read %s", body, check)
			}
		}
		if lost {
			return 409, map[string]any{"Errors": []any{map[string]any{"OpIndex": 0, "What": "check not found"}}}
		}
		return 200, map[string]any{}
	}
	config := w.Config(w.DataplaneConfig(`,"service":{"name":"shop","port":0}`))
	s := newCatalogSync(inTask{taskenv.Env{Config: config, Log: w.Logger(), Getenv: w.Env("", nil).Getenv}})
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	healthy := func(string) string { return "HEALTHY" }
	const update = "PUT /v1/catalog/register consul-dataplane=passing sidecar-proxy-consul-dataplane=passing"
	for _, step := range []struct {
		name string
		lost bool
		want []string // expected writes
	}{
		{"at the start", false, []string{update}},
		{"nothing has changed", false, nil},
		{"the catalog is empty", true, []string{registered("passing")}},
	} {
		lost = step.lost
		before := len(w.RequestList())
		if err := errors.Join(s.restore(t.Context()), s.sendChecks(t.Context(), healthy)); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, request := range w.RequestList()[before:] {
			if !isRead(request) {
				got = append(got, strings.Join(strings.Fields(summarizeRequest(request)), " "))
			}
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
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
	config := w.Config(w.DataplaneConfig(`,"service":{"name":"shop","port":0}`))
	s := newCatalogSync(inTask{taskenv.Env{Config: config, Log: w.Logger(), Getenv: w.Env("", nil).Getenv}})
	s.waits, s.checkInterval = backoff.Backoff{First: time.Millisecond, Last: time.Millisecond}, time.Hour
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	tasks.Go(func() { s.watchOutages(ctx) })
	tasks.Go(func() { s.reportHealth(ctx) })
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
	config := w.Config(w.DataplaneConfig(loginJSON(w) + `,"service":{"name":"shop","port":0}`))
	s := newCatalogSync(inTask{taskenv.Env{Config: config, Log: w.Logger(), Getenv: w.Env("", nil).Getenv}})
	s.waits, s.checkInterval = backoff.Backoff{First: time.Millisecond, Last: time.Millisecond}, 0
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.reportHealth(ctx)
	}()
	for !strings.HasPrefix(w.Next(), "PUT /v1/catalog/register token-2") {
	}
	stop()
	<-done
}

func TestHealthSync_LogoutAfterDeniedDeregistration(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(r *http.Request, body string) (int, any) {
		if r.URL.Path == "/v1/txn" && !isRead(body) {
			return 409, map[string]any{}
		}
		if r.URL.Path == "/v1/catalog/deregister" {
			return 403, "Permission denied"
		}
		return 200, map[string]any{"SecretID": "made"}
	}
	config := w.Config(w.DataplaneConfig(loginJSON(w) + `,"service":{"name":"shop","port":0}`))
	s := newCatalogSync(inTask{taskenv.Env{Config: config, Log: w.Logger(), Getenv: w.Env("", nil).Getenv}})
	s.removal = 100 * time.Millisecond
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.shutdown(t.Context()); err == nil || !strings.Contains(err.Error(), "failed to deregister shop-0123abcd: ") {
		t.Errorf("got %v", err)
	}
	if all := w.RequestList(); !slices.ContainsFunc(all, func(r string) bool { return summarizeRequest(r) == "POST /v1/acl/logout made" }) {
		t.Errorf("no logout in %q", all)
	}
}

// A failed update may have been applied, so the last status on the servers is unknown.
func TestHealthSync_UpdateWithoutAnAnswer(t *testing.T) {
	w := tasktest.New(t)
	fails, lost := false, false
	w.Answer = func(r *http.Request, body string) (int, any) {
		switch {
		case fails && r.URL.Path == "/v1/catalog/register":
			return 500, "timeout"
		case lost && isRead(body):
			return 409, map[string]any{}
		}
		return 200, true
	}
	config := w.Config(w.DataplaneConfig(`,"service":{"name":"shop","port":0}`))
	s := newCatalogSync(inTask{taskenv.Env{Config: config, Log: w.Logger(), Getenv: w.Env("", nil).Getenv}})
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	tell := func(health string) error { return s.sendChecks(t.Context(), func(string) string { return health }) }
	last := func() string {
		all := w.RequestList()
		return strings.Join(strings.Fields(summarizeRequest(all[len(all)-1])), " ")
	}
	fail := func() {
		t.Helper()
		fails = true
		if err := tell(unhealthy); err == nil {
			t.Fatal("the update succeeds")
		}
		fails = false
	}
	if err := tell("HEALTHY"); err != nil {
		t.Fatal(err)
	}
	fail()
	const passing = "PUT /v1/catalog/register consul-dataplane=passing sidecar-proxy-consul-dataplane=passing"
	if err := tell("HEALTHY"); err != nil || last() != passing {
		t.Errorf("healthy again: the last request is %q, %v", last(), err)
	}
	fail()
	lost = true
	if err := s.restore(t.Context()); err != nil || last() != registered("critical") {
		t.Errorf("an unhealthy task that the catalog has lost: the last request is %q, %v", last(), err)
	}
}

func TestHealthSync_SIGTERMWhileTheTaskIsRegisteredAgain(t *testing.T) {
	w := tasktest.New(t)
	ctx, stop := context.WithCancel(t.Context())
	w.Answer = func(r *http.Request, _ string) (int, any) {
		if r.URL.Path == "/v1/txn" {
			return 409, map[string]any{}
		}
		stop()
		return 200, true
	}
	config := w.Config(w.DataplaneConfig(`,"service":{"name":"shop","port":0}`))
	s := newCatalogSync(inTask{taskenv.Env{Config: config, Log: w.Logger(), Getenv: w.Env("", nil).Getenv}})
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.restore(ctx); err != nil {
		t.Errorf("a registration is canceled, which a server may apply later: %v", err)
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
				case lost && r.URL.Path == "/v1/txn" && isRead(body):
					return 409, map[string]any{}
				}
				return 200, map[string]any{}
			}
			w.Set(taskenv.DataplaneContainer, "HEALTHY")
			s := newCatalogSync(taskWith(t, w, w.DataplaneConfig(`,"service":{"name":"shop","port":0}`)))
			if err := s.connect(t.Context()); err != nil {
				t.Fatal(err)
			}
			s.waits = backoff.Backoff{First: time.Millisecond, Last: time.Millisecond}
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { s.reportHealth(t.Context()) })
			const update = "PUT /v1/catalog/register consul-dataplane=passing sidecar-proxy-consul-dataplane=passing"
			expectWrites(t, w, update, registered("critical"))
		})
	}
}

// An operator deregisters a task and then stops it. The servers deny each write for a missing service.
func TestHealthSync_DeregisteredBeforeTheStop(t *testing.T) {
	const update = "PUT /v1/catalog/register consul-dataplane=critical sidecar-proxy-consul-dataplane=critical"
	w := tasktest.New(t)
	w.Stopped = true
	var lost atomic.Bool
	w.Answer = func(r *http.Request, body string) (int, any) {
		switch {
		case !lost.Load() || strings.Contains(body, `"Verb":"set"`):
			lost.Store(false)
			return 200, map[string]any{"Results": []any{map[string]any{"Service": map[string]any{"ID": "shop-0123abcd-sidecar-proxy"}}}}
		case r.URL.Path == "/v1/txn":
			return 409, map[string]any{}
		}
		return 403, "Permission denied: lacks permission 'node:write'"
	}
	s := newCatalogSync(taskWith(t, w, w.DataplaneConfig(`,"service":{"name":"shop","port":0}`)))
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	lost.Store(true)
	s.drain(t.Context())
	var got []string
	for _, request := range slices.DeleteFunc(w.RequestList(), isRead) {
		got = append(got, summarizeRequest(request))
	}
	if want := []string{update, registered("critical"), update}; !slices.Equal(got, want) {
		t.Errorf("writes of drain() = %q, want %q", got, want)
	}
	lost.Store(true)
	if err := s.shutdown(t.Context()); err != nil {
		t.Errorf("shutdown() = %v", err)
	}
}
