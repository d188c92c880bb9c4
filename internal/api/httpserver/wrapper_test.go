//go:build ci || release

package httpserver_test

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/forward"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// handlerInput is what a test's handler was given.
type handlerInput struct {
	scope  tenancy.Scope
	read   operation.Read
	token  logging.Secret
	caller string
}

// testRows returns routes with test handlers.
func testRows(got *handlerInput, response func(*httpserver.Request) (any, error)) []httpserver.Route {
	keep := func(r *httpserver.Request) (any, error) {
		*got = handlerInput{r.Scope, r.Read, r.Token, r.Caller.AccessorID}
		if response != nil {
			return response(r)
		}
		return "ok", nil
	}
	scoped := func(r *httpserver.Request) (any, error) {
		var body struct {
			Name string
			tenancy.Scope
		}
		if err := r.DecodeScoped("Thing decoding failed", &body, &body.Scope); err != nil {
			return nil, err
		}
		r.Scope = body.Scope
		return keep(r)
	}
	return []httpserver.Route{
		httpserver.Get("/v1/thing/{accessor}", httpserver.OnServer, "token: a test", "thing.read", keep),
		httpserver.Put("/v1/thing/{accessor}", httpserver.OnLeader, "token: a test", "thing.write", scoped),
		httpserver.Get("/v1/things", httpserver.OnServer, "token: a test", "thing.list", keep, httpserver.AnyNamespace),
		httpserver.Get("/v1/open", httpserver.OnServer, "none: a test", "thing.open", keep),
		httpserver.Get("/v1/lock", httpserver.OnServer, "none: a test", "thing.lock", keep, httpserver.LockRead),
		httpserver.Put("/v1/open", httpserver.OnServer, "none: a test", "thing.open", scoped),
		httpserver.Put("/v1/long", httpserver.OnServer, "none: a test", "thing.long", func(r *httpserver.Request) (any, error) {
			for range 2 { // as readers of archives do, to see that nothing follows
				if _, err := io.Copy(io.Discard, r.Body); err != nil {
					return nil, err
				}
			}
			return keep(r)
		}, httpserver.LongBody),
		httpserver.Get("/v1/local", httpserver.Local, "none: a test", "thing.local", keep),
		httpserver.Get("/v1/itself", httpserver.Local, "none: a test", "thing.itself", keep, httpserver.NoPartition),
		httpserver.Get("/v1/named/{policy_name...}", httpserver.OnServer, "none: a test", "thing.named",
			func(r *httpserver.Request) (any, error) { return r.PathValue("policy_name"), nil }),
	}
}

func newTestRows(t testing.TB, got *handlerInput, response func(*httpserver.Request) (any, error), change ...func(*routestest.Served)) *routestest.World {
	w := routestest.NewWorld(t, change...)
	w.Handler = w.API.HandlerOf(httpserver.Public([]httpserver.Subject{{
		Routes: testRows(got, response), Missing: map[string]string{"accessor": "Missing token AccessorID", "policy_name": "Missing policy Name"},
	}}))
	return w
}

func TestHandler_PathsAndMethods(t *testing.T) {
	tier.In(t, "ci:long")
	const (
		unknown = "Invalid URL path: not a recognized HTTP API endpoint\n"
		outside = "Invalid URL path: if attempting to use the HTTP API, ensure the path starts with '/v1/'\n"
	)
	for _, c := range []struct {
		name, method, target string
		code                 int
		body                 string
		header               string // "Name: value"
	}{
		{"an unknown path", "GET", "/v1/nope", 404, unknown, "Content-Type: text/plain; charset=utf-8"},
		{"a misspelled path", "GET", "/v1/thingss", 404, unknown + "The most similar one is /v1/things\n", ""},
		{"a path outside", "GET", "/admin", 404, outside, ""},
		{"a path in different case", "GET", "/V1/Things", 404, outside, ""},
		{"a legacy path", "PUT", "/v1/acl/create", 404, unknown, ""},
		{"OPTIONS", "OPTIONS", "/v1/thing/x", 200, "", "Allow: OPTIONS,GET,PUT"},
		{"a wrong method", "POST", "/v1/thing/x", 405, "method POST not allowed: this path accepts GET, PUT", "Allow: OPTIONS,GET,PUT"},
		{"HEAD is no GET", "HEAD", "/v1/things", 405, "method HEAD not allowed: this path accepts GET", "Allow: OPTIONS,GET"},
		{"a missing part", "GET", "/v1/thing/", 400, "Missing token AccessorID", ""},
		{"a missing last part of many", "GET", "/v1/named/", 400, "Missing policy Name", ""},
		{"two slashes", "GET", "/v1//things?stale=", 301, "", "Location: /v1/things?stale="},
		{"dots", "GET", "/v1/x/../things", 301, "", "Location: /v1/things"},
		{"dots to another host", "GET", "//evil.example/..", 301, "", "Location: /ui/"},
		{"the root", "GET", "/", 301, "", "Location: /ui/"},
		{"an escaped slash is no separator", "GET", "/v1%2Fthings", 404, unknown, ""},
		{"a name with a slash", "GET", "/v1/named/a/b", 200, `"a/b"`, ""},
		{"a name with an escaped slash", "GET", "/v1/named/a%2Fb", 200, `"a/b"`, ""},
		{"HTML in an answer", "GET", "/v1/named/%3Cb%3E", 200, `"\u003cb\u003e"`, "Content-Type: application/json"},
		{"pretty", "GET", "/v1/named/x?pretty", 200, "\"x\"\n", ""},
		{"every response has the default policy", "GET", "/v1/nope", 404, unknown, "X-Consul-Default-Acl-Policy: deny"},
		{"every answer varies", "GET", "/v1/things", 200, `"ok"`, "Vary: Accept-Encoding"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTestRows(t, &handlerInput{}, nil)
			rec := w.Call(c.method, c.target, "")
			if rec.Code != c.code || rec.Body.String() != c.body {
				t.Fatalf("got %d %q, want %d %q", rec.Code, rec.Body, c.code, c.body)
			}
			name, want, _ := strings.Cut(c.header, ": ")
			if name != "" && rec.Header().Get(name) != want {
				t.Fatalf("%s: %q, want %q", name, rec.Header().Get(name), want)
			}
		})
	}
}

func TestHandler_UI(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t, func(a *routestest.Served) {
		a.UI = httpserver.UI{Path: "/look/", Serve: func(api http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				r.URL.Path = "/v1/agent/version"
				api.ServeHTTP(w, r)
			})
		}}
	})
	if rec := w.Call("GET", "/", ""); rec.Code != 301 || rec.Header().Get("Location") != "/look/" {
		t.Errorf("/: %d %s", rec.Code, rec.Header())
	}
	if rec := w.Call("GET", "/look/", ""); rec.Code != 200 || !strings.Contains(rec.Body.String(), "1.2.3") {
		t.Errorf("a page has no API: %d %s", rec.Code, rec.Body)
	}
	if rec := w.Call("GET", "/ui/", ""); rec.Code != 404 {
		t.Errorf("/ui/: %d %s", rec.Code, rec.Body)
	}
	w = routestest.NewWorld(t, func(a *routestest.Served) { a.UI = httpserver.UI{} })
	for path, code := range map[string]int{"/": 200, "/ui": 404, "/ui/": 404} {
		if rec := w.Call("GET", path, ""); rec.Code != code || !strings.Contains(rec.Body.String(), "ui_config { enabled = true }") {
			t.Errorf("%s without a UI: %d %s", path, rec.Code, rec.Body)
		}
	}
	if rec := w.Call("GET", "//evil.example/..", ""); rec.Header().Get("Location") != "/" {
		t.Errorf("dots to another host without a UI: %s", rec.Header())
	}
}

func TestRequest_Token(t *testing.T) {
	tier.In(t, "ci:long")
	for _, c := range []struct {
		name, target string
		headers      []string
		want         string
	}{
		{"none", "/v1/open", nil, ""},
		{"the query parameter has precedence", "/v1/open?token=q", []string{"X-Consul-Token: h", "Authorization: Bearer b"}, "q"},
		{"then the header", "/v1/open", []string{"X-Consul-Token: h", "Authorization: Bearer b"}, "h"},
		{"then the bearer", "/v1/open", []string{"Authorization: Bearer b"}, "b"},
		{"in any capitals", "/v1/open", []string{"Authorization: bearer b"}, "b"},
		{"another scheme", "/v1/open", []string{"Authorization: Basic Yjpi"}, ""},
		{"an empty query", "/v1/open?token=", []string{"X-Consul-Token: h"}, "h"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got handlerInput
			newTestRows(t, &got, nil).Call("GET", c.target, "", c.headers...)
			if got.token.Reveal() != c.want {
				t.Fatalf("got %q, want %q", got.token.Reveal(), c.want)
			}
		})
	}
	t.Run("the agent's default token stands in for none", func(t *testing.T) {
		var got handlerInput
		w := newTestRows(t, &got, nil)
		if err := w.API.Node.Agent.Tokens.Set(localapi.TokenDefault, routestest.Management); err != nil {
			t.Fatal(err)
		}
		w.Call("GET", "/v1/things", "")
		if got.caller != routestest.ManagementAccessor {
			t.Fatalf("caller %q", got.caller)
		}
		if w.Call("GET", "/v1/things", "", "X-Consul-Token: anonymous"); got.caller != acl.AnonymousAccessor {
			t.Fatalf("caller %q", got.caller)
		}
	})
}

func TestRequest_Scope(t *testing.T) {
	tier.In(t, "ci:long")
	for _, c := range []struct {
		name, method, target, body string
		headers                    []string
		want                       string // or the error
	}{
		{"none is default", "GET", "/v1/open", "", nil, "default/default"},
		{"from the query", "GET", "/v1/open?ns=a&partition=p", "", nil, "p/a"},
		{"in its other spelling", "GET", "/v1/open?namespace=a&ap=p", "", nil, "p/a"},
		{"in both spellings that agree", "GET", "/v1/open?ns=a&namespace=A", "", nil, "default/a"},
		{"in both spellings that differ", "GET", "/v1/open?ns=a&namespace=b", "", nil, "400 Mismatched partition/namespace"},
		{"twice", "GET", "/v1/open?partition=a&partition=b", "", nil, "400 Mismatched partition/namespace"},
		{"from headers", "GET", "/v1/open", "", []string{"X-Consul-Namespace: a", "X-Consul-Partition: p"}, "p/a"},
		{"the query over the header", "GET", "/v1/open?ns=b", "", []string{"X-Consul-Namespace: a"}, "default/b"},
		{"in capitals", "GET", "/v1/open?ns=TEAM", "", nil, "default/team"},
		{"no name", "GET", "/v1/open?ns=a_b", "", nil, "400 Invalid Namespace"},
		{"the wildcard in a list", "GET", "/v1/things?ns=*", "", nil, "default/*"},
		{"the wildcard elsewhere", "GET", "/v1/open?ns=*", "", nil, `400 Invalid namespace "*": wildcard is not allowed`},
		{"the wildcard partition", "GET", "/v1/things?partition=*", "", nil, "400 Invalid Partition"},
		{"from the body", "PUT", "/v1/open", `{"Namespace":"a","Partition":"p"}`, nil, "p/a"},
		{"the body over the header", "PUT", "/v1/open", `{"Namespace":"a"}`, []string{"X-Consul-Namespace: b"}, "default/a"},
		{"the header where the body is silent", "PUT", "/v1/open", `{}`, []string{"X-Consul-Namespace: b"}, "default/b"},
		{"body and query agree", "PUT", "/v1/open?ns=a", `{"Namespace":"A"}`, nil, "default/a"},
		{"body and query differ", "PUT", "/v1/open?ns=a", `{"Namespace":"b"}`, nil, "400 Mismatched partition/namespace"},
		{"body and query differ in the partition", "PUT", "/v1/open?ap=a", `{"Partition":"b"}`, nil, "400 Mismatched partition/namespace"},
		{"the wildcard in a body", "PUT", "/v1/open", `{"Namespace":"*"}`, nil, "400 Invalid namespace"},
		{"the agent's own partition", "GET", "/v1/local?partition=default", "", nil, "default/default"},
		{"about the agent, by a client of another partition", "GET", "/v1/itself?partition=p", "", nil, "default/default"},
		{"another than the agent's", "GET", "/v1/local?partition=p", "", nil,
			`400 request targets partition "p" which does not match agent partition "default"`},
		{"a broken query", "GET", "/v1/open?ns=%zz", "", nil, "400 Invalid query string"},
		{"a semicolon", "GET", "/v1/open?ns=a;b", "", nil, "400 Invalid query string"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got handlerInput
			rec := newTestRows(t, &got, nil).Call(c.method, c.target, c.body, c.headers...)
			answer := got.scope.String()
			if rec.Code != 200 {
				answer = fmt.Sprint(rec.Code, " ", rec.Body)
			}
			if !strings.HasPrefix(answer, c.want) {
				t.Fatalf("%s, want %s", answer, c.want)
			}
		})
	}
}

func TestRequest_ReadOptions(t *testing.T) {
	tier.In(t, "ci:long")
	for _, c := range []struct {
		name, query string
		want        operation.Read
		err         string
	}{
		{name: "none"},
		{name: "index and wait", query: "index=7&wait=1m30s", want: operation.Read{MinIndex: 7, MaxWait: 90 * time.Second}},
		{name: "stale with any value", query: "stale=false", want: operation.Read{Stale: true}},
		{name: "stale, but not too old", query: "stale&max_stale=10s", want: operation.Read{Stale: true, MaxStale: 10 * time.Second}},
		{name: "an age that is no duration", query: "stale&max_stale=old", err: "400 Invalid max_stale: use a duration such as 5s"},
		{name: "an age below zero", query: "stale&max_stale=-1s", err: "400 Invalid max_stale: use a duration such as 5s"},
		{name: "consistent", query: "consistent", want: operation.Read{Consistent: true}},
		{name: "an index that is no number", query: "index=abc", err: "400 Invalid index"},
		{name: "an index below zero", query: "index=-1", err: "400 Invalid index"},
		{name: "a wait that is no duration", query: "wait=abc", err: "400 Invalid wait time: ?wait must be a duration such as 30s or 5m"},
		{name: "a wait below zero", query: "wait=-1s", err: "400 Invalid wait time: ?wait must be a duration such as 30s or 5m"},
		{name: "stale and consistent", query: "stale&consistent",
			err: "400 Cannot specify ?stale with ?consistent, conflicting semantics."},
		{name: "cached and consistent", query: "cached&consistent",
			err: "400 Cannot specify ?cached with ?consistent, conflicting semantics."},
		{name: "the own datacenter", query: "dc=dc1"},
		{name: "the own datacenter in capitals", query: "dc=DC1"},
		{name: "an unknown datacenter", query: "dc=dc2", err: "500 No path to datacenter"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got handlerInput
			rec := newTestRows(t, &got, nil).Call("GET", "/v1/open?"+c.query, "")
			answer := ""
			if rec.Code != 200 {
				answer = fmt.Sprint(rec.Code, " ", rec.Body)
			}
			if answer != c.err || !reflect.DeepEqual(got.read, c.want) {
				t.Fatalf("%q %+v", answer, got.read)
			}
		})
	}
}

func TestStatus_OfErrors(t *testing.T) {
	tier.In(t, "ci:long")
	for _, c := range []struct {
		name string
		err  error
		code int
		text string
	}{
		{"invalid", errs.New(errs.Invalid, "bad name"), 400, "bad name"},
		{"unauthorized", acl.ErrDisabled, 401, "ACL support disabled"},
		{"denied", acl.ErrNotFound, 403, "ACL not found"},
		{"not found", errs.New(errs.NotFound, "no such thing"), 404, "no such thing"},
		{"conflict", errs.New(errs.Conflict, "it has changed"), 409, "it has changed"},
		{"throttled", errs.New(errs.Throttled, "slow down"), 429, "slow down"},
		{"unavailable", errs.New(errs.Unavailable, "later"), 503, "later"},
		{"a time-out", fmt.Errorf("ask STS: %w", context.DeadlineExceeded), 503, "timed out; a write may or may not have been applied"},
		{"no leader", raftnode.ErrNoLeader, 500, "No cluster leader"},
		{"no leader, wrapped", errs.Errorf(errs.Unavailable, "login: %w", raftnode.ErrNoLeader), 500, "login: No cluster leader"},
		{"internal", errs.New(errs.Internal, "disk is on fire"), 500, "Internal error, logged with id "},
		{"without a kind", errors.New("disk is on fire"), 500, "Internal error, logged with id "},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { return nil, c.err })
			rec := w.Call("GET", "/v1/open", "")
			if rec.Code != c.code || !strings.HasPrefix(rec.Body.String(), c.text) {
				t.Fatalf("%d %s", rec.Code, rec.Body)
			}
			if strings.Contains(rec.Body.String(), "fire") {
				t.Fatalf("the detail is told: %s", rec.Body)
			}
			logged := w.Log.String()
			if (c.code >= 500) != strings.Contains(logged, `msg="Request error"`) {
				t.Fatalf("log: %s", logged)
			}
			id, found := strings.CutPrefix(rec.Body.String(), "Internal error, logged with id ")
			if found && (!strings.Contains(logged, id) || !strings.Contains(logged, "disk is on fire")) {
				t.Fatalf("log %s has no %s", logged, id)
			}
		})
	}
}

func TestCVE_2025_1296_SecretsInTheErrorLog(t *testing.T) {
	tier.In(t, "ci:long")
	w := newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { return nil, errors.New("broken") })
	w.Call("GET", "/v1/open?dc=dc1&token=hunter2&%74oken=hunter2&TOKEN=hunter2;secret=hunter2", "")
	w.Call("GET", "/v1/open?dc=dc1&token=hunter2&%74oken=hunter2&TOKEN=hunter2&x=%25", "")
	logged := w.Log.String()
	if strings.Contains(logged, "hunter2") {
		t.Fatalf("secret in %s", logged)
	}
	for _, part := range []string{"level=ERROR", `msg="Request error"`, "method=GET", "/v1/open?dc=dc1&token=<hidden>", "from=192.0.2.1:1234", "broken"} {
		if !strings.Contains(logged, part) {
			t.Errorf("no %s in %s", part, logged)
		}
	}
}

// A secret that was typed in place of an accessor or of another ID is no less secret.
func TestCVE_2025_1296_SecretInAPath(t *testing.T) {
	tier.In(t, "ci:long")
	const secret = "cafebabe-0000-4000-8000-00000000cafe"
	w := routestest.NewWorld(t)
	w.Raft.Down = true
	for _, path := range []string{
		"token/" + secret, "token/hunter2" + secret, "token/" + secret + "/clone", "%74oken/hunter2" + secret, "role/" + secret, "policy/%63" + secret[1:], "policy/" + secret, "binding-rule/" + secret,
		"auth-method/" + secret,
	} {
		for _, method := range []string{"PUT", "DELETE"} {
			w.Call(method, "/v1/acl/"+path, `{"Name":"x","Type":"aws-iam"}`, routestest.AsManagement)
		}
	}
	logged := w.Log.String()
	if strings.Contains(logged, secret[1:]) || strings.Contains(logged, "hunter2") {
		t.Errorf("secret in %s", logged)
	}
	for in, want := range map[string]string{
		"/v1/acl/token/" + secret:                      "/v1/acl/token/<hidden>",
		"/v1/acl/token/" + secret + "/clone":           "/v1/acl/token/<hidden>/clone",
		"/v1/acl/token/self":                           "/v1/acl/token/self",
		"/v1/acl/%74oken/x%2Fy":                        "/v1/acl/%74oken/<hidden>",
		"/v1/acl/policy/name/a-name":                   "/v1/acl/policy/name/a-name",
		"/v1/acl/policy/name/" + secret:                "/v1/acl/policy/name/<hidden>",
		"/v1/acl/role/%63" + secret[1:]:                "/v1/acl/role/<hidden>",
		"/v1/acl/tokens":                               "/v1/acl/tokens",
		"/v1/agent/service/deregister/" + secret:       "/v1/agent/service/deregister/" + secret,
		"/v1/acl":                                      "/v1/acl",
		"/v1/status/leader":                            "/v1/status/leader",
		"/v1/query/" + secret + "/execute":             "/v1/query/<hidden>/execute",
		"/v1/query/token/explain":                      "/v1/query/token/explain",
		"/v1/acl/token/" + secret + "/" + secret + "x": "/v1/acl/token/<hidden>/<hidden>",
	} {
		if got := httpserver.RedactPath(in); got != want {
			t.Errorf("%s becomes %s, want %s", in, got, want)
		}
	}
}

// Global tokens live in the primary datacenter, whichever a request names.
func TestRequest_DatacenterOfAToken(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	var global, local acl.Token
	w.Must("PUT", "/v1/acl/token?dc=dc2", `{}`, &global)
	w.Must("PUT", "/v1/acl/token?dc=dc1", `{"Local":true}`, &local)
	for _, c := range []struct {
		name, method, target, body string
		want                       string
	}{
		{"a global token is updated", "PUT", "/v1/acl/token/" + global.AccessorID + "?dc=dc2", `{"Description":"d"}`, "200 "},
		{"a local token of another datacenter", "PUT", "/v1/acl/token?dc=dc2", `{"Local":true}`, "500 No path to datacenter"},
		{"a local token is not updated in another datacenter", "PUT", "/v1/acl/token/" + local.AccessorID + "?dc=dc2", `{"Local":true}`, "500 No path to datacenter"},
		{"a read goes to the other datacenter", "GET", "/v1/acl/token/" + global.AccessorID + "?dc=dc2", "", "500 No path to datacenter"},
		{"a write goes to the other datacenter", "PUT", "/v1/acl/policy?dc=dc2", `{"Name":"p"}`, "500 No path to datacenter"},
	} {
		rec := w.Call(c.method, c.target, c.body, routestest.AsManagement)
		if got := fmt.Sprint(rec.Code, " ", rec.Body); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
	if rec := w.Call("PUT", "/v1/acl/token?dc=dc2", `{}`); rec.Code != http.StatusForbidden {
		t.Errorf("without a token: %d %s", rec.Code, rec.Body)
	}
}

func TestHandler_Panic(t *testing.T) {
	tier.In(t, "ci:long")
	w := newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { panic("oops") })
	rec := w.Call("GET", "/v1/open", "")
	if rec.Code != 500 || strings.Contains(rec.Body.String(), "oops") {
		t.Fatalf("%d %s", rec.Code, rec.Body)
	}
	if !strings.Contains(w.Log.String(), "panic: oops") {
		t.Fatalf("log: %s", w.Log)
	}
	defer func() {
		if recover() != http.ErrAbortHandler {
			t.Fatal("the end of a connection was kept back")
		}
	}()
	newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { panic(http.ErrAbortHandler) }).Call("GET", "/v1/open", "")
}

func TestHandler_CanceledRequest(t *testing.T) {
	tier.In(t, "ci:long")
	w := newTestRows(t, &handlerInput{}, func(r *httpserver.Request) (any, error) { return nil, r.Context().Err() })
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	rec := httptest.NewRecorder()
	w.Handler.ServeHTTP(rec, httptest.NewRequest("GET", "/v1/open", nil).WithContext(ctx))
	if rec.Code != 503 || w.Log.Len() > 0 {
		t.Fatalf("%d %s, log %s", rec.Code, rec.Body, w.Log)
	}
}

// A holder of a lock keeps it while a server restarts, or no server can be reached.
func TestHandler_LockReadDuringAnOutage(t *testing.T) {
	tier.In(t, "ci:long")
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for _, c := range []struct {
		name string
		ctx  context.Context
		err  error
	}{
		{"the server stops", stopped, context.Canceled},
		{"no server is known", t.Context(), forward.ErrNoServers},
		{"a time-out", t.Context(), context.DeadlineExceeded},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { return nil, c.err })
			rec := httptest.NewRecorder()
			w.Handler.ServeHTTP(rec, httptest.NewRequest("GET", "/v1/lock", nil).WithContext(c.ctx))
			if err := (api.StatusError{Code: rec.Code, Body: rec.Body.String()}); !api.IsRetryableError(err) {
				t.Error(err)
			}
		})
	}
}

func TestHandler_Gzip(t *testing.T) {
	tier.In(t, "ci:long")
	long := strings.Repeat("long ", 1000)
	w := newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { return long, nil })
	for accept, zipped := range map[string]bool{
		"gzip": true, "deflate, GZIP;q=0.5": true, "": false, "br": false, "gzip;q=0": false, "gzip; q=0.0, br": false,
	} {
		rec := w.Call("GET", "/v1/open", "", "Accept-Encoding: "+accept)
		if (rec.Header().Get("Content-Encoding") == "gzip") != zipped {
			t.Errorf("%q: %v", accept, rec.Header())
			continue
		}
		body := routestest.Text(rec.Body)
		if zipped {
			z, err := gzip.NewReader(strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			body = routestest.Text(z)
		}
		if body != `"`+long+`"` {
			t.Errorf("%q: %.40q", accept, body)
		}
	}
}

func TestHandler_DevMode(t *testing.T) {
	tier.In(t, "ci:long")
	w := newTestRows(t, &handlerInput{}, func(*httpserver.Request) (any, error) { return map[string]int{"a": 1}, nil },
		func(a *routestest.Served) { a.Dev = true })
	if got := w.Call("GET", "/v1/open", "").Body.String(); got != "{\n    \"a\": 1\n}\n" {
		t.Fatalf("%q", got)
	}
}

func TestHandler_HTTPConfig(t *testing.T) {
	tier.In(t, "ci:long")
	blocked := func(a *routestest.Served) {
		a.Config.BlockEndpoints = []string{"/v1/thing"}
		a.Config.ResponseHeaders = map[string]string{"X-Ours": "yes"}
	}
	for target, code := range map[string]int{
		"/v1/things": 403, "/v1/thing/x": 403, "/v1/open": 200, "/v1/%74hings": 403, "//v1/things": 301, "/v1/nope": 404,
	} {
		rec := newTestRows(t, &handlerInput{}, nil, blocked).Call("GET", target, "")
		if rec.Code != code {
			t.Errorf("%s: %d %s", target, rec.Code, rec.Body)
		}
		if code == 403 && rec.Body.String() != "Endpoint is blocked by agent configuration" {
			t.Errorf("%s: %s", target, rec.Body)
		}
		if rec.Header().Get("X-Ours") != "yes" {
			t.Errorf("%s: headers %v", target, rec.Header())
		}
	}
}

func TestHandler_AllowWriteHTTPFrom(t *testing.T) {
	tier.In(t, "ci:long")
	for _, c := range []struct {
		name, network, from, method string
		code                        int
	}{
		{"from inside", "192.0.2.0/24", "192.0.2.1:1", "PUT", 200},
		{"from outside", "192.0.2.0/24", "198.51.100.1:1", "PUT", 403},
		{"reads from outside", "192.0.2.0/24", "198.51.100.1:1", "GET", 200},
		{"an IPv4 address in IPv6", "192.0.2.0/24", "[::ffff:192.0.2.1]:1", "PUT", 200},
		{"a unix socket", "192.0.2.0/24", "@", "PUT", 403},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTestRows(t, &handlerInput{}, nil, func(a *routestest.Served) {
				a.Config.AllowWriteHTTPFrom = []netip.Prefix{netip.MustParsePrefix(c.network)}
			})
			req := httptest.NewRequest(c.method, "/v1/open", strings.NewReader("{}"))
			req.RemoteAddr = c.from
			req.Header.Set("X-Forwarded-For", "192.0.2.1")
			rec := httptest.NewRecorder()
			w.Handler.ServeHTTP(rec, req)
			if rec.Code != c.code {
				t.Fatalf("%d %s", rec.Code, rec.Body)
			}
		})
	}
}

func TestHandler_NoPermissionCheck(t *testing.T) {
	tier.In(t, "ci:long")
	for _, c := range []struct {
		name   string
		answer func(*httpserver.Request) (any, error)
		code   int
	}{
		{"a value without a permission check", func(*httpserver.Request) (any, error) { return "secret", nil }, 500},
		{"whether something exists", func(*httpserver.Request) (any, error) { return nil, errs.New(errs.NotFound, "no such thing") }, 500},
		{"an invalid request", func(*httpserver.Request) (any, error) { return nil, errs.New(errs.Invalid, "bad") }, 400},
		{"a list filtered to nothing", func(*httpserver.Request) (any, error) { return []string{}, nil }, 200},
		{"a list without a filter", func(*httpserver.Request) (any, error) { return []string{"secret"}, nil }, 500},
		{"a decision that was no", func(r *httpserver.Request) (any, error) { return nil, r.Caller.Require(r.Scope, acl.ACLRead, "") }, 403},
		{"a question", func(r *httpserver.Request) (any, error) { return r.Caller.Allowed(r.Scope, acl.ACLRead, ""), nil }, 200},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := routestest.NewWorld(t)
			w.Handler = w.API.HandlerOf([]httpserver.Route{httpserver.Get("/v1/thing", httpserver.OnServer, "acl:read", "thing", c.answer)})
			rec := w.Call("GET", "/v1/thing", "")
			if rec.Code != c.code || strings.Contains(rec.Body.String(), "secret") {
				t.Fatalf("%d %s", rec.Code, rec.Body)
			}
		})
	}
}
