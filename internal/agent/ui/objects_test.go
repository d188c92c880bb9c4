package ui_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/lib/shellquote/shelltest"
)

var version = regexp.MustCompile(`name="index" value="(\d+)"`)

// versionOf returns the index in a form: the ModifyIndex of the object when the page was shown.
func versionOf(t *testing.T, rec *httptest.ResponseRecorder) string {
	t.Helper()
	found := version.FindStringSubmatch(rec.Body.String())
	if found == nil {
		t.Fatalf("no form: %d %s", rec.Code, rec.Body)
	}
	return found[1]
}

func TestObjects_CreateUpdateDelete(t *testing.T) {
	for _, tc := range []struct {
		page, list   string
		made         url.Values
		field, value string // the changed field
		api          string // API path of the object; %s is the ID
	}{
		{"policy", "policies", url.Values{"name": {"web"}, "rules": {"key \"a\" {\r\n  policy = \"read\"\r\n}"}}, "description", "changed", "/v1/acl/policy/%s"},
		{"role", "roles", url.Values{"name": {"dev"}, "policies": {"global-management\r\n"}, "services": {"web:dc1"}, "nodes": {"n:dc1"}}, "description", "changed", "/v1/acl/role/%s"},
		{"token", "tokens", url.Values{"description": {"mine"}, "services": {"web"}, "ttl": {"8h"}}, "description", "changed", "/v1/acl/token/%s"},
		{"auth-method", "auth-methods", url.Values{"name": {"ecs"}, "type": {"aws-iam"}, "config": {`{"Password":"x"}`}, "ttl": {"1h"}}, "description", "changed", "/v1/acl/auth-method/%s"},
		{"namespace", "namespaces", url.Values{"name": {"team"}}, "description", "changed", "/v1/namespace/%s"},
		{"partition", "partitions", url.Values{"name": {"east"}}, "description", "changed", "/v1/partition/%s"},
		{"intention", "intentions", url.Values{"source": {"web"}, "destination": {"api"}, "action": {"allow"}}, "action", "deny",
			"/v1/connect/intentions/exact?source=web&destination=api&id=%s"},
	} {
		t.Run(tc.page, func(t *testing.T) {
			s := newSite(t)
			s.logIn(routestest.Management)
			tc.made.Set("index", versionOf(t, s.get("/ui/"+tc.page)))
			rec := s.post("/ui/"+tc.page, tc.made)
			if rec.Code != 303 {
				t.Fatalf("create: %d %s", rec.Code, rec.Body)
			}
			address := rec.Header().Get("Location")
			to, _ := url.Parse(address)
			id := url.QueryEscape(to.Query().Get("id"))
			page := s.get(address)
			expectPage(t, page, 200, "Saved.")
			expectPage(t, s.get("/ui/"+tc.list), 200, `href="/ui/`+tc.page+`?id=`)

			change := url.Values{"index": {versionOf(t, page)}}
			for name, values := range tc.made {
				if name != "index" && name != "ttl" {
					change[name] = values
				}
			}
			change.Set(tc.field, tc.value)
			if rec := s.post(address, change); rec.Code != 303 {
				t.Fatalf("change: %d %s", rec.Code, rec.Body)
			}
			if rec := s.Call("GET", fmt.Sprintf(tc.api, id), "", routestest.AsManagement); !strings.Contains(rec.Body.String(), `"`+tc.value+`"`) {
				t.Errorf("the API has %s", rec.Body)
			}
			change.Set(tc.field, "too late")
			refused := s.post(address, change)
			expectPage(t, refused, 409, "Another user has changed this")
			change.Set("index", versionOf(t, refused)) // the index in the refused form is still the old one
			expectPage(t, s.post(address, change), 409)

			expectPage(t, s.post(address, url.Values{"do": {"delete"}, "index": {"1"}}), 409)
			expectPage(t, s.post(address, url.Values{"do": {"delete"}, "index": {versionOf(t, s.get(address))}}), 303)
			expectPage(t, s.get(address), map[bool]int{true: 200, false: 404}[strings.Contains(s.get(address).Body.String(), "Deleted")])
		})
	}
}

func TestBindingRule_OfAuthMethod(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"ecs","Type":"aws-iam","Config":{"Password":"x"}}`, nil)
	expectPage(t, s.get("/ui/auth-method?id=ecs"), 200, "refuses every login")
	rec := s.post("/ui/binding-rule?method=ecs", url.Values{"type": {"service"}, "bind": {"${entity_name}"}, "selector": {`entity_name != "x"`}})
	expectPage(t, rec, 303)
	expectPage(t, s.get(rec.Header().Get("Location")), 200, "service ${entity_name}")
	expectPage(t, s.get("/ui/auth-method?id=ecs"), 200, "service ${entity_name}", "entity_name != &#34;x&#34;")
}

func TestBindingRule_TemplatedPolicyWithAVariable(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"ecs","Type":"aws-iam"}`, nil)
	form := url.Values{"type": {"templated-policy"}, "bind": {"builtin/service"}, "variable": {"${entity_name}"}}
	rec := s.post("/ui/binding-rule?method=ecs", form)
	expectPage(t, rec, 303)
	at := rec.Header().Get("Location")
	for _, c := range []struct{ kind, bind, variable, want string }{
		{"service", "${entity_name}", "", "service ${entity_name}"},
		{"templated-policy", "builtin/node", "n-${entity_name}", "templated-policy builtin/node"},
		{"policy", "builtin/global-read-only", "n-${entity_name}", "policy builtin/global-read-only"},
	} {
		form = formOf(t, s.get(at).Body.Bytes())
		form.Set("type", c.kind)
		form.Set("bind", c.bind)
		if c.variable != "" {
			form.Set("variable", c.variable)
		}
		expectPage(t, s.post(at, form), 303)
		expectPage(t, s.get(at), 200, c.want)
	}
}

// Without a namespace in the address, a page uses the namespace of the token.
func TestPage_NamesTheNamespaceOfTheToken(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
	s.Must("PUT", "/v1/acl/policy?ns=team", `{"Name":"all","Rules":"key_prefix \"\" { policy = \"write\" } service_prefix \"\" { policy = \"read\" }"}`, nil)
	var token struct{ SecretID string }
	s.Must("PUT", "/v1/acl/token?ns=team", `{"Policies":[{"Name":"all"}]}`, &token)
	s.logIn(token.SecretID)
	expectPage(t, s.get("/ui/services"), 200, "</span>default / team</a>", `href="/ui/keys?ns=team"`)
	expectPage(t, s.get("/ui/services?ns=default"), 200, "</span>default / default</a>")
	expectPage(t, s.post("/ui/key", url.Values{"name": {"k"}, "value": {"v"}, "index": {"0"}}), 303)
	s.Must("GET", "/v1/kv/k?ns=team", "", nil)
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/services"), 200, "</span>default / default</a>", `href="/ui/keys"`)
}

func TestKey_Values(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	for name, value := range map[string]string{
		"text": "a line\nand another\n", "begins with a line": "\n\nx", "with CR": "a\r\nb", "empty": "", "binary": "\x00\xff\x01", "markup": "</textarea><script>1</script>",
		"a/b/c d?e=ü&f": "odd name", "tab": "\ta", "BOM": "\ufeffx", "separator": "a\u2028b",
	} {
		t.Run(name, func(t *testing.T) {
			target := "/v1/kv/" + strings.ReplaceAll(url.PathEscape(name), "%2F", "/")
			s.Must("PUT", target, value, nil)
			address := "/ui/key?name=" + url.QueryEscape(name)
			form := formOf(t, s.get(address).Body.Bytes())
			expectPage(t, s.post(address, form), 303)
			if got := s.Call("GET", target+"?raw", "", routestest.AsManagement).Body.String(); got != value {
				t.Errorf("saving what was shown makes %q of %q", got, value)
			}
			s.Must("PUT", target, "another's", nil)
			expectPage(t, s.post(address, form), 409, "Another user has changed")
		})
	}
}

// formOf returns what a browser sends for an unchanged key form (HTML, 4.10.21.4).
func formOf(t *testing.T, page []byte) url.Values {
	t.Helper()
	_, rest, _ := bytes.Cut(page, []byte("<textarea"))
	_, rest, _ = bytes.Cut(rest, []byte(">"))
	text, rest, found := bytes.Cut(rest, []byte("</textarea>"))
	if !found {
		t.Fatalf("no form: %s", page)
	}
	value := strings.NewReplacer("&lt;", "<", "&gt;", ">", "&#34;", `"`, "&#39;", "'", "&#43;", "+", "&amp;", "&").Replace(strings.TrimPrefix(string(text), "\n"))
	as := "text"
	if bytes.Contains(rest, []byte("<option selected>base64")) {
		as = "base64"
	}
	return url.Values{"value": {strings.ReplaceAll(value, "\n", "\r\n")}, "as": {as}, "index": {string(version.FindSubmatch(page)[1])}}
}

func TestKeys_BrowseAndCreate(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	expectPage(t, s.post("/ui/key", url.Values{"name": {"a/b/c"}, "value": {base64.StdEncoding.EncodeToString([]byte{0, 1})}, "as": {"base64"}, "index": {"0"}}), 303)
	expectPage(t, s.post("/ui/key", url.Values{"name": {"a/b/c"}, "value": {"mine"}, "as": {"text"}, "index": {"0"}}), 409, "mine</textarea>")
	expectPage(t, s.get("/ui/keys"), 200, `href="/ui/keys?prefix=a%2F"`)
	expectPage(t, s.get("/ui/keys?prefix=a%2Fb%2F"), 200, `href="/ui/key?name=a%2Fb%2Fc"`)
	page := s.get("/ui/key?name=a%2Fb%2Fc")
	expectPage(t, page, 200, "AAE=")
	expectPage(t, s.post("/ui/key?name=a%2Fb%2Fc", url.Values{"do": {"delete"}, "index": {versionOf(t, page)}}), 303)
	expectPage(t, s.get("/ui/key?name=a%2Fb%2Fc"), 404, "no key")
}

func TestPage_MissingPermission(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/kv/shown", "x", nil)
	s.logIn(s.Token("reader", `key "shown" { policy = "read" }`))
	expectPage(t, s.get("/ui/key?name=hidden"), 403, "key:read", `key &#34;hidden&#34; {`, "How to get permission")
	page := s.get("/ui/key?name=shown")
	expectPage(t, page, 200)
	expectPage(t, s.post("/ui/key?name=shown", url.Values{"value": {"typed"}, "index": {versionOf(t, page)}}), 403, "key:write", "typed</textarea>")
	expectPage(t, s.get("/ui/tokens"), 403, "acl:read")
	expectPage(t, s.post("/ui/token", url.Values{"description": {"more"}}), 403, "acl:write", `value="more"`)
}

// Names chosen by users are escaped on every page.
func TestPage_EscapesMarkup(t *testing.T) {
	s := newSite(t)
	const bad = `"><img src=x onerror=alert(1)>'`
	quoted := strings.ReplaceAll(bad, `"`, `\"`)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.0.0.1","NodeMeta":{"k":"`+quoted+`"},
		"Service":{"ID":"`+quoted+`","Service":"web","Tags":["`+quoted+`","javascript:alert(1)"],"Port":1},
		"Checks":[{"Name":"`+quoted+`","CheckID":"c","ServiceID":"`+quoted+`","Status":"critical","Notes":"`+quoted+`","Output":"`+quoted+`"}]}`, nil)
	s.Must("PUT", "/v1/kv/"+url.PathEscape(bad), bad, nil)
	s.Must("PUT", "/v1/acl/policy", `{"Name":"p","Description":"`+quoted+`"}`, nil)
	s.Must("PUT", "/v1/acl/token", `{"Description":"`+quoted+`"}`, nil)
	s.Must("PUT", "/v1/connect/intentions/exact?source=a&destination=b", `{"Action":"allow","Description":"`+quoted+`"}`, nil)
	s.logIn(routestest.Management)
	query := url.QueryEscape(bad)
	for _, page := range []string{
		"services", "service?name=web", "service?name=" + query, "node?name=n", "node?name=" + query, "keys", "keys?prefix=" + query, "key?name=" + query, "policies", "tokens",
		"intentions", "services?find=" + query, "services?ns=" + query, "services?partition=" + query, "token?id=" + query, "intention?source=" + query, "binding-rule?method=" + query,
		query,
	} {
		body := s.get("/ui/" + page).Body.String()
		if strings.Contains(body, "<img") || strings.Contains(body, `href="javascript`) || strings.Contains(body, "ZgotmplZ") {
			t.Errorf("%s has markup: %s", page, body)
		}
		if !strings.Contains(body, "</html>") {
			t.Errorf("%s breaks off: %s", page, body)
		}
	}
}

func TestIntention_CommandQuotesNames(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/config", `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`, nil)
	for _, name := range []string{"it's", "-replace", "*"} { // other names are refused
		entry, err := json.Marshal(map[string]any{"Kind": "service-intentions", "Name": name, "Sources": []any{map[string]any{
			"Name": "web", "Permissions": []any{map[string]any{"Action": "allow", "HTTP": map[string]any{"PathPrefix": "/"}}},
		}}})
		if err != nil {
			t.Fatal(err)
		}
		s.Must("PUT", "/v1/config", string(entry), nil)
		body := html.UnescapeString(s.get("/ui/intention?id=" + url.QueryEscape("default/default/web>default/default/"+name)).Body.String())
		_, command, _ := strings.Cut(body, "Edit them in the config entry: ")
		command, _, _ = strings.Cut(command, "</p>")
		want := []string{"config", "read", "-kind", "service-intentions", "-name", name}
		if got := shelltest.Arguments(t, command); !slices.Equal(got, want) {
			t.Errorf("%s has the arguments %q, want %q", command, got, want)
		}
	}
}

// Services of the page's partition have short names, other services have full names.
func TestIntention_NamesInOtherPartition(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/partition", `{"Name":"pay"}`, nil)
	s.Must("PUT", "/v1/namespace?partition=pay", `{"Name":"team"}`, nil)
	s.Must("PUT", "/v1/connect/intentions/exact?partition=pay&source=pay/team/shop&destination=pay/default/api", `{"Action":"allow"}`, nil)
	s.Must("PUT", "/v1/connect/intentions/exact?partition=pay&source=default/default/web&destination=pay/default/api", `{"Action":"allow"}`, nil)
	s.Must("PUT", "/v1/catalog/register?partition=pay&ns=team", `{"Node":"n","Address":"10.0.0.1","Service":{"Kind":"connect-proxy","Service":"shop-proxy","Port":1,
		"Proxy":{"DestinationServiceName":"shop","Upstreams":[{"DestinationName":"api","LocalBindPort":1},{"DestinationName":"api","DestinationNamespace":"default","LocalBindPort":2},
		{"DestinationName":"api","DestinationNamespace":"default","DestinationPartition":"default","LocalBindPort":3},{"DestinationName":"api","DestinationPeer":"other","LocalBindPort":4}]}}}`, nil)
	s.Must("PUT", "/v1/config?partition=pay&ns=team", `{"Kind":"service-resolver","Name":"shop","Redirect":{"Service":"shop","Namespace":"default","Partition":"default"}}`, nil)
	s.logIn(routestest.Management)
	for page, texts := range map[string][]string{
		"intentions?partition=pay":                  {">team/shop → api<", ">default/default/web → api<"},
		"service?partition=pay&name=api":            {">team/shop<", ">default/default/web<", "An intention allows calls from team/shop", "An intention allows calls from default/default/web"},
		"map?partition=pay&service=pay/default/api": {"api and its neighbours", ">team/shop<", ">default/default/web<"},
		"service?partition=pay&ns=team&name=shop": {
			">team/api<", ">default/api<", ">default/default/api<", ">api of peer other<", ">default/default/shop<",
		},
	} {
		expectPage(t, s.get("/ui/"+page), 200, texts...)
	}
}

// The published client wraps API errors about intentions in errors of its own.
func TestIntention_MissingPermission(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	rec := s.post("/ui/intention", url.Values{"source": {"*"}, "destination": {"a/b/c/d"}, "action": {"allow"}})
	expectPage(t, rec, 400, "has too many slashes")
	if strings.Contains(rec.Body.String(), "Unexpected response") {
		t.Error(rec.Body)
	}
	s.logIn(s.Token("reader", `service_prefix "" { policy = "read" intentions = "read" }`))
	expectPage(t, s.post("/ui/intention", url.Values{"source": {"a"}, "destination": {"b"}, "action": {"allow"}}), 403, "How to get permission", `service &#34;b&#34; {`)
	s.Must("PUT", exactIntention, `{"Action":"allow"}`, nil)
	call := "/ui/call?source=default%2Fdefault%2Fweb&destination=default%2Fdefault%2Fapi"
	expectPage(t, s.post(call, url.Values{"do": {"deny"}}), 403, "How to get permission", `service &#34;api&#34; {`)
	expectPage(t, s.post(call, url.Values{"do": {"remove"}}), 403, "How to get permission")
	s.logIn(s.Token("stranger", `key "a" { policy = "read" }`))
	expectPage(t, s.get("/ui/intention?id=default/default/web>default/default/api"), 403, "How to get permission", "intention:read")
}

func TestToken_NameOfLoginToken(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/acl/token", `{"Description":"token created via login: {\"consul.hashicorp.com/cluster\":\"arn:aws:ecs:us-west-2:1:cluster/prod\",\"consul.hashicorp.com/task-id\":\"de65\"}"}`, nil)
	s.logIn(routestest.Management)
	expectPage(t, s.get("/ui/tokens?find=us-west-2"), 200, ">Login, cluster prod, task-id de65<")
}

// Between two right-to-left names, an arrow would point from the second name to the first.
func TestIntention_RightToLeftNames(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/connect/intentions/exact?source="+url.QueryEscape("חנות-1")+"&destination="+url.QueryEscape("سلة"), `{"Action":"allow"}`, nil)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"10.0.0.1","Service":{"Service":"سلة"},"Checks":[{"Name":"<b>","CheckID":"c","ServiceID":"سلة","Status":"critical","Output":"\u202eevil words"}]}`, nil)
	s.logIn(routestest.Management)
	const arrow = "<bdi>חנות-1</bdi> → <bdi>سلة</bdi>"
	expectPage(t, s.get("/ui/intentions"), 200, ">"+arrow+"</a>")
	expectPage(t, s.get("/ui/intention?id="+url.QueryEscape("default/default/חנות-1>default/default/سلة")), 200, "<h1>"+arrow+"</h1>")
	expectPage(t, s.get("/ui/service?name="+url.QueryEscape("سلة")), 200, "An intention allows calls from <bdi>חנות-1</bdi>")
	expectPage(t, s.get("/ui/"), 200, "<bdi>سلة</bdi>", "&lt;b&gt;", "<bdi>\u202eevil</bdi> words")
}
