package ui_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// idOf creates an ACL object, and returns its ID.
func (s *site) idOf(route, body string) string {
	s.t.Helper()
	var made struct{ ID, AccessorID string }
	s.Must("PUT", "/v1/acl/"+route, body, &made)
	return made.ID + made.AccessorID
}

// submit sends the form of a page with changes; without any, the form that deletes the object.
func (s *site) submit(address string, changes url.Values) *httptest.ResponseRecorder {
	with := "description"
	if changes == nil {
		with = "do"
	}
	return s.post(address, filled(s.t, s.get(address), with, changes))
}

// expectConfirmation checks that a form asks with some texts, changes nothing until then, and succeeds with the confirmation.
func (s *site) expectConfirmation(address string, changes url.Values, texts ...string) {
	s.t.Helper()
	index := field(s.t, s.get(address), "index")
	asked := s.submit(address, changes)
	expectPage(s.t, asked, http.StatusConflict, "Nothing was changed yet")
	expectText(s.t, asked, texts...)
	if now := field(s.t, s.get(address), "index"); now != index {
		s.t.Errorf("the index has changed from %s to %s before the confirmation", index, now)
	}
	expectPage(s.t, s.post(address, filled(s.t, asked, "confirmed", nil)), http.StatusSeeOther)
}

func TestDelete_ShowsUsers(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	policy := s.idOf("policy", `{"Name":"p"}`)
	role := s.idOf("role", `{"Name":"r","Policies":[{"Name":"p"}]}`)
	s.idOf("token", `{"Description":"<ci>","Policies":[{"Name":"p"}],"Roles":[{"Name":"r"}]}`)
	s.Must("PUT", "/v1/namespace", `{"Name":"team","ACLs":{"PolicyDefaults":[{"Name":"p"}],"RoleDefaults":[{"Name":"r"}]}}`, nil)
	s.idOf("auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"x"},"NamespaceRules":[{"BindNamespace":"team"}]}`)
	s.idOf("binding-rule", `{"AuthMethod":"m","BindType":"role","BindName":"r"}`)
	s.idOf("binding-rule", `{"AuthMethod":"m","BindType":"policy","BindName":"p"}`)
	rule := s.idOf("binding-rule", `{"AuthMethod":"m","BindType":"service","BindName":"${entity_name}"}`)
	var login struct{ AccessorID string }
	s.Must("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"web:x"}`, nil)
	s.Must("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"api:x"}`, &login)

	expectText(t, s.submit("/ui/role?id="+role, url.Values{"name": {"other"}}), "role r of the auth method m", "They keep the old name")
	expectPage(t, s.submit("/ui/policy?id="+policy, nil), http.StatusConflict, "Tokens (1): &lt;ci&gt;")
	s.expectConfirmation("/ui/policy?id="+policy, nil, "Roles (1): r", "Binding rules (1): policy p", "for their tokens (1): team")
	s.expectConfirmation("/ui/role?id="+role, nil, "Tokens (1)", "Binding rules (1): role r", "for their tokens (1): team")
	s.expectConfirmation("/ui/binding-rule?id="+rule, nil, "Logins with the auth method m (2)")
	s.expectConfirmation("/ui/token?ns=team&id="+login.AccessorID, nil, "until it logs in again")
	s.expectConfirmation("/ui/auth-method?id=m", nil, "Deleted with it", "Tokens (1)", "Binding rules (2)")
}

func TestDelete_ShowsContent(t *testing.T) {
	for address, prefix := range map[string]string{"/ui/namespace?partition=pay&id=team": "", "/ui/partition?id=pay": "team/"} {
		s := newSite(t)
		s.logIn(routestest.Management)
		s.Must("PUT", "/v1/partition", `{"Name":"pay"}`, nil)
		s.Must("PUT", "/v1/namespace?partition=pay", `{"Name":"team"}`, nil)
		for _, scope := range []string{"?partition=pay&ns=team", "?ns=default"} {
			s.Must("PUT", "/v1/catalog/register"+scope, `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"web"}}`, nil)
			s.Must("PUT", "/v1/kv/motd"+scope, "x", nil)
			s.Must("PUT", "/v1/config"+scope, `{"Kind":"service-defaults","Name":"web"}`, nil)
			s.Must("PUT", "/v1/connect/intentions/exact"+scope+"&source=shop&destination=web", `{"Action":"allow"}`, nil)
			s.idOf("policy"+scope, `{"Name":"p"}`)
			s.idOf("role"+scope, `{"Name":"r"}`)
			s.idOf("token"+scope, `{"Description":"ci"}`)
			s.idOf("auth-method"+scope, `{"Name":"m","Type":"aws-iam"}`)
		}
		texts := []string{"Services (1): " + prefix + "web", "Keys (1): " + prefix + "motd",
			"Config entries (1): service-defaults " + prefix + "web", "Intentions (1)",
			"Policies (1): " + prefix + "p", "Roles (1)", "Tokens (1): ci", "binding rules (1): " + prefix + "m"}
		if prefix != "" {
			texts = append(texts, "Namespaces (1): team", "Nodes (1): n")
		}
		if page := s.submit(address, nil).Body.String(); strings.Contains(page, "Not known") {
			t.Errorf("a list is missing: %s", page)
		}
		s.expectConfirmation(address, nil, texts...)
	}
}

func TestDelete_HiddenContent(t *testing.T) {
	s := newSite(t)
	s.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
	s.Must("PUT", "/v1/kv/secret-name?ns=team", "x", nil)
	s.logIn(s.Token("operator", `operator = "write"`))
	if page := s.submit("/ui/namespace?id=team", nil).Body.String(); strings.Contains(page, "secret-name") {
		t.Errorf("the page shows a hidden key: %s", page)
	}
	s.expectConfirmation("/ui/namespace?id=team", nil, "Tokens. Not known. Your token lacks acl:read", "Keys. ")
}

func TestDelete_ManyTokens(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	address := "/ui/policy?id=" + s.idOf("policy", `{"Name":"p"}`)
	for range 600 {
		s.idOf("token", `{"Policies":[{"Name":"p"}]}`)
	}
	reads := s.countReads("/v1/acl/tokens")
	asked := s.submit(address, nil)
	expectText(t, asked, "Tokens (at least 500)")
	if reads.Load() != 1 {
		t.Errorf("%d reads of tokens, want 1", reads.Load())
	}
	s.idOf("token", `{"Policies":[{"Name":"p"}]}`) // tasks come and go, which must not ask again
	expectPage(t, s.post(address, filled(t, asked, "confirmed", nil)), http.StatusSeeOther)
}

func TestForms_OwnTokenLosesPermissions(t *testing.T) {
	const rules = `acl = "write" operator = "write"`
	for _, c := range []struct {
		name, page string
		changes    url.Values // nil deletes the object
		lost       string
	}{
		{"untick the policy", "token", url.Values{"policies": {""}}, "loses acl:write, operator:write."},
		{"untick the role", "token", url.Values{"roles": {""}}, `loses key:write on "app/*".`},
		{"remove an identity", "token", url.Values{"services": {""}}, `service:write on "web"`},
		{"replace the policy by a wider one", "token", url.Values{"policies": {"global-management"}}, ""},
		{"move a policy from the role", "token", url.Values{"policies": {"admin", "keys"}, "roles": {""}}, ""},
		{"describe the token", "token", url.Values{"description": {"x"}}, ""},
		{"weaken the policy", "policy", url.Values{"rules": {`acl = "read" operator = "write"`}}, "loses acl:write."},
		{"add a denial", "policy", url.Values{"rules": {rules + ` key "app/a" { policy = "deny" }`}}, `loses key:write on "app/a".`},
		{"extend the policy", "policy", url.Values{"rules": {rules + ` keyring = "read"`}}, ""},
		{"delete the policy", "policy", nil, "loses acl:write"},
		{"empty the role", "role", url.Values{"policies": {""}}, "loses key:write"},
		{"delete the role", "role", nil, "loses key:write"},
		{"remove a default", "namespace", url.Values{"policies": {""}}, "loses event:read."},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSite(t)
			s.idOf("policy", `{"Name":"keys","Rules":"key_prefix \"app/\" { policy = \"write\" }"}`)
			s.idOf("policy", `{"Name":"events","Rules":"event_prefix \"\" { policy = \"read\" }"}`)
			s.Must("PUT", "/v1/namespace/default", `{"ACLs":{"PolicyDefaults":[{"Name":"events"}]}}`, nil)
			ids := map[string]string{"namespace": "default"}
			ids["policy"] = s.idOf("policy", fmt.Sprintf(`{"Name":"admin","Rules":%q}`, rules))
			ids["role"] = s.idOf("role", `{"Name":"r","Policies":[{"Name":"keys"}]}`)
			var own struct{ AccessorID, SecretID string }
			s.Must("PUT", "/v1/acl/token", `{"Policies":[{"Name":"admin"}],"Roles":[{"Name":"r"}],
				"ServiceIdentities":[{"ServiceName":"web"}]}`, &own)
			ids["token"] = own.AccessorID
			s.logIn(own.SecretID)
			address := "/ui/" + c.page + "?id=" + ids[c.page]
			if c.lost == "" {
				expectPage(t, s.submit(address, c.changes), http.StatusSeeOther)
			} else {
				s.expectConfirmation(address, c.changes, c.lost)
			}
		})
	}
}

func TestDelete_OwnAuthMethod(t *testing.T) {
	s := newSite(t)
	s.idOf("auth-method", `{"Name":"m","Type":"aws-iam","Config":{"Password":"x"}}`)
	s.idOf("binding-rule", `{"AuthMethod":"m","BindType":"policy","BindName":"global-management"}`)
	var login struct{ SecretID string }
	s.Must("POST", "/v1/acl/login", `{"AuthMethod":"m","BearerToken":"ann:x"}`, &login)
	s.logIn(login.SecretID)
	s.expectConfirmation("/ui/auth-method?id=m", nil, "Your own token is deleted too")
}

func TestForms_UnknownNames(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.Must("PUT", "/v1/namespace", `{"Name":"team"}`, nil)
	s.Must("PUT", "/v1/catalog/register", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"api"}}`, nil)
	s.Must("PUT", "/v1/catalog/register?ns=team", `{"Node":"n","Address":"127.0.0.1","Service":{"Service":"web"}}`, nil)
	s.idOf("auth-method", `{"Name":"m","Type":"aws-iam"}`)
	s.idOf("role", `{"Name":"developers"}`)
	s.idOf("policy", `{"Name":"readers"}`)
	expectText(t, s.get("/ui/silence?name=apii"), "No service named apii is known")
	for _, c := range []struct {
		page          string
		form          url.Values
		unknown, near string
	}{
		{"intention", url.Values{"source": {"web"}, "destination": {"api"}, "action": {"deny"}}, "service named web", "team/web"},
		{"intention", url.Values{"source": {"team/web"}, "destination": {"apii"}, "action": {"allow"}}, "service named apii", "api"},
		{"intention", url.Values{"source": {"*"}, "destination": {"api"}, "action": {"allow"}}, "", ""},
		{"binding-rule?method=m", url.Values{"type": {"role"}, "bind": {"developer"}}, "role named developer", "developers"},
		{"binding-rule?method=m", url.Values{"type": {"policy"}, "bind": {"raeders"}}, "policy named raeders", "readers"},
		{"binding-rule?method=m", url.Values{"type": {"role"}, "bind": {"Developers"}}, "", ""},
		{"binding-rule?method=m", url.Values{"type": {"role"}, "bind": {"${entity_name}"}}, "", ""},
		{"token", url.Values{"services": {"apii"}}, "service named apii", "api"},
		{"role", url.Values{"name": {"x"}, "services": {"api"}}, "", ""},
	} {
		saved := s.post("/ui/"+c.page, c.form)
		expectPage(t, saved, http.StatusSeeOther)
		page := s.get(saved.Header().Get("Location"))
		if c.unknown != "" {
			expectText(t, page, "No "+c.unknown+" is known")
			expectPage(t, page, http.StatusOK, "<bdi>"+c.near+"</bdi></a>")
		} else if strings.Contains(page.Body.String(), "unknown-name") {
			t.Errorf("%v is shown as unknown", c.form)
		}
	}
}
