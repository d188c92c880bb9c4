package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// routeFault makes a proxy drop the token of the matching paths, or replace their responses and keep the headers.
type routeFault struct {
	paths  string
	status int // 0 drops the token
	body   string
}

func behindFaults(t *testing.T, f *serverFiles) (*serverFiles, *atomic.Pointer[routeFault]) {
	var current atomic.Pointer[routeFault]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: f.http})
		proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
		switch fault := current.Load(); {
		case fault == nil || !regexp.MustCompile("^/v1/("+fault.paths+")").MatchString(r.URL.Path):
		case fault.status == 0:
			r.Header.Del("X-Consul-Token")
		default:
			proxy.ModifyResponse = func(resp *http.Response) error {
				resp.StatusCode = fault.status
				replaceBody(resp, []byte(fault.body))
				return nil
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	behind := *f
	behind.http = server.Listener.Addr().String()
	return &behind, &current
}

func TestImport_DroppedToken(t *testing.T) {
	tier.In(t, "release:import")
	t.Parallel()
	old := aPublishedServer(t, published(t))
	from, fault := behindFaults(t, old)
	m := newMove(t, from, aServer(t, newManagement))
	old.must(t, "PUT", "kv/k", "1")
	old.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"api"}`)
	old.must(t, "PUT", "catalog/register", `{"Node":"db","Address":"127.0.0.1","Check":{"Name":"c"}}`)
	intention := old.must(t, "POST", "connect/intentions", `{"SourceName":"web","DestinationName":"db","SourceType":"consul","Action":"deny"}`)
	query := old.must(t, "POST", "query", `{"Name":"q","Service":{"Service":"api"}}`)
	m.run(t, "consul -yes", 0)
	for _, f := range []routeFault{
		{paths: "kv"}, {paths: "connect/intentions"}, {paths: "config"}, {paths: "query"}, {paths: "catalog/node"}, {paths: "health"},
		{"kv", http.StatusNotFound, ""}, {"health/node", http.StatusOK, "[]"},
	} {
		fault.Store(&f)
		m.run(t, "consul -yes", 1, "the import is paused")
	}
	fault.Store(nil)
	m.run(t, "consul -plan", 0, "Nothing to change.")

	for _, path := range []string{"kv/k", "config/service-defaults/api", "connect/intentions/" + intention, "query/" + query} {
		old.must(t, "DELETE", path, "")
	}
	old.must(t, "PUT", "catalog/deregister", `{"Node":"db"}`)
	m.run(t, "consul -yes", 0, "- key k", "- config entry", "- intention", "- prepared query", "- node db", "- check db/c")
}

func TestImport_MirrorConfirmsDeregistrations(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	old := aPublishedServer(t, published(t))
	from, fault := behindFaults(t, old)
	m := aSharedRoot(t, from)
	old.registerPassing(t, "web", "")
	startProcess(t, m.command("consul", "-mesh", "-mesh-ttl", "6s", "-yes"))
	m.to.awaitText(t, "agent/services", mirroredID, true)
	const problem = "cannot mirror the old cluster"
	for _, f := range []routeFault{
		{"catalog/services", http.StatusOK, "{}"}, {"catalog/services", http.StatusOK, `{"consul":[]}`}, {paths: "catalog/services"},
		{"health/service/web", http.StatusOK, "[]"}, {paths: "health/service/|catalog/service/"},
	} {
		fault.Store(&f)
		waitUntil(t, "the mirror reports the response", func() bool {
			if !strings.Contains(m.to.read(t, "agent/services"), mirroredID) {
				t.Fatalf("SAFETY: %+v deregisters the copy", f)
			}
			return m.to.hasProblem(t, problem)
		})
		m.run(t, "finish -plan -from-token-file token -from http://"+from.http, 1)
		fault.Store(nil)
		waitUntil(t, "the problem is gone", func() bool { return !m.to.hasProblem(t, problem) })
	}
	old.must(t, "PUT", "agent/service/deregister/web", "")
	m.to.awaitText(t, "agent/services", mirroredID, false)
}

func TestImport_LetterCase(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aPublishedServer(t, published(t)), aServer(t, newManagement))
	m.from.must(t, "PUT", "catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"Cart"}}`)
	for _, pair := range [][2]string{{"WEB", "a"}, {"web", "B"}, {"cart", "c"}, {"web", "same"}} {
		m.from.must(t, "POST", "connect/intentions", `{"SourceName":%q,"DestinationName":%q,"SourceType":"consul","Action":"allow"}`,
			pair[0], pair[1])
	}
	var want []string
	for name, rules := range map[string]string{
		"query": `query "Foo" { policy = "write" }`, "session": `session_prefix "S" { policy = "write" }`,
		"agent": `agent_prefix "S" { policy = "read" }`, "upper": `service "Pay" { policy = "deny" }`,
		"lower": `service "cart" { policy = "deny" }`, "same": `key "K" { policy = "read" } service "web" { policy = "read" }`,
	} {
		if m.from.must(t, "PUT", "acl/policy", `{"Name":%q,"Rules":%q}`, name, rules); name != "same" {
			want = append(want, "("+name+"): it is imported, but")
		}
	}
	want = append(want, "(WEB => a): it is imported, but", "(web => B): it is imported, but", "(cart => c): it is imported, but")
	m.run(t, "consul -plan", 2, want...)
	m.run(t, "consul -yes", 0, want...)
	if out := m.run(t, "consul -plan", 0, want...); strings.Contains(out, "same)") {
		t.Errorf("the report names an object that decides as before:\n%s", out)
	}
}

func TestImport_SidecarOfExternalNode(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := aSharedRoot(t, aPublishedServer(t, published(t)))
	const register = `{"Node":%q,"Address":"127.0.0.1","Service":{"ID":"s",%s},"Check":{"Name":"c","Status":%q,"ServiceID":"s"}}`
	m.from.must(t, "PUT", "catalog/register", register, "task",
		`"Service":"web-proxy","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web"}`, "passing")
	m.from.must(t, "PUT", "catalog/register", register, "rds", `"Service":"db"`, "passing")
	m.from.must(t, "PUT", "catalog/register", register, "edited", `"Service":"cache"`, "critical")
	m.run(t, "consul -yes", 0)
	if out := m.run(t, "consul -plan", 0); strings.Contains(out, "changed in the new cluster") {
		t.Errorf("a copy differs:\n%s", out)
	}
	old := " -from-token-file token -from http://" + m.from.http
	m.run(t, "finish -plan"+old, 1, "service web-proxy: 1")
	m.run(t, "finish -plan", 1, "service web-proxy: 1")

	m.to.must(t, "PUT", "catalog/register", register, "edited", `"Service":"cache","Port":2`, "critical")
	m.to.must(t, "PUT", "catalog/register", register, "moved",
		`"Service":"api-proxy","Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"api"}`, "passing")
	for _, node := range []string{"task", "edited"} {
		m.from.must(t, "PUT", "catalog/deregister", `{"Node":%q}`, node)
	}
	m.run(t, "consul -yes", 0)
	m.to.expect(t, "catalog/services", "!web-proxy")
	m.to.expect(t, "health/service/cache", "critical")
	m.run(t, "finish -plan"+old, 0, "service db: 1")
	m.run(t, "finish -plan", 0)
}
