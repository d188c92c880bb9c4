package proxyapi_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/proxyfeed"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/shellquote/shelltest"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// proxied is a test server with a mesh CA.
type proxied struct {
	*apitest.EntryWorld
	catalog *apitest.CatalogWorld
	api     *proxyapi.API
}

func newProxied(t testing.TB) *proxied {
	c := apitest.NewCatalogWorld(t)
	w := &proxied{EntryWorld: apitest.WithEntries(c.World), catalog: c}
	w.api = &proxyapi.API{Proxies: &proxyfeed.Proxies{Backend: w.Backend, Intentions: w.Intentions, Datacenter: "dc1", Catalog: c.Catalog}}
	w.MeshRoot()
	return w
}

func (w *proxied) explain(caller acl.Caller, from, to, path string, jwt bool) (*proxyapi.Explanation, error) {
	x, meta, err := w.api.Explain(apitest.Ctx, caller, proxyapi.Explain{
		Source: configentry.Service{Name: from, Scope: tenancy.Default}, Destination: configentry.Service{Name: to, Scope: tenancy.Default},
		Request: configentry.Request{Method: "GET", Path: path}, JWT: jwt,
	})
	if err == nil && meta.Index == 0 {
		w.T.Error("an answer without an index")
	}
	return x, err
}

// Names of services and intentions must not inject shell commands into the suggested command.
func TestExplain_CommandsQuoteNames(t *testing.T) {
	w := newProxied(t)
	w.catalog.Sidecar("n1", "10.0.0.1", "api", catalog.Passing)
	for _, name := range shelltest.Names {
		x, err := w.explain(w.Root, name, "api", "/", false)
		if err != nil {
			t.Fatal(err)
		}
		want := append([]string{"intention", "create", "-allow"}, shellquote.Positional(name, "api")...)
		if got := shelltest.Arguments(t, x.Change); !slices.Equal(got, want) {
			t.Errorf("%s has the arguments %q, want %q", x.Change, got, want)
		}
	}
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"*","Action":"deny"}]}`)
	x, err := w.explain(w.Root, "a; touch made", "api", "/", false)
	if err != nil || !strings.HasSuffix(x.Change, ": consul intention create -replace -allow 'a; touch made' api") {
		t.Errorf("to change it: %s, %v", x.Change, err)
	}
}

// An unregistered name is often one of another namespace or partition.
func TestExplain_SameNameElsewhere(t *testing.T) {
	w := newProxied(t)
	for i, s := range []tenancy.Scope{w.In("default", "team-1"), w.In("east", "default")} {
		w.catalog.Register(catalogapi.Registration{
			Scope: s, Node: catalog.Node{Node: fmt.Sprint("n", i), Address: "10.0.0.1"},
			Service: &catalog.Service{ID: "api", Service: "api", Port: 80, Scope: s},
		})
	}
	for rules, want := range map[string][]string{
		`namespace_prefix "" { service_prefix "" { policy = "read" } }`: {"team-1/api"},
		`service_prefix "" { policy = "read" }`:                         nil,
	} {
		if x, err := w.explain(w.Caller(tenancy.Default, rules), "web", "api", "/", false); err != nil || !slices.Equal(x.SameName, want) {
			t.Errorf("%s: %+v, %v", rules, x, err)
		}
	}
	if x, err := w.explain(w.Root, "web", "api", "/", false); err != nil || !slices.Equal(x.SameName, []string{"team-1/api", "east/default/api"}) {
		t.Errorf("management: %+v, %v", x, err)
	}
}

func TestExplain_Request(t *testing.T) {
	w := newProxied(t)
	w.catalog.Sidecar("n1", "10.0.0.1", "api", catalog.Passing)
	w.catalog.Sidecar("n2", "10.0.0.2", "api", catalog.Critical)
	w.catalog.Sidecar("n3", "10.0.0.3", "spare", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"jwt-provider","Name":"okta","JSONWebKeySet":{"Remote":{"URI":"https://okta.example/keys"}}}`)
	check := func(from, to, path string, jwt, arrives bool, reason, change string) *proxyapi.Explanation {
		t.Helper()
		x, err := w.explain(w.Root, from, to, path, jwt)
		if err != nil {
			t.Fatal(err)
		}
		if x.Arrives != arrives || !strings.Contains(x.Reason, reason) || !strings.Contains(x.Change, change) || (x.Change == "") != arrives {
			t.Errorf("%s => %s%s: arrives %v because %q; to change it: %q", from, to, path, x.Arrives, x.Reason, x.Change)
		}
		return x
	}
	check("web", "api", "/", false, false, "no intention allows web => api, and the default is deny", "consul intention create -allow web api")
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"},{"Name":"*","Action":"deny"}]}`)
	check("web", "api", "/", false, true, "default/web => default/api (Precedence: 9, Action: ALLOW)", "")
	check("db", "api", "/", false, false, "default/* => default/api (Precedence: 8, Action: DENY)", "consul intention create -replace -allow db api")
	check("web", "nobody", "/", false, false, "no instance of nobody is in the mesh", "register an instance of nobody with a sidecar")
	if x := check("wbe", "apii", "/", false, false, "", ""); !slices.Equal(x.Unregistered, []string{"wbe", "apii"}) || x.SameName != nil {
		t.Errorf("misspelt: %q, %q", x.Unregistered, x.SameName)
	}

	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Permissions":[
		{"Action":"deny","HTTP":{"PathPrefix":"/secret"}},{"Action":"allow","HTTP":{"PathPrefix":"/admin"},"JWT":{"Providers":[{"Name":"okta","VerifyClaims":[{"Path":["role"],"Value":"admin"}]}]}},
		{"Action":"allow","HTTP":{"PathPrefix":"/a"}}]}]}`)
	check("web", "api", "/a", false, false, "api uses TCP", `Protocol = "http"`)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	check("web", "api", "/a", false, true, "rule 3 (prefix /a) allows the request", "")
	check("web", "api", "/admin", false, false, "the request has no JWT", "with a JWT from okta") // despite the wider permission
	check("web", "api", "/admin", true, true, "rule 2 (prefix /admin, JWT) allows the request", "")
	check("web", "api", "/secret", true, false, "rule 1 (prefix /secret) denies the request", "that allows GET /secret, before")
	check("web", "api", "/x", false, false, "no rule matches the request", "add a rule to the intention web => api that allows GET /x")
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"spare","Sources":[{"Name":"web","Permissions":[
		{"Action":"deny","HTTP":{"PathExact":"/x","Methods":["GET","HEAD"],"Header":[{"Name":"x-key","Exact":"secret","Invert":true}]}},
		{"Action":"allow","HTTP":{"PathRegex":"/v[12]"}}]}]}`)
	check("web", "spare", "/x", false, false, "rule 1 (GET or HEAD, path /x, header x-key) denies the request", "add a rule")
	check("web", "spare", "/v1", false, true, "rule 2 (regex /v[12]) allows the request", "")
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"spare","Sources":[{"Name":"web","Action":"allow"}],"JWT":{"Providers":[{"Name":"okta"}]}}`)
	check("web", "spare", "/", false, false, "the request has no JWT", "a JWT from okta")
	check("web", "spare", "/", true, true, "with a JWT", "")

	w.Set(tenancy.Default, `{"Kind":"service-resolver","Name":"api","Subsets":{"gone":{"Filter":"Node.Node == n2"},"here":{}},"Failover":{"gone":{"Service":"spare"}}}`)
	w.Set(tenancy.Default, `{"Kind":"service-splitter","Name":"api","Splits":[{"Weight":90,"ServiceSubset":"here"},{"Weight":10,"ServiceSubset":"gone"}]}`)
	w.Set(tenancy.Default, `{"Kind":"service-router","Name":"api","Routes":[{"Match":{"HTTP":{"PathExact":"/b"}}},{"Match":{"HTTP":{"PathPrefix":"/a","Methods":["GET"]}},"Destination":{"ServiceSubset":"gone"}}]}`)
	x := check("web", "api", "/a", true, true, "web => default/spare", "")
	if len(x.Routes) != 2 || x.Routes[0].Why != `the path "/a" is not "/b"` || !x.Routes[1].Matches || x.Routes[1].To != "api subset gone" {
		t.Errorf("routes %+v", x.Routes)
	}
	if len(x.Ends) != 1 || len(x.Ends[0].Targets) != 2 || x.Ends[0].Targets[0].Serves || !x.Ends[0].Targets[1].Serves || len(x.Ends[0].Targets[0].Instances) != 1 {
		t.Errorf("ends %+v", x.Ends)
	}
	if x := check("web", "api", "/b", true, false, "no rule matches the request", ""); len(x.Ends) != 2 || x.Ends[0].Share != 90 ||
		x.Ends[1].Targets[0].Subset != "gone" {
		t.Errorf("ends %+v", x.Ends)
	}

	if _, err := w.explain(w.Caller(tenancy.Default, `service "web" { policy = "read" }`), "web", "api", "/", false); errs.KindOf(err) != errs.Denied {
		t.Errorf("whoever may not read api: %v", err)
	}
	few := w.Caller(tenancy.Default, `service "web" { policy = "read" } service "api" { policy = "read" intentions = "deny" }`)
	if x, err := w.explain(few, "web", "api", "/a", false); err != nil || x.Arrives || !x.Unknown || !strings.Contains(x.Reason, "may not read the instances") || strings.Contains(x.Ends[0].Targets[0].Reason, "Permissions") {
		t.Errorf("a token that may read little: %+v, %v", x, err)
	}
	few = w.Caller(tenancy.Default, `service "web" { policy = "read" } service "api" { policy = "read" intentions = "deny" } node_prefix "" { policy = "read" }`)
	if x, err := w.explain(few, "web", "api", "/b", false); err != nil || x.Arrives || !x.Unknown || !strings.Contains(x.Reason, "may not read") {
		t.Errorf("a token that may not read intentions: %+v, %v", x, err)
	}
}

func TestExplain_HostNames(t *testing.T) {
	w := newProxied(t)
	w.catalog.Sidecar("n1", "127.0.0.1", "api", catalog.Passing)
	w.catalog.Register(catalogapi.Registration{
		Scope: tenancy.Default, Node: catalog.Node{Node: "n2", Address: "127.0.0.1"},
		Service: &catalog.Service{
			Kind: catalog.KindConnectProxy, ID: "web-proxy", Service: "web-proxy", Port: 20000, Scope: tenancy.Default,
			Proxy: catalog.Proxy{DestinationServiceName: "web", Config: map[string]any{"name_ports": []any{80}}},
		},
	})
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}]}`)
	for names, want := range map[string]string{
		``: "neither a host name nor an upstream",
		`{"Name":"api.shop","Port":81,"Service":"api"}`: "api.shop does not resolve",
		`{"Name":"api.shop","Port":80,"Service":"api"}`: "",

		`{"Name":"api.shop","Port":80,"Service":"api"},{"Name":"api.shop","Port":81,"Service":"api"}`: "api.shop may not resolve",
	} {
		w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Names":[`+names+`]}`)
		if x, err := w.explain(w.Root, "web", "api", "/", false); err != nil || x.Arrives != (want == "") || !strings.Contains(x.Reason, want) {
			t.Errorf("with the names [%s]: %+v, %v, want %q", names, x, err, want)
		}
	}
}

// The called proxy applies its intentions to the path that it receives.
func TestExplain_PrefixRewrite(t *testing.T) {
	w := newProxied(t)
	w.catalog.Sidecar("n1", "10.0.0.1", "api", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web",
		"Permissions":[{"Action":"allow","HTTP":{"PathPrefix":"/v2/"}}]}]}`)
	w.Set(tenancy.Default, `{"Kind":"service-router","Name":"api","Routes":[
		{"Match":{"HTTP":{"PathExact":"/old"}},"Destination":{"PrefixRewrite":"/v2/new"}},
		{"Match":{"HTTP":{"PathPrefix":"/v2"}},"Destination":{"PrefixRewrite":"/"}},
		{"Match":{"HTTP":{"PathPrefix":"/a/"}},"Destination":{"PrefixRewrite":"/v2"}},
		{"Match":{"HTTP":{"PathPrefix":"/"}},"Destination":{"PrefixRewrite":"/v2/"}}]}`)
	for path, want := range map[string]string{"/old": "/v2/new", "/v2/x": "/x", "/v2": "/", "/a/x": "/v2x", "/x": "/v2/x"} {
		x, err := w.explain(w.Root, "web", "api", path, false)
		if err != nil || x.Routes[len(x.Routes)-1].Path != want || x.Arrives != strings.HasPrefix(want, "/v2/") {
			t.Errorf("%s: %+v, %v, want the path %s", path, x, err, want)
		}
	}
}

func TestExplain_RewriteFormsDotSegment(t *testing.T) {
	w := newProxied(t)
	w.catalog.Sidecar("n1", "10.0.0.1", "api", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}]}`)
	w.Set(tenancy.Default, `{"Kind":"service-router","Name":"api","Routes":[
		{"Match":{"HTTP":{"PathPrefix":"/pub"}},"Destination":{"PrefixRewrite":"/static/"}}]}`)
	for path, want := range map[string]bool{"/pub../admin": false, "/pub.": false, "/pub..x": true, "/pub/x": true} {
		if x, err := w.explain(w.Root, "web", "api", path, false); err != nil || x.Arrives != want {
			t.Errorf("%s: %+v, %v, want Arrives = %v", path, x, err, want)
		}
	}
}

func TestExplain_MeshRejects(t *testing.T) {
	w := newProxied(t)
	w.catalog.Sidecar("n1", "127.0.0.1", "api", catalog.Passing)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Action":"allow"}]}`)
	const slashes, underscores, reject = "PathWithEscapedSlashesAction", "HeadersWithUnderscoresAction", "REJECT_REQUEST"
	for _, c := range []struct {
		protocol, field, action, path, header, route string
		arrives                                      bool
	}{
		{"tcp", slashes, reject, "/a%2Fb", "x", "", true},
		{"http", slashes, reject, "/a%2Fb", "x", "", false},
		{"http", slashes, reject, "/a%5cb", "x", "", false},
		{"http", slashes, reject, "/a/b", "x_y", "", true},
		{"http", slashes, "UNESCAPE_AND_REDIRECT", "/a%2fb", "x", "", false},
		{"http", slashes, "KEEP_UNCHANGED", "/a%2Fb", "x", "", true},
		{"http", underscores, reject, "/", "x_y", "", false},
		{"http", underscores, reject, "/a%2Fb", "x-y", "", true},
		{"http", underscores, "DROP_HEADER", "/", "x_y", "", true},
		{"http", underscores, reject, "/", "x_y", `{"Remove":["X_Y"]}`, true},
		{"http", underscores, reject, "/", "x", `{"Set":{"X_Y":"1"}}`, false},
	} {
		w.Set(tenancy.Default, `{"Kind":"service-defaults","Name":"api","Protocol":"`+c.protocol+`"}`)
		w.Set(tenancy.Default, fmt.Sprintf(`{"Kind":"mesh","HTTP":{"Incoming":{"RequestNormalization":{%q:%q}}}}`, c.field, c.action))
		if c.route != "" {
			w.Set(tenancy.Default, `{"Kind":"service-router","Name":"api","Routes":[{"Destination":{"RequestHeaders":`+c.route+`}}]}`)
		}
		x, _, err := w.api.Explain(apitest.Ctx, w.Root, proxyapi.Explain{
			Source: configentry.Service{Name: "web", Scope: tenancy.Default}, Destination: configentry.Service{Name: "api", Scope: tenancy.Default},
			Request: configentry.Request{Path: c.path, Header: map[string]string{c.header: "1"}},
		})
		if err != nil || x.Arrives != c.arrives || strings.Contains(x.Reason, c.field) == c.arrives {
			t.Errorf("%+v: got %+v, %v", c, x, err)
		}
	}
}
