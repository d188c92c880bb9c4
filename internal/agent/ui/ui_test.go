package ui_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/agent/ui"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/lib/inprocess"
	"github.com/lictor/lictor/internal/model/deployment"
)

// site is an agent with ACLs and a UI, and a client with the cookie of a browser.
type site struct {
	*routestest.World
	t      testing.TB
	cookie string
	now    time.Time

	dashboard  string      // URL template
	leaderless atomic.Bool // only stale reads get a response

	deployments atomic.Pointer[[]deployment.View]   // of every service, in place of the servers' own
	requests    atomic.Pointer[requesttable.Tables] // likewise

	// All fields may be nil. onQuery gets the parameters of each request to the API, missing reports the routes that get a 404, hidden
	// is a header that is removed, and failure is the response to every request.
	onQuery func(url.Values)
	missing func(path string) bool
	hidden  string
	failure func(http.ResponseWriter)

	wrapAPI func(http.Handler) http.Handler // may be nil
}

func newSite(t testing.TB, change ...func(*routestest.Served)) *site {
	begun := time.Now()
	s := &site{t: t, now: begun, dashboard: "https://grafana.example/d/x?var-service={{Service.Name}}&ns={{ Service.Namespace }}&dc={{Datacenter}}"}
	s.World = routestest.NewWorld(t, append([]func(*routestest.Served){func(a *routestest.Served) {
		a.Attention.AutopilotState = func() (autopilot.State, bool) {
			return autopilot.State{Servers: []autopilot.Server{{Peer: true, Voter: true, Healthy: true}}}, true
		}
		a.UI = httpserver.UI{Path: "/ui/", Serve: func(api http.Handler) http.Handler {
			asked := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if s.onQuery != nil {
					q := r.URL.Query()
					s.onQuery(q)
					r.URL.RawQuery = q.Encode()
				}
				switch {
				case s.leaderless.Load() && !r.URL.Query().Has("stale"):
					<-r.Context().Done()
					return
				case s.failure != nil:
					s.failure(w)
					return
				case s.wrapAPI != nil:
					s.wrapAPI(api).ServeHTTP(w, r)
					return
				case s.missing != nil && s.missing(r.URL.Path):
					http.NotFound(w, r)
					return
				case s.requests.Load() != nil && strings.HasPrefix(r.URL.Path, "/v1/connect/requests/"):
					_ = json.NewEncoder(w).Encode(s.requests.Load()) // the page reports a truncated response
					return
				case s.requests.Load() != nil && strings.HasPrefix(r.URL.Path, "/v1/connect/instances/"):
					r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "requests=", "", 1) // the page then reads them from their own route
				case s.deployments.Load() != nil && strings.HasPrefix(r.URL.Path, "/v1/connect/deployments/"):
					_ = json.NewEncoder(w).Encode(s.deployments.Load()) // the page reports a truncated response
					return
				}
				api.ServeHTTP(withoutHeader{w, s.hidden}, r)
			})
			return ui.New(ui.Config{
				Dashboard: s.dashboard, Path: "/ui/", API: &inprocess.Transport{Handler: asked}, ACLs: true, Datacenter: "dc1", NodeName: "n1",
				HasLeader: func() bool { return !s.leaderless.Load() },
				Now:       func() time.Time { return s.now.Add(time.Since(begun)) },
			})
		}}
	}}, change...)...)
	return s
}

// withoutHeader removes a header from a response.
type withoutHeader struct {
	http.ResponseWriter
	name string
}

func (w withoutHeader) WriteHeader(code int) {
	w.Header().Del(w.name)
	w.ResponseWriter.WriteHeader(code)
}

func (w withoutHeader) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (s *site) get(target string, headers ...string) *httptest.ResponseRecorder {
	return s.Call("GET", target, "", append(headers, "Cookie: "+s.cookie)...)
}

// post sends a form with the headers of a browser on a page of the same site.
func (s *site) post(target string, form url.Values, headers ...string) *httptest.ResponseRecorder {
	same := []string{"Content-Type: application/x-www-form-urlencoded", "Sec-Fetch-Site: same-origin", "Cookie: " + s.cookie}
	return s.Call("POST", target, form.Encode(), append(same, headers...)...)
}

func (s *site) logIn(secret string) {
	s.t.Helper()
	rec := s.post("/ui/login", url.Values{"secret": {secret}, "next": {"/ui/nodes"}})
	if rec.Code != http.StatusSeeOther || rec.Header().Get("Location") != "/ui/nodes" {
		s.t.Fatalf("login: %d %s %s", rec.Code, rec.Header(), rec.Body)
	}
	c := rec.Result().Cookies()[0]
	if !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Path != "/ui/" || secret != "" && strings.Contains(c.Value, secret) {
		s.t.Errorf("cookie %v", c)
	}
	s.cookie = c.Name + "=" + c.Value
}

func expectPage(t testing.TB, rec *httptest.ResponseRecorder, code int, texts ...string) {
	t.Helper()
	_, content, _ := strings.Cut(rec.Body.String(), "<main")
	if rec.Code != code {
		t.Errorf("status %d, not %d: %s", rec.Code, code, content)
	}
	for _, text := range texts {
		if !strings.Contains(rec.Body.String(), text) {
			t.Errorf("no %q in %s", text, content)
		}
	}
}
