package task

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/internal/task/tasktoken"
	"github.com/lictor/lictor/test/support/testkit"
)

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
	for _, want := range []string{"no metadata", "no metadata", tasktest.HealthRequest("app", "passing", "HEALTHY")} {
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
	const service = `,"service":{"name":"shop","port":0},"healthSyncContainers":["app"]`
	env := w.Env(w.DataplaneConfig(tasktest.LoginJSON(w)+noProxy(t)+service), signals)
	done := make(chan int, 1)
	go func() { done <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
	expect := func(want ...string) { tasktest.ExpectWrites(t, w, want...) }
	expect("POST /v1/acl/login",
		"PUT /v1/catalog/register made app=critical consul-dataplane=critical sidecar-proxy-consul-dataplane=critical")
	w.Set("app", "HEALTHY")
	expect("PUT /v1/catalog/register made app=passing consul-dataplane=passing sidecar-proxy-consul-dataplane=passing")
	signals <- syscall.SIGTERM
	expect("PUT /v1/catalog/register made app=critical consul-dataplane=critical sidecar-proxy-consul-dataplane=critical")
	w.Mu.Lock()
	w.Stopped = true
	w.Mu.Unlock()
	expect(tasktest.Deregistered("made"), "POST /v1/acl/logout made")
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
	gateway := fmt.Sprintf(`,"gateway":{"kind":"mesh-gateway","name":"edge","healthCheckPort":%d}`, testkit.FreePort(t))
	env := w.Env(w.DataplaneConfig(gateway), signals)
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
	if last := tasktest.Summarize(all[len(all)-1]); last != "PUT /v1/txn delete:edge" {
		t.Errorf("got %q", last)
	}
}

func TestHealthSync_SharedToken(t *testing.T) {
	const checks = " consul-dataplane=%[1]s sidecar-proxy-consul-dataplane=%[1]s"
	passing, critical := fmt.Sprintf(checks, "passing"), fmt.Sprintf(checks, "critical")
	const update, login, logout = "PUT /v1/catalog/register ", "POST /v1/acl/login", "POST /v1/acl/logout "
	for _, tc := range []struct {
		name        string
		deletedAt   string // the shared token is unknown from the first request with this text on
		stillInUse  bool
		start, stop []string
	}{
		{name: "no login", start: []string{update + "shared" + passing},
			stop: []string{update + "shared" + critical, tasktest.Deregistered("shared"), logout + "shared"}},
		{name: "the dataplane ends later", stillInUse: true, start: []string{update + "shared" + passing},
			stop: []string{update + "shared" + critical, tasktest.Deregistered("shared")}},
		{name: "deleted before the start", deletedAt: "/catalog/register",
			start: []string{update + "shared" + passing, login, update + "own" + passing},
			stop:  []string{update + "own" + critical, tasktest.Deregistered("own"), logout + "own", logout + "shared"}},
		{name: "deleted during the stop", deletedAt: `"Verb":"delete`, start: []string{update + "shared" + passing}, stop: []string{
			update + "shared" + critical, tasktest.Deregistered("shared"), "PUT /v1/catalog/deregister shared shop",
			"PUT /v1/catalog/deregister shared shop-0123abcd-sidecar-proxy", login, tasktest.Deregistered("own"), logout + "own", logout + "shared",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			w.Write(tasktoken.SharedFile, "shared\n"+time.Now().Add(time.Hour).Format(time.RFC3339))
			if tc.stillInUse {
				other := tasktoken.New(nil, w.Logger())
				other.Inherit(filepath.Join(w.Dir, tasktoken.SharedFile))
				defer runtime.KeepAlive(other)
			}
			deleted := false
			w.Answer = func(r *http.Request, body string) (int, any) {
				deleted = deleted || tc.deletedAt != "" && strings.Contains(r.URL.Path+body, tc.deletedAt)
				if deleted && r.Header.Get("X-Consul-Token") == "shared" {
					return 403, "ACL not found"
				}
				return 200, map[string]any{"SecretID": "own"}
			}
			w.Set(taskenv.DataplaneContainer, "HEALTHY")
			signals, done := make(chan os.Signal, 1), make(chan int, 1)
			env := w.Env(w.DataplaneConfig(tasktest.LoginJSON(w)+noProxy(t)+`,"service":{"name":"shop","port":0}`), signals)
			go func() { done <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
			tasktest.ExpectWrites(t, w, tc.start...)
			w.Mu.Lock()
			w.Stopped = true
			w.Mu.Unlock()
			signals <- syscall.SIGTERM
			if code := <-done; code != 0 {
				t.Errorf("exit code %d:\n%s", code, w.Log)
			}
			var got []string
			for _, request := range slices.DeleteFunc(w.RequestList(), tasktest.IsRead)[len(tc.start):] {
				got = append(got, tasktest.Summarize(request))
			}
			if !slices.Equal(got, tc.stop) {
				t.Errorf("writes after SIGTERM = %q, want %q", got, tc.stop)
			}
			if got := tasktest.Summaries(w); slices.Contains(got, "GET /v1/acl/token/self shared") {
				t.Errorf("requests = %q, want no read of the token before it is due", got)
			}
		})
	}
}

// noProxy returns the JSON for a proxy that does not listen.
func noProxy(t *testing.T) string {
	t.Helper()
	return fmt.Sprintf(`,"proxy":{"healthCheckPort":%d}`, testkit.FreePort(t))
}
