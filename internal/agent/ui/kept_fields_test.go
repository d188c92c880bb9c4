package ui_test

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"net/url"
	"reflect"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/model/authmethod"
)

func TestForms_KeepUneditedFields(t *testing.T) {
	const text = `"Description":" one\rtwo\r\nthree\u0000 \n"`
	const grants = `"Policies":[{"Name":"z"},{"Name":"a"}],"ServiceIdentities":[{"ServiceName":"web","Datacenters":["dc1","dc2"]}],
		"TemplatedPolicies":[{"TemplateName":"builtin/dns","Datacenters":["dc2"]}]`
	for _, c := range []struct{ page, route, body, name string }{
		{"policy", "/v1/acl/policy", `"Name":"x","Rules":"\r\nacl = \"read\"\r\n# a\n","Datacenters":["dc1"]`, ""},
		{"role", "/v1/acl/role", `"Name":"x",` + grants, ""},
		{"token", "/v1/acl/token", `"Name":"x","ExpirationTTL":"1h",` + grants, ""},
		{"auth-method", "/v1/acl/auth-method", `"Name":"x","Type":"aws-iam","DisplayName":"X","TokenLocality":"global","MaxTokenTTL":"90m1ms",
			"TokenNameFormat":"t","Config":{"Password":"<\r>"},"NamespaceRules":[{"BindNamespace":"a"},{"BindNamespace":"b"}]`, "x"},
		{"binding-rule", "/v1/acl/binding-rule", `"AuthMethod":"m","BindType":"templated-policy","BindName":"builtin/service",
			"BindVars":{"Name":"x"},"Selector":" entity_name == a\r\n"`, ""},
		{"namespace", "/v1/namespace", `"Name":"x","Meta":{"a":"b"},"ACLs":{"PolicyDefaults":[{"Name":"z"},{"Name":"a"}]}`, "x"},
		{"partition", "/v1/partition", `"Name":"x","DisableGossip":true`, "x"},
		{"intention", "/v1/connect/intentions", `"SourceName":"web","DestinationName":"api","Action":"allow","Meta":{"a":"b"}`, "web>api"},
	} {
		t.Run(c.page, func(t *testing.T) {
			s := newSite(t)
			s.logIn(routestest.Management)
			s.Must("PUT", "/v1/acl/policy", `{"Name":"a"}`, nil)
			s.Must("PUT", "/v1/acl/policy", `{"Name":"z"}`, nil)
			s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam"}`, nil)
			var made struct{ ID, AccessorID string }
			method := http.MethodPut
			if c.page == "intention" {
				method = http.MethodPost
			}
			s.Must(method, c.route, "{"+text+","+c.body+"}", &made)
			id := made.ID + made.AccessorID
			read := func() (object map[string]any) {
				s.Must("GET", c.route+"/"+cmp.Or(id, c.name), "", &object)
				for _, changing := range []string{"ModifyIndex", "UpdatedAt"} {
					delete(object, changing)
				}
				return object
			}
			before, address := read(), "/ui/"+c.page+"?id="+url.QueryEscape(cmp.Or(c.name, id))
			expectPage(t, s.post(address, filled(t, s.get(address), "description", nil)), http.StatusSeeOther)
			if after := read(); !reflect.DeepEqual(after, before) {
				t.Errorf("saving changed\n%q into\n%q", before, after)
			}
		})
	}
}

func TestAuthMethod_HiddenSecretIsNotSaved(t *testing.T) {
	s := newSite(t)
	s.API.Logins.Logins.Verifiers.Types = []authmethod.Type{provider{}}
	s.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"oidc","MaxTokenTTL":"1h","Config":{"OIDCClientSecret":"kept"}}`, nil)
	s.logIn(s.Token("admin", `acl = "write" secrets = "deny"`))
	const address = "/ui/auth-method?id=m"
	expectPage(t, s.post(address, filled(t, s.get(address), "config", url.Values{"description": {"x"}})), 400, "OIDCClientSecret is hidden")
}

// The method for service tokens in Consul's guide for ECS.
func TestAuthMethod_NamespaceRules(t *testing.T) {
	s := newSite(t)
	s.API.Logins.Logins.Verifiers.Types = []authmethod.Type{&awsiam.Type{}}
	s.logIn(routestest.Management)
	first := authmethod.NamespaceRule{
		Selector: `entity_tags["consul.hashicorp.com.namespace"] != ""`, BindNamespace: "${entity_tags.consul.hashicorp.com.namespace}",
	}
	const address = "/ui/auth-method?id=iam-ecs-service-token"
	save := func(address string, changes url.Values, want ...authmethod.NamespaceRule) {
		t.Helper()
		expectPage(t, s.post(address, filled(t, s.get(address), "rule-1-selector", changes)), http.StatusSeeOther)
		var m authmethod.Method
		s.Must("GET", "/v1/acl/auth-method/iam-ecs-service-token", "", &m)
		if !reflect.DeepEqual(m.NamespaceRules, want) || m.MaxTokenTTL != 30*24*time.Hour {
			t.Errorf("stored %+v, want the rules %q", m, want)
		}
	}
	save("/ui/auth-method", url.Values{
		"name": {"iam-ecs-service-token"}, "ttl": {"30d"}, "rule-1-selector": {first.Selector}, "rule-1-namespace": {first.BindNamespace},
		"config": {`{"BoundIAMPrincipalArns": ["arn:aws:iam::123456789012:role/consul-ecs/*"], "EnableIAMEntityDetails": true,
			"IAMEntityTags": ["consul.hashicorp.com.service-name", "consul.hashicorp.com.namespace"]}`},
	}, first)
	expectPage(t, s.get(address), http.StatusOK, first.BindNamespace)
	second := authmethod.NamespaceRule{BindNamespace: "others"}
	save(address, url.Values{"rule-2-namespace": {"others"}}, first, second)
	save(address, url.Values{"rule-1-selector": {""}, "rule-1-namespace": {""}}, second)
}

var keyValues = []string{
	"a\r\nb\r\n", "a\rb", "a\r\nb\nc", "a\r\r\n", "\ufeffa", "\n\na", "\r\na", "a\x00b",
	"\xff\xfe", "", "abcd", " a ", "a\u0085b", "ü\r\n€",
}

func TestKey_FormatKeepsBytes(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	for _, value := range keyValues {
		s.Must("PUT", "/v1/kv/k?flags=7", value, nil)
		address := "/ui/key?name=k"
		for _, format := range []string{"text", "text", "base64", "base64", "text"} {
			saved := s.post(address, filled(t, s.get(address), "value", url.Values{"as": {format}}))
			expectPage(t, saved, http.StatusSeeOther)
			address = saved.Header().Get("Location")
			s.expectKey(value, 7)
			if shown := filled(t, s.get(address), "value", nil); format == "base64" &&
				shown.Get("value") != base64.StdEncoding.EncodeToString([]byte(value)) {
				t.Errorf("%q in base64 is shown as %q", value, shown)
			}
		}
	}
}

func (s *site) expectKey(value string, flags uint64) {
	s.t.Helper()
	var pairs []struct {
		Value []byte
		Flags uint64
	}
	s.Must("GET", "/v1/kv/k", "", &pairs)
	if string(pairs[0].Value) != value || pairs[0].Flags != flags {
		s.t.Errorf("stored %q with the flags %d, want %q and %d", pairs[0].Value, pairs[0].Flags, value, flags)
	}
}

func TestKey_EditedWithoutScripts(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/kv/k", "a\r\nb", nil)
	address := "/ui/key?name=k&as=text"
	expectPage(t, s.post(address, filled(t, s.get(address), "value", url.Values{"value": {"a\r\nb\r\nc"}})), http.StatusSeeOther)
	s.expectKey("a\r\nb\r\nc", 0)

	address = "/ui/key?name=k"
	asked := s.post(address, filled(t, s.get(address), "value", url.Values{"value": {"abcd"}, "as": {"text"}}))
	expectPage(t, asked, http.StatusBadRequest, "both the value and its format")
	s.expectKey("a\r\nb\r\nc", 0)
	expectPage(t, s.post(address, filled(t, asked, "value", nil)), http.StatusSeeOther)
	s.expectKey("abcd", 0)
}

func TestToken_DurationAsTyped(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	made, _ := url.Parse(s.post("/ui/token", url.Values{"ttl": {"10 min"}}).Header().Get("Location"))
	var token struct{ CreateTime, ExpirationTime time.Time }
	s.Must("GET", "/v1/acl/token/"+made.Query().Get("id"), "", &token)
	if got := token.ExpirationTime.Sub(token.CreateTime); got != 10*time.Minute {
		t.Errorf("the token expires after %v, want 10m", got)
	}
}
