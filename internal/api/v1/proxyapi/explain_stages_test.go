package proxyapi_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (w *proxied) explainOrders(from string, r configentry.Request) *proxyapi.Explanation {
	w.T.Helper()
	call := proxyapi.Explain{Source: localService(from), Destination: localService("orders"), Request: r}
	x, _, err := w.api.Explain(apitest.Ctx, w.Root, call)
	if err != nil {
		w.T.Fatal(err)
	}
	return x
}

func TestExplain_Stages(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	w.Set(tenancy.Default, `{"Kind":"service-router","Name":"orders","Routes":[
		{"Match":{"HTTP":{"PathPrefix":"/pub"}},"Destination":{"PrefixRewrite":"/static/"}}]}`)
	x := w.explainOrders("web", configentry.Request{Path: "/pub../admin"})
	var got []string
	for _, s := range x.Stages {
		got = append(got, fmt.Sprint(s.Name, " ", s.Result, " ", s.Status))
	}
	const want = "caller good 0, routes bad 400, targets good 0, normalization good 0, intentions bad 403"
	if strings.Join(got, ", ") != want || x.Result != proxyapi.Bad || x.Code != finding.ExplainDotSegment {
		t.Errorf("the stages are %q with %s and %s, want %q and the code of the first bad one", got, x.Result, x.Code, want)
	}
}

// The results are those of Envoy 1.40, whatever the stage "version" says.
func TestExplain_Normalization(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/v1/admin","Methods":["GET"],"Header":[{"Name":"x_staff","Present":true,"Invert":true}]}`)
	const merge, disabled = `"MergeSlashes":true`, `"InsecureDisablePathNormalization":true`
	const unescape, drop = `"PathWithEscapedSlashesAction":"UNESCAPE_AND_FORWARD"`, `"HeadersWithUnderscoresAction":"DROP_HEADER"`
	for _, c := range []struct {
		settings, method, path, header string
		want                           string // the code, or the path that arrives
	}{
		{path: "/v1//admin", want: "explain-path-spelling"},
		{path: "/v1//admin", header: "x_staff", want: "/v1//admin"},
		{path: "/v1//a", want: "/v1//a"},
		{settings: merge, path: "/v1//admin", want: "explain-request-denied"},
		{settings: merge, path: "/v1//a//", want: "/v1/a/"},
		{path: "/v1%2Fadmin", want: "explain-path-spelling"},
		{path: "/v1%2Fa", want: "/v1%2Fa"},
		{settings: unescape, path: "/v1%5cadmin", want: "explain-request-denied"},
		{path: "/v1/%61dmin", want: "explain-request-denied"},
		{path: "/v1/public/..;/admin", want: "explain-request-denied"},
		{path: "/v1/public/%2e%2e;/admin", want: "explain-hidden-dot-segment"},
		{path: "/v1/%2e;/admin", want: "explain-hidden-dot-segment"},
		{path: "/v1/public/..%2Fadmin", want: "explain-hidden-dot-segment"},
		{settings: disabled, path: "/v1/public/../admin", want: "/v1/public/../admin"},
		{path: "/v1/admin", header: "x_staff", want: "/v1/admin"},
		{settings: drop, path: "/v1/admin", header: "x_staff", want: "explain-request-denied"},
		{method: "get", path: "/v1/admin", want: "explain-lower-case-method"},
		{method: "QUERY", path: "/", want: "explain-query-without-type"},
		{method: "CONNECT", path: "/", want: "explain-connect-method"},
		{path: "/a%00", want: "explain-null-in-path"},
		{path: "/a/..;%00", want: "/"},
		{path: "/ü", want: "explain-malformed-url"},
	} {
		w.Set(tenancy.Default, `{"Kind":"mesh","HTTP":{"Incoming":{"RequestNormalization":{`+c.settings+`}}}}`)
		header := map[string]string{cmp.Or(c.header, "x"): "1"}
		x := w.explainOrders("web", configentry.Request{Method: c.method, Path: c.path, Header: header})
		code := x.Code
		if x.Stages[0].Name == proxyapi.StageVersion {
			code = ""
			if i := slices.IndexFunc(x.Stages, func(s proxyapi.Stage) bool { return s.Result == proxyapi.Bad }); i >= 0 {
				code = x.Stages[i].Finding.Code
			}
		}
		if got := cmp.Or(string(code), x.Ends[0].Targets[0].Path); got != c.want || x.Arrives != (x.Code == "") {
			t.Errorf("%+v: got %s, and Arrives is %v", c, got, x.Arrives)
		}
	}
}

// The servers cannot tell from Envoy's version whether it has the fix, so the result names its condition.
func TestExplain_DotParameters(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	for path, want := range map[string]bool{"/public/..;/admin": true, "/a/.;x=1/b": true, "/public/../admin": false, "/a.;b": false} {
		x := w.explainOrders("web", configentry.Request{Path: path})
		var notes string
		for _, s := range x.Stages {
			notes += s.Note
		}
		if got := strings.Contains(notes, "security fixes of August 2026"); got != want {
			t.Errorf("explain %s has the notes %q, want the condition on Envoy's release: %t", path, notes, want)
		}
	}
}

func TestExplain_DependsOnEnvoyVersion(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	w.catalog.Sidecar("n2", "127.0.0.1", "web", catalog.Passing) // so that each version also checks the caller's addresses
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"orders","Sources":[{"Name":"web","Permissions":[
		{"Action":"deny","HTTP":{"Header":[{"Name":"x-role","Exact":"guest"}]}},{"Action":"allow","HTTP":{"PathPrefix":"/public/"}}]}]}`)
	const unknown = "unknown explain-envoy-version"
	for _, c := range []struct{ method, path, roles, want string }{
		{path: "/public/..;/admin", want: "bad explain-request-denied"},
		{path: "/admin/..;/public/a", want: unknown},
		{path: "/public/a/..;/b", want: unknown},
		{path: "/admin/a/..;/b", want: "bad explain-request-denied"},
		{path: "/public/../admin", want: "bad explain-request-denied"},
		{method: "QUERY", path: "/public/a", want: unknown},
		{path: "/public/a", roles: "staff guest", want: unknown},
		{path: "/public/a", roles: "staff owner", want: "good "},
	} {
		r := configentry.Request{Method: c.method, Path: c.path, Header: map[string]string{}}
		for role := range strings.FieldsSeq(c.roles) {
			r.AddHeader("x-role", role)
		}
		x := w.explainOrders("web", r)
		if got := fmt.Sprint(x.Result, " ", x.Code); got != c.want || x.Unknown != (c.want == unknown) {
			t.Errorf("explain %+v = %s: %s", c, got, x.Reason)
		}
	}
}

func TestExplain_UnverifiedJWT(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	w.Set(tenancy.Default, `{"Kind":"jwt-provider","Name":"okta","JSONWebKeySet":{"Remote":{"URI":"https://okta.example/keys"}}}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"orders","Sources":[{"Name":"web","Action":"allow"}],
		"JWT":{"Providers":[{"Name":"okta"}]}}`)
	x := w.explainOrders("web", configentry.Request{Path: "/", Header: map[string]string{"authorization": "Bearer a"}})
	if !x.Unknown || x.Change != "use -jwt to assume a valid JWT from okta" {
		t.Errorf("with an Authorization header: %s, %q, want unknown and the advice to use -jwt", x.Result, x.Change)
	}
}

func TestExplain_Observations(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	w.catalog.Sidecar("n2", "127.0.0.1", "web", catalog.Passing)
	some := func(code finding.Code, service string) []finding.Finding {
		return []finding.Finding{finding.New(code, finding.OfService(localService(service)), nil)}
	}
	every := func(code finding.Code, service string) []finding.Finding {
		all := some(code, service)
		all[0].Blocks = true
		return all
	}
	for _, c := range []struct {
		name, source, path string
		jwt                bool
		calls, proxies     []finding.Finding
		want               string // Result, Arrives, Unknown and Code
	}{
		{name: "no problem", want: "good true false "},
		{name: "all calls fail", calls: every(finding.AppDropsCalls, "orders"), want: "bad false false app-drops-calls"},
		{name: "many calls fail", calls: some(finding.AppDropsCalls, "orders"), want: "unknown false true app-drops-calls"},
		{name: "calls are slow", calls: some(finding.CallsSlow, "orders"), want: "good true false "},
		{name: "a protocol without responses", calls: every(finding.ConnectionsOneWay, "orders"),
			want: "unknown false true connections-one-way"},
		{name: "some tokens are invalid", jwt: true, calls: some(finding.InvalidJWT, "orders"), want: "good true false "},
		{name: "no token is accepted", jwt: true, calls: every(finding.InvalidJWT, "orders"), want: "unknown false true invalid-jwt"},
		{name: "other requests are denied", calls: some(finding.CallsDeniedByPermissions, "orders"), want: "good true false "},
		{name: "a denial comes first", path: "/admin", calls: every(finding.AppDropsCalls, "orders"),
			want: "bad false false explain-request-denied"},
		{name: "no rule would help", path: "/admin", calls: every(finding.IntentionNeedsEnvoy, "orders"),
			want: "bad false false intention-needs-envoy"},
		{name: "the caller's proxies hang", proxies: every(finding.ProxyHangs, "web"), want: "bad false false proxy-hangs"},
		{name: "one of them hangs", proxies: some(finding.ProxyHangs, "web"), want: "unknown false true proxy-hangs"},
		{name: "the called proxies deny all", proxies: every(finding.ProxyTokenInvalid, "orders"),
			want: "bad false false proxy-token-invalid"},
		{name: "the proxies are silent", proxies: some(finding.ProxiesUnverified, "web"),
			want: "unknown false true proxies-unverified"},
		{name: "a proxy is only registered", proxies: some(finding.ProxiesNotStarted, "orders"),
			want: "unknown true false proxies-not-started"},
		{name: "the caller is not deployed", source: "planned", want: "unknown true false explain-source-not-running"},
	} {
		w.observe(calldiag.Evidence{}, c.calls, c.proxies)
		x, _, err := w.api.Explain(apitest.Ctx, w.Root, proxyapi.Explain{
			Source: localService(cmp.Or(c.source, "web")), Destination: localService("orders"),
			Request: configentry.Request{Path: cmp.Or(c.path, "/")}, JWT: c.jwt,
		})
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%s %v %v %s", x.Result, x.Arrives, x.Unknown, x.Code)
		if want := len(c.calls) + len(c.proxies); got != c.want || len(x.Problems) != want {
			t.Errorf("%s: got %q with %d problems, want %q with %d", c.name, got, len(x.Problems), c.want, want)
		}
	}
}

func TestExplain_JWTBeforeWiderAllow(t *testing.T) {
	w := withOrders(t, "http", `{"PathPrefix":"/admin"}`)
	w.Set(tenancy.Default, `{"Kind":"jwt-provider","Name":"okta","Issuer":"okta",
		"JSONWebKeySet":{"Remote":{"URI":"https://okta.test/keys"}}}`)
	w.Set(tenancy.Default, `{"Kind":"service-intentions","Name":"orders","Sources":[{"Name":"web","Permissions":[
		{"Action":"allow","HTTP":{"PathPrefix":"/admin"},"JWT":{"Providers":[{"Name":"okta"}]}},
		{"Action":"allow","HTTP":{"PathPrefix":"/"}}]}]}`)
	for path, want := range map[string]finding.Code{"/admin": finding.ExplainJWTMissing, "//admin": finding.ExplainPathSpelling, "/a": ""} {
		if got := w.explainOrders("web", configentry.Request{Path: path}); got.Code != want {
			t.Errorf("Explain(%s) has the code %q, want %q", path, got.Code, want)
		}
	}
}
