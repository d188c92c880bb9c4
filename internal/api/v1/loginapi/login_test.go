package loginapi_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestLogin(t *testing.T) {
	w := apitest.NewWorld(t)
	role := w.Role(tenancy.Default, acl.Role{Name: "Agents"})
	policy := w.Policy(tenancy.Default, "extra", "")
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "Clients", Type: "aws-iam", MaxTokenTTL: 90 * time.Minute, Scope: tenancy.Default}, nil))(t)
	for _, r := range []authmethod.BindingRule{
		{BindType: "role", BindName: "agents"},
		{BindType: "role", BindName: "${entity_name}", Selector: `account_id == "1"`}, // does not exist: skipped
		{BindType: "policy", BindName: "extra"},
		{BindType: "policy", BindName: "nosuch"},
		{BindType: "service", BindName: "${entity_tags.service}"},
		{BindType: "service", BindName: "${entity_tags.service}"},
		{BindType: "service", BindName: "never", Selector: `account_id == "2"`},
		{BindType: "node", BindName: "${entity_name}"},
		{BindType: "templated-policy", BindName: "builtin/workload-identity", BindVars: &authmethod.BindVars{Name: "${entity_name}"}},
	} {
		r.AuthMethod = "clients"
		w.Rule(r)
	}
	token := apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{
		Scope: tenancy.Default, AuthMethod: "CLIENTS", BearerToken: "entity_name=Task entity_tags.service=WEB account_id=1",
		Meta: map[string]string{"b": `"x"`, "a/1": "arn:aws:ecs"},
	}))(t)
	end := w.Clock.Add(90 * time.Minute)
	want := acl.Token{
		AccessorID: token.AccessorID, SecretID: token.SecretID,
		Description:         `token created via login: {"a/1":"arn:aws:ecs","b":"\"x\""}`,
		Policies:            []acl.Link{{ID: policy.ID, Name: "extra"}},
		Roles:               []acl.Link{{ID: role.ID, Name: "Agents"}},
		ServiceIdentities:   []acl.ServiceIdentity{{ServiceName: "web"}},
		NodeIdentities:      []acl.NodeIdentity{{NodeName: "task", Datacenter: "dc1"}},
		TemplatedPolicies:   []acl.TemplatedPolicy{{TemplateID: acl.ReservedUUIDPrefix + "07", TemplateName: "builtin/workload-identity", TemplateVariables: &acl.TemplateVariables{Name: "Task"}}},
		Local:               true,
		AuthMethod:          "Clients",
		AuthMethodNamespace: "default",
		ExpirationTime:      &end,
		CreateTime:          w.Clock,
		Scope:               tenancy.Default,
		CreateIndex:         token.CreateIndex,
		ModifyIndex:         token.CreateIndex,
	}
	want.SetHash()
	if got, want := apitest.AsJSON(t, token), apitest.AsJSON(t, want); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	self, _, err := w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{})
	if got, want := apitest.AsJSON(t, apitest.Must(self, err)(t)), apitest.AsJSON(t, want); got != want {
		t.Errorf("stored %s\nwant   %s", got, want)
	}
	if !uuid.Valid(token.AccessorID) || !uuid.Valid(token.SecretID.Reveal()) {
		t.Errorf("ids %s and %s", token.AccessorID, token.SecretID.Reveal())
	}
	if !w.Resolve(token.SecretID).Allowed(tenancy.Default, acl.ServiceWrite, "web") {
		t.Error("the token does not work")
	}
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "clients", Type: "aws-iam", TokenLocality: "global", Scope: tenancy.Default}, nil))(t)
	token = apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{
		Scope: tenancy.Default, AuthMethod: "clients", BearerToken: "entity_name=task entity_tags.service=web", Meta: map[string]string{},
	}))(t)
	if token.Local || token.ExpirationTime != nil || token.Description != "token created via login" {
		t.Errorf("token of the changed method: %s", apitest.AsJSON(t, token))
	}
}

// Denied logins of one source once used up the rate limit of the auth method for all sources.
func TestAttack_MethodRateUsedByOneSource(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Login(t)
	w.Logins.MethodRate = &limit.Rate{PerSecond: 0.001}
	for i, call := range []struct {
		source string
		bearer logging.Secret
		kind   errs.Kind
	}{{"bad", "refused", errs.Denied}, {"bad", "refused", errs.Throttled}, {"honest", "entity_name=web", 0}, {"honest", "entity_name=web", errs.Throttled}} {
		_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: call.bearer, Source: call.source})
		if call.kind == 0 && err != nil || call.kind != 0 && errs.KindOf(err) != call.kind {
			t.Errorf("login %d, from the %s source: %v", i, call.source, err)
		}
	}
}

// An upper-case identity gets the same permissions as from a rule of type service.
func TestLogin_UpperCaseInATemplatedPolicy(t *testing.T) {
	w := apitest.NewWorld(t)
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, nil))(t)
	for _, template := range []string{"service", "node", "api-gateway", "workload-identity"} {
		w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "templated-policy", BindName: "builtin/" + template, BindVars: &authmethod.BindVars{Name: "${entity_name}"}})
	}
	token := apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=Web"}))(t)
	got := map[string]string{}
	for _, p := range token.TemplatedPolicies {
		got[p.TemplateName] = p.TemplateVariables.Name
	}
	want := map[string]string{"builtin/service": "web", "builtin/node": "web", "builtin/api-gateway": "web", "builtin/workload-identity": "Web"}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A failure at any step of a login leaves no additional token.
func TestCVE_2026_46405_FailedLogin(t *testing.T) {
	canceled := func() (context.Context, func()) {
		c, cancel := context.WithCancel(apitest.Ctx)
		return c, cancel
	}
	for _, c := range []struct {
		name   string
		method string
		bearer logging.Secret
		meta   map[string]string
		rules  []authmethod.BindingRule
		spaces []authmethod.NamespaceRule
		kind   errs.Kind
		want   string
	}{
		{name: "an unknown method", method: "x", kind: errs.Denied, want: `ACL not found: auth method "x" not found`},
		{name: "a bearer that cannot be understood", bearer: "x", kind: errs.Invalid, want: "invalid token: unexpected end of JSON input"},
		{name: "a bearer that is refused", bearer: "refused", kind: errs.Denied, want: "IAM principal is not trusted"},
		{name: "a bearer that is too long", bearer: logging.Secret(strings.Repeat("x", 64<<10+1)), kind: errs.Invalid, want: "BearerToken is longer than 65536 bytes"},
		{name: "too much meta", meta: map[string]string{"k": strings.Repeat("x", 8<<10)}, kind: errs.Invalid, want: "Meta is longer than 8192 bytes"},
		{name: "too many pairs of meta", meta: apitest.ManyPairs(65), kind: errs.Invalid, want: "Meta has more than 64 pairs"},
		{name: "no binding rule", bearer: "entity_name=a", kind: errs.Denied, want: "Permission denied"},
		{name: "no rule that matches", bearer: "entity_name=a", kind: errs.Denied, want: "Permission denied",
			rules: []authmethod.BindingRule{{BindType: "service", BindName: "a", Selector: `entity_name == "b"`}}},
		{name: "only roles and policies that do not exist", bearer: "entity_name=a", kind: errs.Denied, want: "Permission denied",
			rules: []authmethod.BindingRule{{BindType: "role", BindName: "${entity_name}"}, {BindType: "policy", BindName: "nosuch"}}},
		{name: "a missing tag", bearer: "entity_name=a", kind: errs.Invalid, want: `invalid bind name: "": role a has no tag service`,
			rules: []authmethod.BindingRule{{BindType: "service", BindName: "ok"}, {BindType: "service", BindName: "${entity_tags.service}"}}},
		{name: "a missing tag inside a name", bearer: "entity_name=a", kind: errs.Invalid,
			want:  `invalid bind name: "a-": role a has no tag service`,
			rules: []authmethod.BindingRule{{BindType: "service", BindName: "${entity_name}-${ entity_tags.service }"}}},
		{name: "a missing value that is not a tag", bearer: "entity_name=a", kind: errs.Invalid,
			want:  `invalid bind name: "": the identity has no value for ${account_id}`,
			rules: []authmethod.BindingRule{{BindType: "role", BindName: "${account_id}"}}},
		{name: "a missing tag for the namespace", bearer: "entity_name=a", kind: errs.Invalid,
			want:   `invalid bind namespace: "": role a has no tag ns`,
			rules:  []authmethod.BindingRule{{BindType: "service", BindName: "a"}},
			spaces: []authmethod.NamespaceRule{{BindNamespace: "${entity_tags.ns}"}}},
		{name: "a missing tag for a template variable", bearer: "entity_name=a", kind: errs.Invalid,
			want: "validation error for templated policy \"builtin/service\": service identity \"\" has an invalid name. " +
				"Only lowercase alphanumeric characters, '-' and '_' are allowed: role a has no tag service",
			rules: []authmethod.BindingRule{{
				BindType: "templated-policy", BindName: "builtin/service", BindVars: &authmethod.BindVars{Name: "${entity_tags.service}"},
			}}},
		{name: "an untrusted principal learns no tag", bearer: "refused", kind: errs.Denied, want: "IAM principal is not trusted",
			rules: []authmethod.BindingRule{{BindType: "service", BindName: "${entity_tags.service}"}}},
		{name: "a tag that is no service name", bearer: "entity_tags.service=a.b", kind: errs.Invalid, want: `invalid bind name: "a.b"`,
			rules: []authmethod.BindingRule{{BindType: "service", BindName: "${entity_tags.service}"}}},
		{name: "a template variable that is no service name", bearer: "entity_tags.service=a.b", kind: errs.Invalid,
			want:  `validation error for templated policy "builtin/service": service identity "a.b" has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed`,
			rules: []authmethod.BindingRule{{BindType: "templated-policy", BindName: "builtin/service", BindVars: &authmethod.BindVars{Name: "${entity_tags.service}"}}}},
		{name: "a namespace that does not exist", bearer: "entity_name=a entity_tags.ns=luke", kind: errs.Invalid, want: `Namespace "luke" does not exist`,
			rules:  []authmethod.BindingRule{{BindType: "service", BindName: "a"}},
			spaces: []authmethod.NamespaceRule{{BindNamespace: "${entity_tags.ns}"}}},
		{name: "a namespace that cannot exist", bearer: "entity_name=a entity_tags.ns=a_b", kind: errs.Invalid, want: `invalid bind namespace: "a_b"`,
			rules:  []authmethod.BindingRule{{BindType: "service", BindName: "a"}},
			spaces: []authmethod.NamespaceRule{{BindNamespace: "${entity_tags.ns}"}}},
		{name: "a node in another namespace", bearer: "entity_name=a entity_tags.ns=team", kind: errs.Invalid,
			want:   `Node identity "a" is only allowed in the default namespace, not in "team"`,
			rules:  []authmethod.BindingRule{{BindType: "node", BindName: "a"}},
			spaces: []authmethod.NamespaceRule{{BindNamespace: "${entity_tags.ns}"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			w.In("default", "team")
			apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", NamespaceRules: c.spaces, Scope: tenancy.Default}, nil))(t)
			for _, r := range c.rules {
				r.AuthMethod = "m"
				w.Rule(r)
			}
			before := w.CountTokens()
			req := loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: c.bearer, Meta: c.meta}
			if c.method != "" {
				req.AuthMethod = c.method
			}
			_, err := w.Logins.Login(apitest.Ctx, req)
			apitest.WantError(t, err, c.kind, c.want)
			if n := w.CountTokens(); n != before {
				t.Errorf("%d tokens, before %d", n, before)
			}
		})
	}
	for _, c := range []struct {
		name string
		step func(w *apitest.World, now func())
		want error
	}{
		{"while it is verified", func(w *apitest.World, now func()) { w.Kind.During = now }, context.Canceled},
		{"while its token is stored", func(w *apitest.World, now func()) {
			w.Raft.Before = func(cmd fsm.Command) {
				if _, ok := cmd.(fsm.Login); ok {
					now()
				}
			}
		}, context.Canceled},
	} {
		t.Run("canceled "+c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			w.Login(t)
			before := w.CountTokens()
			ctx, cancel := canceled()
			c.step(w, cancel)
			_, err := w.Logins.Login(ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web"})
			if !errors.Is(err, c.want) {
				t.Errorf("error %v", err)
			}
			if n := w.CountTokens(); n != before {
				t.Errorf("%d tokens, before %d", n, before)
			}
		})
	}
}

// A login fails if its method is deleted or changed during the login.
func TestLogin_MethodChanged(t *testing.T) {
	deleted := func(w *apitest.World) {
		if err := w.Methods.Delete(apitest.Ctx, w.Root, tenancy.Default, "m", nil); err != nil {
			w.T.Error(err)
		}
	}
	recreated := func(w *apitest.World) {
		deleted(w)
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default}, nil))(w.T)
		w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "other"})
	}
	replaced := func(w *apitest.World) {
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Description: "stricter", Scope: tenancy.Default}, nil))(w.T)
	}
	const gone = `ACL not found: auth method "m" not found`
	const changed = `auth method "m" was changed during the login: log in again`
	for _, c := range []struct {
		name   string
		change func(*apitest.World)
		verify bool // while the login is verified, else while its token is stored
		kind   errs.Kind
		want   string
	}{
		{"deleted while it is verified", deleted, true, errs.Denied, gone},
		{"deleted while the token is stored", deleted, false, errs.Denied, gone},
		{"recreated while it is verified", recreated, true, errs.Unavailable, changed},
		{"recreated while the token is stored", recreated, false, errs.Denied, gone},
		{"replaced while it is verified", replaced, true, errs.Unavailable, changed},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			w.Login(t)
			var once sync.Once
			if c.verify {
				w.Kind.During = func() { once.Do(func() { c.change(w) }) }
			} else {
				w.Raft.Before = func(cmd fsm.Command) {
					if _, ok := cmd.(fsm.Login); ok {
						c.change(w)
					}
				}
			}
			_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=late"})
			apitest.WantError(t, err, c.kind, c.want)
			tokens, _, err := w.Tokens.List(apitest.Ctx, w.Root, aclapi.TokenList{Scope: tenancy.Default, ServiceName: "login-late"})
			if err != nil || len(tokens) != 0 {
				t.Errorf("tokens %v, %v", tokens, err)
			}
		})
	}
}

func TestLogin_Namespaces(t *testing.T) {
	w := apitest.NewWorld(t)
	team := w.In("default", "team")
	w.Role(tenancy.Default, acl.Role{Name: "reader"})
	theirs := w.Role(team, acl.Role{Name: "reader"})
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{
		Name: "m", Type: "aws-iam", Scope: tenancy.Default,
		NamespaceRules: []authmethod.NamespaceRule{{Selector: `entity_tags["ns"] != ""`, BindNamespace: "${entity_tags.ns}"}},
	}, nil))(t)
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "role", BindName: "reader"})
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "${entity_name}"})
	login := func(bearer logging.Secret) *acl.Token {
		t.Helper()
		return apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: bearer}))(t)
	}
	token := login("entity_name=web entity_tags.ns=TEAM")
	if token.Scope != team || token.AuthMethodNamespace != "default" || !slices.Equal(token.Roles, []acl.Link{{ID: theirs.ID, Name: "reader"}}) {
		t.Errorf("token %s", apitest.AsJSON(t, token))
	}
	caller := w.Resolve(token.SecretID)
	if !caller.Allowed(team, acl.ServiceWrite, "web") || caller.Allowed(tenancy.Default, acl.ServiceWrite, "web") {
		t.Error("the identity does not count in the token's namespace alone")
	}
	if token := login("entity_name=web"); token.Scope != tenancy.Default {
		t.Errorf("token in %s", token.Scope)
	}
	if err := w.Methods.Delete(apitest.Ctx, w.Root, tenancy.Default, "m", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID); !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("a token in another namespace outlives its method: %v", err)
	}
}

// Methods of the same name in other namespaces or partitions are independent, and their rules apply only within their
// own scope.
func TestLogin_MethodsOfTheSameName(t *testing.T) {
	w := apitest.NewWorld(t)
	scopes := []tenancy.Scope{tenancy.Default, w.In("default", "team"), w.In("p", "default")}
	for i, s := range scopes {
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: s}, nil))(t)
		w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "in-" + string(rune('a'+i)), Scope: s})
		w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "policy", BindName: acl.GlobalManagementName, Scope: s})
	}
	for i, s := range scopes {
		token := apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: s, AuthMethod: "m", BearerToken: "entity_name=a"}))(t)
		if token.Scope != s || len(token.ServiceIdentities) != 1 || token.ServiceIdentities[0].ServiceName != "in-"+string(rune('a'+i)) {
			t.Errorf("in %s: %s", s, apitest.AsJSON(t, token))
		}
		if got := w.Resolve(token.SecretID).Allowed(tenancy.Default, acl.OperatorWrite, ""); got != s.IsDefault() {
			t.Errorf("in %s: a rule that names the built-in policy gives operator:write: %v", s, got)
		}
	}
}

func TestLogout(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Login(t)
	logout := func(secret logging.Secret) error {
		caller, err := w.Resolver.Resolve(apitest.Ctx, secret)
		if err != nil {
			return err
		}
		return w.Logins.Logout(apitest.Ctx, caller, secret)
	}
	for _, c := range []struct {
		name   string
		secret logging.Secret
		kind   errs.Kind
		want   string
	}{
		{"no token", "", errs.Unauthorized, "Supplied token does not exist"},
		{"an unknown token", "x", errs.Denied, "ACL not found"},
		{"the anonymous token", acl.AnonymousSecret, errs.Denied, "Permission denied: token wasn't created via login"},
		{"a management token", w.Root.Token.SecretID, errs.Denied, "Permission denied: token wasn't created via login"},
		{"a login's token", token.SecretID, errs.Internal, ""},
		{"the same again", token.SecretID, errs.Denied, "ACL not found"},
	} {
		t.Run(c.name, func(t *testing.T) { apitest.WantError(t, logout(c.secret), c.kind, c.want) })
	}
}
