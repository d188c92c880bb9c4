package task

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

func newTestSyncer(w *tasktest.World, configuration string) *syncer {
	w.T.Helper()
	in := inTask{taskenv.Env{Config: w.Config(configuration), Metadata: w.Metadata(), Log: w.Logger(), Getenv: func(string) string { return "" }}}
	s := &syncer{inTask: in, waits: backoff.Backoff{First: time.Millisecond, Last: time.Millisecond}, sent: map[string]string{}}
	var err error
	if s.Task, err = s.Metadata.Task(w.T.Context()); err != nil {
		w.T.Fatal(err)
	}
	if err := s.connect(); err != nil {
		w.T.Fatal(err)
	}
	return s
}

// healthRequest returns the expected request for the health of a container.
func healthRequest(container, status, seen string) string {
	return fmt.Sprintf("PUT /v1/agent/check/update/shop-0123abcd-%s-consul-ecs  "+
		`{"Status":"%s","Output":"ECS health status is \"%s\" for task \"shop-0123abcd-%[1]s-consul-ecs\""}`, container, status, seen)
}

func TestHealthSync_ContainerHealth(t *testing.T) {
	w := tasktest.New(t)
	w.Set("app", "UNKNOWN")
	s := newTestSyncer(w, `{"bootstrapDir":"/c","healthSyncContainers":["app","late"]}`)
	done := make(chan struct{})
	ctx, stop := taskenv.UntilTerminated(t.Context(), &command.Env{})
	go func() {
		s.reportHealth(ctx)
		close(done)
	}()
	expect := func(what, want string) {
		t.Helper()
		if got := w.Next(); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", what, got, want)
		}
	}
	expect("an unknown health is critical", healthRequest("app", "critical", "UNKNOWN"))
	expect("a container that is not there is critical, and said so once", healthRequest("late", "critical", "UNHEALTHY"))
	w.Set("app", "HEALTHY")
	expect("healthy", healthRequest("app", "passing", "HEALTHY"))
	w.Set("late", "HEALTHY")
	expect("it has started", healthRequest("late", "passing", "HEALTHY"))
	w.Set("app", "UNHEALTHY")
	expect("unhealthy", healthRequest("app", "critical", "UNHEALTHY"))
	stop()
	<-done
}

func TestHealthSync_RetriesUpdate(t *testing.T) {
	w := tasktest.New(t)
	w.Set("app", "HEALTHY")
	var failures atomic.Int32
	w.Answer = func(*http.Request, string) (int, any) {
		if failures.Add(1) <= 2 {
			return http.StatusInternalServerError, "down"
		}
		return http.StatusOK, nil
	}
	s := newTestSyncer(w, `{"bootstrapDir":"/c","healthSyncContainers":["app"]}`)
	done := make(chan struct{})
	ctx, stop := taskenv.UntilTerminated(t.Context(), &command.Env{})
	go func() {
		s.reportHealth(ctx)
		close(done)
	}()
	for range 3 {
		if got := w.Next(); got != healthRequest("app", "passing", "HEALTHY") {
			t.Errorf("got %s", got)
		}
	}
	w.Set("app", "UNKNOWN") // the third attempt succeeded, so only a change is sent
	if got := w.Next(); got != healthRequest("app", "critical", "UNKNOWN") {
		t.Errorf("got %s", got)
	}
	stop()
	<-done
}

// A pending update has to be complete before the checks become critical. Applied later, the update would set the checks
// to passing again.
func TestHealthSync_PendingUpdateAtShutdown(t *testing.T) {
	w := tasktest.New(t)
	w.Set("app", "HEALTHY")
	s := newTestSyncer(w, `{"bootstrapDir":"/c","healthSyncContainers":["app"]}`)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	w.Answer = func(*http.Request, string) (int, any) {
		stop()
		return http.StatusOK, nil
	}
	s.reportHealth(ctx)
	if s.sent["app"] != "HEALTHY" {
		t.Errorf("the agent was told %q; log:\n%s", s.sent, w.Log)
	}
}

func TestHealthSync_Shutdown(t *testing.T) {
	tests := []struct {
		name    string
		logouts []int // status codes of the logout responses, in order
		code    int
		want    []string
	}{
		{"both tokens are logged out", []int{200, 200}, 0, []string{"svc", "cli"}},
		{"a logout is repeated", []int{500, 200, 200}, 0, []string{"svc", "svc", "cli"}},
		{"an unknown token is logged out", []int{403, 200}, 0, []string{"svc", "cli"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			w.Set("app", "HEALTHY")
			w.Write(taskenv.ServiceTokenFile, "svc\n")
			w.Write(taskenv.ClientTokenFile, "cli")
			answers := tc.logouts
			w.Answer = func(r *http.Request, _ string) (int, any) {
				switch r.URL.Path {
				case "/v1/acl/logout":
					code := answers[0]
					answers = answers[1:]
					return code, map[int]any{200: nil, 500: "No cluster leader", 403: "ACL not found"}[code]
				case "/v1/acl/token/self":
					return http.StatusOK, map[string]any{"SecretID": "x"}
				}
				return http.StatusOK, nil
			}
			signals := make(chan os.Signal, 1)
			env := w.Env(fmt.Sprintf(`{"bootstrapDir":%q,"healthSyncContainers":["app"],"consulLogin":{"enabled":true}}`, w.Dir), signals)
			code := make(chan int)
			go func() { code <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
			for !strings.Contains(w.Next(), `"Status":"passing"`) {
			}
			signals <- syscall.SIGTERM
			if got := <-code; got != tc.code {
				t.Errorf("exit code %d:\n%s", got, w.Log)
			}
			var after []string
			critical := false
			for _, r := range w.RequestList() {
				if strings.Contains(r, `"Status":"critical"`) {
					critical = true
				}
				if strings.HasPrefix(r, "PUT /v1/acl/logout ") || strings.HasPrefix(r, "POST /v1/acl/logout ") {
					if !critical {
						t.Error("logged out before the checks were critical")
					}
					after = append(after, strings.Fields(r)[2])
				}
			}
			if strings.Join(after, " ") != strings.Join(tc.want, " ") {
				t.Errorf("logouts of %q, want %q", after, tc.want)
			}
		})
	}
}

func TestHealthSync_DelayedMetadata(t *testing.T) {
	w := tasktest.New(t)
	w.Set("app", "HEALTHY")
	w.Silent = 2
	signals := make(chan os.Signal, 1)
	env := w.Env(fmt.Sprintf(`{"bootstrapDir":%q,"healthSyncContainers":["app"]}`, w.Dir), signals)
	code := make(chan int)
	go func() { code <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
	for _, want := range []string{"no metadata", "no metadata", healthRequest("app", "passing", "HEALTHY")} {
		if got := w.Next(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	signals <- syscall.SIGTERM
	if got := <-code; got != 0 {
		t.Errorf("exit code %d:\n%s", got, w.Log)
	}
}

func TestHealthSync_StoppedBeforeMetadata(t *testing.T) {
	w := tasktest.New(t)
	w.Silent = -1
	w.Write(taskenv.ServiceTokenFile, "svc")
	w.Write(taskenv.ClientTokenFile, "cli")
	signals := make(chan os.Signal, 1)
	env := w.Env(fmt.Sprintf(`{"bootstrapDir":%q,"healthSyncContainers":["app"],"consulLogin":{"enabled":true}}`, w.Dir), signals)
	code := make(chan int)
	go func() { code <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
	w.Next()
	signals <- syscall.SIGTERM
	if got := <-code; got != 0 {
		t.Errorf("exit code %d:\n%s", got, w.Log)
	}
	for _, token := range []string{"svc", "cli"} {
		if !slices.ContainsFunc(w.RequestList(), func(r string) bool {
			return strings.HasPrefix(r, "POST /v1/acl/logout "+token) || strings.HasPrefix(r, "PUT /v1/acl/logout "+token)
		}) {
			t.Errorf("no logout of %s in %q", token, w.RequestList())
		}
	}
}

func TestHealthSync_LogoutWithoutTokenFile(t *testing.T) {
	w := tasktest.New(t)
	w.Write(taskenv.ServiceTokenFile, "svc")
	s := newTestSyncer(w, fmt.Sprintf(`{"bootstrapDir":%q,"consulLogin":{"enabled":true}}`, w.Dir))
	err := s.shutdown(t.Context())
	if err == nil || !strings.Contains(err.Error(), "creating client for logout: ") || strings.Count(err.Error(), "\n") != 0 {
		t.Errorf("got %v", err)
	}
}

func TestHealthSync_RenewsTokens(t *testing.T) {
	now := time.Now()
	in := func(d time.Duration) string { return now.Add(d).Format(time.RFC3339Nano) }
	token := func(created, expires time.Duration) any {
		return map[string]any{"SecretID": "svc", "CreateTime": in(created), "ExpirationTime": in(expires)}
	}
	tests := []struct {
		name     string
		self     any
		renew    int
		requests int
		err      string
		least    time.Duration
	}{
		{"a token without expiration", map[string]any{"SecretID": "svc", "CreateTime": in(0)}, 200, 1, "", time.Minute},
		{"a new token", token(-time.Minute, time.Hour), 200, 1, "", 15 * time.Minute},
		{"a token in the middle of its lifetime", token(-40*time.Minute, 20*time.Minute), 200, 2, "", 15 * time.Minute},
		{"a token at the end of its lifetime", token(-40*time.Minute, 20*time.Minute), 403, 2, "login: ", 0},
		{"servers that cannot renew", token(-40*time.Minute, 20*time.Minute), 405, 2, "login: ", 0},
		{"servers that are down", token(-40*time.Minute, 20*time.Minute), 500, 2, "500", 0},
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			w.Write(taskenv.ServiceTokenFile, "svc")
			w.Answer = func(r *http.Request, _ string) (int, any) {
				if r.URL.Path == "/v1/acl/token/self" {
					return 200, tc.self
				}
				if tc.renew != 200 {
					return tc.renew, "no"
				}
				return 200, token(-40*time.Minute, time.Hour)
			}
			s := newTestSyncer(w, fmt.Sprintf(`{"bootstrapDir":%q,"consulLogin":{"enabled":true}}`, w.Dir))
			wait, err := s.renewal().renewIfDue(t.Context(), taskenv.ServiceTokenFile)
			if tc.err == "" && (err != nil || wait < tc.least) || tc.err != "" && (err == nil || !strings.Contains(err.Error(), tc.err)) {
				t.Errorf("look again in %v, %v", wait, err)
			}
			if len(w.RequestList()) != tc.requests {
				t.Errorf("%d requests: %q", len(w.RequestList()), w.RequestList())
			}
		})
	}
}

// A client token that cannot be renewed is replaced by a login with the same auth method.
func TestRenewal_LoginWithTheSameMethod(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIAEXAMPLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	w := tasktest.New(t)
	w.Write(taskenv.ServiceTokenFile, "svc")
	w.Write(taskenv.ClientTokenFile, "old")
	w.Answer = func(r *http.Request, body string) (int, any) {
		switch r.URL.Path {
		case "/v1/acl/token/self":
			now := time.Now()
			return 200, map[string]any{"AuthMethod": "clients", "CreateTime": now.Add(-time.Hour), "ExpirationTime": now.Add(time.Second)}
		case "/v1/acl/login":
			if !strings.Contains(body, `"AuthMethod":"clients"`) {
				t.Errorf("login with %s", body)
			}
			return 200, map[string]any{"SecretID": "new"}
		case "/v1/acl/token/renew":
			return 403, "no"
		}
		return 200, nil
	}
	s := newTestSyncer(w, fmt.Sprintf(`{"bootstrapDir":%q,"consulLogin":{"enabled":true,"includeEntity":false}}`, w.Dir))
	if _, err := s.renewal().renewIfDue(t.Context(), taskenv.ClientTokenFile); err != nil {
		t.Fatal(err)
	}
	if token, err := taskenv.ReadToken(w.Dir, taskenv.ClientTokenFile); err != nil || token.Reveal() != "new" {
		t.Errorf("the file has another token: %v", err)
	}
}

// If the agent does not respond right after a login, it gets the new token later. The old token expires.
func TestRenewal_SetsTheAgentToken(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIAEXAMPLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	w := tasktest.New(t)
	w.Write(taskenv.ServiceTokenFile, "svc")
	w.Write(taskenv.ClientTokenFile, "old")
	const away = 3 // number of failed requests to the agent
	asked := 0
	w.Answer = func(r *http.Request, body string) (int, any) {
		created := time.Now()
		switch r.URL.Path {
		case "/v1/acl/token/self":
			if r.Header.Get("X-Consul-Token") == "old" {
				created = created.Add(-50 * time.Minute)
			}
		case "/v1/acl/login":
		case "/v1/agent/token/agent":
			if asked++; asked <= away || !strings.Contains(body, "new") {
				return http.StatusInternalServerError, "not yet"
			}
			return http.StatusOK, nil
		default:
			return http.StatusMethodNotAllowed, "no"
		}
		return http.StatusOK, map[string]any{"SecretID": "new", "CreateTime": created, "ExpirationTime": created.Add(time.Hour)}
	}
	s := newTestSyncer(w, fmt.Sprintf(`{"bootstrapDir":%q,"consulLogin":{"enabled":true,"includeEntity":false}}`, w.Dir))
	r := s.renewal()
	for {
		if wait, err := r.renewIfDue(t.Context(), taskenv.ClientTokenFile); err == nil {
			if asked != away+1 {
				t.Errorf("the agent was asked %d times, and the token is looked at again in %v", asked, wait)
			}
			return
		}
	}
}

// Tokens without renewal by the servers are replaced after a third of the lifetime, independent of the task's clock.
func TestRenewal_WrongClock(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "AKIAEXAMPLE")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	const life = time.Hour
	for _, tc := range []struct {
		name   string
		behind time.Duration // offset of the servers' clock
		age    time.Duration // age of the first token
		logins int
	}{
		{"both are right, a new token", 0, time.Minute, 0},
		{"the task's is ahead, a new token", 24 * time.Hour, time.Minute, 0},
		{"the task's is ahead, an old token", 24 * time.Hour, life / 2, 1},
		{"the task's is behind, an old token", -24 * time.Hour, life / 2, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			w.ClockOffset = tc.behind
			w.Write(taskenv.ServiceTokenFile, "svc")
			logins, registered := 0, 0
			w.Answer = func(r *http.Request, _ string) (int, any) {
				created := time.Now().Add(-tc.behind)
				switch r.URL.Path {
				case "/v1/acl/login":
					logins++
				case "/v1/acl/token/self":
					created = created.Add(-tc.age)
				case "/v1/agent/service/register": // registers the service again with the new token
					if r.Header.Get("X-Consul-Token") == "new" {
						registered++
					}
					return http.StatusOK, nil
				default:
					return http.StatusMethodNotAllowed, "no"
				}
				return http.StatusOK, map[string]any{"SecretID": "new", "CreateTime": created, "ExpirationTime": created.Add(life)}
			}
			s := newTestSyncer(w, fmt.Sprintf(`{"bootstrapDir":%q,"consulLogin":{"enabled":true,"includeEntity":false}}`, w.Dir))
			wait, err := s.renewal().renewIfDue(t.Context(), taskenv.ServiceTokenFile)
			if err != nil || wait < life/4 || wait > life/2 || logins != tc.logins || registered != 2*logins {
				t.Errorf("%d logins, %d registrations, look again in %v, %v", logins, registered, wait, err)
			}
		})
	}
}
