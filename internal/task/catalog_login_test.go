package task

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/sharedtoken"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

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
			stop: []string{update + "shared" + critical, deregistered("shared"), logout + "shared"}},
		{name: "the dataplane ends later", stillInUse: true, start: []string{update + "shared" + passing},
			stop: []string{update + "shared" + critical, deregistered("shared")}},
		{name: "deleted before the start", deletedAt: "/catalog/register",
			start: []string{update + "shared" + passing, login, update + "own" + passing},
			stop:  []string{update + "own" + critical, deregistered("own"), logout + "own", logout + "shared"}},
		{name: "deleted during the stop", deletedAt: `"Verb":"delete`, start: []string{update + "shared" + passing}, stop: []string{
			update + "shared" + critical, deregistered("shared"), "PUT /v1/catalog/deregister shared shop",
			"PUT /v1/catalog/deregister shared shop-0123abcd-sidecar-proxy", login, deregistered("own"), logout + "own", logout + "shared",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			if err := sharedtoken.Write(filepath.Join(w.Dir, sharedtoken.FileName), "shared", time.Now().Add(time.Hour)); err != nil {
				t.Fatal(err)
			}
			if tc.stillInUse {
				token, err := sharedtoken.Open(filepath.Join(w.Dir, sharedtoken.FileName))
				if err != nil {
					t.Fatal(err)
				}
				defer token.Release("")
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
			env := w.Env(w.DataplaneConfig(loginJSON(w)+`,"service":{"name":"shop","port":0}`), signals)
			go func() { done <- command.Run(t.Context(), env, Root(), []string{"health-sync"}) }()
			expectWrites(t, w, tc.start...)
			w.Mu.Lock()
			w.Stopped = true
			w.Mu.Unlock()
			signals <- syscall.SIGTERM
			if code := <-done; code != 0 {
				t.Errorf("exit code %d:\n%s", code, w.Log)
			}
			var got []string
			for _, request := range slices.DeleteFunc(w.RequestList(), isRead)[len(tc.start):] {
				got = append(got, summarizeRequest(request))
			}
			if !slices.Equal(got, tc.stop) {
				t.Errorf("writes after SIGTERM = %q, want %q", got, tc.stop)
			}
			if got := requestSummaries(w); slices.Contains(got, "GET /v1/acl/token/self shared") {
				t.Errorf("requests = %q, want no read of the token before it is due", got)
			}
		})
	}
}

func TestHealthSync_ReplacedTokenIsLoggedOut(t *testing.T) {
	w := tasktest.New(t)
	w.Answer = func(*http.Request, string) (int, any) { return 200, map[string]any{"SecretID": "first"} }
	s := newCatalogSync(taskWith(t, w, w.DataplaneConfig(loginJSON(w))))
	if err := s.connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	renewalWakes := s.replaced.ended()
	if err := s.use(t.Context(), inMemory, "second"); err != nil {
		t.Fatal(err)
	}
	select {
	case <-renewalWakes:
		t.Error("the renewal wakes itself, so it logs in without a pause while the servers reject each new token")
	default:
	}
	if err := s.login(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-renewalWakes
	expectWrites(t, w, "POST /v1/acl/login", "POST /v1/acl/logout first", "POST /v1/acl/login", "POST /v1/acl/logout second")
}

// mesh-init passes on when its token is due, so health-sync does not ask the servers earlier.
func TestMeshInit_TokenDue(t *testing.T) {
	now := time.Now()
	for name, tc := range map[string]struct {
		token    api.ACLToken
		from, to time.Duration
	}{
		"no expiry":       {api.ACLToken{}, 59 * time.Minute, time.Hour},
		"30 minutes":      {api.ACLToken{CreateTime: now, ExpirationTime: new(now.Add(30 * time.Minute))}, 9 * time.Minute, 14 * time.Minute},
		"a late response": {api.ACLToken{CreateTime: now.Add(-time.Hour), ExpirationTime: new(now.Add(time.Minute))}, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := tasktest.New(t)
			tc.token.SecretID = "made"
			w.Answer = func(*http.Request, string) (int, any) { return 200, tc.token }
			env := w.Env(w.DataplaneConfig(loginJSON(w)+`,"service":{"name":"shop","port":0}`), nil)
			if code := command.Run(t.Context(), env, Root(), []string{"mesh-init"}); code != 0 {
				t.Fatalf("exit code %d:\n%s", code, w.Log)
			}
			shared, err := sharedtoken.Open(filepath.Join(w.Dir, sharedtoken.FileName))
			if err != nil {
				t.Fatal(err)
			}
			defer shared.Release("")
			if got := shared.UntilDue(); shared.Secret() != "made" || got < tc.from || got > tc.to {
				t.Errorf("UntilDue() = %v, want %v to %v; secret %q", got, tc.from, tc.to, shared.Secret().Reveal())
			}
		})
	}
}

// The servers create the token even if the client has canceled the login.
func TestHealthSync_StoppedDuringLogin(t *testing.T) {
	w := tasktest.New(t)
	w.Write(sharedtoken.FileName, "shared")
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
	s := newCatalogSync(taskWith(t, w, w.DataplaneConfig(loginJSON(w)+`,"service":{"name":"shop","port":0}`)))
	if err := s.run(ctx, nil); err != nil {
		t.Error(err)
	}
	if got := requestSummaries(w); !slices.Contains(got, "POST /v1/acl/logout own") {
		t.Errorf("requests = %q, want a logout of the new token", got)
	}
}

// A login without a response must leave time for the deregistration and the logout.
func TestWithGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const running = time.Minute
		began := time.Now()
		ctx, stop := context.WithTimeout(t.Context(), running)
		defer stop()
		longer, cancel := withGrace(ctx, loginGrace)
		defer cancel()
		<-longer.Done()
		if got := time.Since(began); got != running+loginGrace {
			t.Errorf("withGrace() is done after %v, want %v", got, running+loginGrace)
		}
	})
}
