package routes_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// guardedOperation is an operation with the required permission in s.
type guardedOperation struct {
	name  string
	write bool
	run   func(who acl.Caller, s tenancy.Scope) error
}

func operationsOf(w *apitest.World) []guardedOperation {
	templates, id := &aclapi.Templates{Backend: w.Backend}, apitest.SomeID
	return []guardedOperation{
		{"create a token", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Tokens.Create(apitest.Ctx, who, aclapi.TokenWrite{Token: acl.Token{Scope: s}})
			return err
		}},
		{"update a token", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Tokens.Update(apitest.Ctx, who, id, aclapi.TokenWrite{Token: acl.Token{Scope: s}}, nil)
			return err
		}},
		{"clone a token", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Tokens.Clone(apitest.Ctx, who, id, aclapi.TokenWrite{Token: acl.Token{Scope: s}})
			return err
		}},
		{"delete a token", true, func(who acl.Caller, s tenancy.Scope) error { return w.Tokens.Delete(apitest.Ctx, who, s, id, nil) }},
		{"read a token", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Tokens.Read(apitest.Ctx, who, aclapi.TokenRead{Scope: s, AccessorID: id})
			return err
		}},
		{"list tokens", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Tokens.List(apitest.Ctx, who, aclapi.TokenList{Scope: s})
			return err
		}},
		{"create a policy", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Policies.Create(apitest.Ctx, who, acl.Policy{Name: "p", Scope: s})
			return err
		}},
		{"update a policy", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Policies.Update(apitest.Ctx, who, id, acl.Policy{Name: "p", Scope: s}, nil)
			return err
		}},
		{"delete a policy", true, func(who acl.Caller, s tenancy.Scope) error { return w.Policies.Delete(apitest.Ctx, who, s, id, nil) }},
		{"read a policy", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Policies.Read(apitest.Ctx, who, aclapi.PolicyRead{Scope: s, ID: id})
			return err
		}},
		{"list policies", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Policies.List(apitest.Ctx, who, aclapi.PolicyList{Scope: s})
			return err
		}},
		{"create a role", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Roles.Create(apitest.Ctx, who, acl.Role{Name: "r", Scope: s})
			return err
		}},
		{"update a role", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Roles.Update(apitest.Ctx, who, id, acl.Role{Name: "r", Scope: s}, nil)
			return err
		}},
		{"delete a role", true, func(who acl.Caller, s tenancy.Scope) error { return w.Roles.Delete(apitest.Ctx, who, s, id, nil) }},
		{"read a role", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Roles.Read(apitest.Ctx, who, aclapi.RoleRead{Scope: s, Name: "r"})
			return err
		}},
		{"list roles", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Roles.List(apitest.Ctx, who, aclapi.RoleList{Scope: s})
			return err
		}},
		{"set an auth method", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Methods.Set(apitest.Ctx, who, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: s}, nil)
			return err
		}},
		{"read an auth method", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Methods.Read(apitest.Ctx, who, loginapi.AuthMethodRead{Scope: s, Name: "m"})
			return err
		}},
		{"list auth methods", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Methods.List(apitest.Ctx, who, loginapi.AuthMethodList{Scope: s})
			return err
		}},
		{"delete an auth method", true, func(who acl.Caller, s tenancy.Scope) error { return w.Methods.Delete(apitest.Ctx, who, s, "x", nil) }},
		{"create a binding rule", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Rules.Create(apitest.Ctx, who, authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "a", Scope: s})
			return err
		}},
		{"update a binding rule", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Rules.Update(apitest.Ctx, who, id, authmethod.BindingRule{Scope: s}, nil)
			return err
		}},
		{"delete a binding rule", true, func(who acl.Caller, s tenancy.Scope) error { return w.Rules.Delete(apitest.Ctx, who, s, id, nil) }},
		{"read a binding rule", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Rules.Read(apitest.Ctx, who, loginapi.BindingRuleRead{Scope: s, ID: id})
			return err
		}},
		{"list binding rules", false, func(who acl.Caller, s tenancy.Scope) error {
			_, _, err := w.Rules.List(apitest.Ctx, who, loginapi.BindingRuleList{Scope: s})
			return err
		}},
		{"explain a login", true, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Logins.Explain(apitest.Ctx, who, loginapi.LoginExplain{LoginRequest: loginapi.LoginRequest{Scope: s}})
			return err
		}},
		{"look up a refused login", false, func(who acl.Caller, s tenancy.Scope) error {
			_, err := w.Logins.DeniedLogin(apitest.Ctx, who, s, id)
			return err
		}},
		{"list templates", false, func(who acl.Caller, s tenancy.Scope) error {
			_, err := templates.List(apitest.Ctx, who, s)
			return err
		}},
		{"read a template", false, func(who acl.Caller, s tenancy.Scope) error {
			_, err := templates.Read(apitest.Ctx, who, s, "builtin/dns")
			return err
		}},
		{"preview a template", false, func(who acl.Caller, s tenancy.Scope) error {
			_, err := templates.Preview(apitest.Ctx, who, s, "builtin/dns", nil)
			return err
		}},
	}
}

// Each operation runs with and without its permission. Only the permission check is tested, not the result.
func TestOperations_Permissions(t *testing.T) {
	w := apitest.NewWorld(t)
	team, twin, abroad := w.In("default", "team"), w.In("default", "twin"), w.In("p", "team")
	const write, read = `acl = "write"`, `acl = "read"`
	for _, c := range []struct {
		name            string
		who             acl.Caller
		mayRead, mayAll bool
	}{
		{"no token", w.Resolve(""), false, false},
		{"a token without policies", w.Resolve(w.Token(team, acl.Token{}).SecretID), false, false},
		{"a token with every other right", w.Caller(team, `key_prefix "" { policy = "write" } service_prefix "" { policy = "write" }`), false, false},
		{"a token that may read", w.Caller(team, read), true, false},
		{"a token that may write", w.Caller(team, write), true, true},
		{"a token of another namespace", w.Caller(twin, write), false, false},
		{"a token of a namespace of the same name in another partition", w.Caller(abroad, write), false, false},
		{"a token of the default namespace", w.Caller(tenancy.Default, write), false, false},
		{"a token of the default namespace with a rule for this one", w.Caller(tenancy.Default, `namespace "team" { acl = "write" }`), true, true},
	} {
		for _, op := range operationsOf(w) {
			may := c.mayAll || c.mayRead && !op.write
			if err := op.run(c.who, team); apitest.Denied(err) == may {
				t.Errorf("%s, %s: %v", op.name, c.name, err)
			}
		}
	}
}

func TestOperations_ACLsDisabled(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Resolver.Enabled = false
	who := w.Resolve("")
	for _, op := range operationsOf(w) {
		apitest.WantError(t, op.run(who, tenancy.Default), errs.Unauthorized, "ACL support disabled")
	}
	_, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default})
	apitest.WantError(t, err, errs.Unauthorized, "ACL support disabled")
	apitest.WantError(t, w.Logins.Logout(apitest.Ctx, who, "x"), errs.Unauthorized, "ACL support disabled")
	_, _, err = w.Tokens.Self(apitest.Ctx, w.Root.Token.SecretID, operation.Read{})
	apitest.WantError(t, err, errs.Unauthorized, "ACL support disabled")
	_, err = (&aclapi.Bootstraps{Backend: w.Backend}).Bootstrap(apitest.Ctx, "")
	apitest.WantError(t, err, errs.Unauthorized, "ACL support disabled")
	_, err = (&aclapi.Authorizes{Backend: w.Backend}).Authorize(apitest.Ctx, who, tenancy.Default, nil)
	apitest.WantError(t, err, errs.Unauthorized, "ACL support disabled")
}

func TestOperations_UnknownNamespace(t *testing.T) {
	w := apitest.NewWorld(t)
	for _, c := range []struct {
		scope tenancy.Scope
		want  string
	}{
		{tenancy.Scope{Partition: "default", Namespace: "luke"}, `Namespace "luke" does not exist`},
		{tenancy.Scope{Partition: "leia", Namespace: "default"}, `Partition "leia" does not exist`},
	} {
		for _, op := range operationsOf(w) {
			switch op.name {
			case "create a token", "create a policy", "create a role", "set an auth method", "create a binding rule":
				apitest.WantError(t, op.run(w.Root, c.scope), errs.Invalid, c.want)
			}
		}
	}
}

// acl:write in one namespace must not grant permissions in other namespaces.
func TestAttack_ACLWriteInOneNamespace(t *testing.T) {
	w := apitest.NewWorld(t)
	team := w.In("default", "team")
	outer := w.Policy(tenancy.Default, "outer", `operator = "write"`)
	outerRole := w.Role(tenancy.Default, acl.Role{Name: "outer", Policies: []acl.Link{{ID: outer.ID}}})
	who := w.Caller(team, `acl = "write"`)
	const lacks = " lacks permission 'acl:write'"
	for _, link := range []acl.Link{{ID: acl.GlobalManagementID}, {Name: acl.GlobalManagementName}, {ID: acl.GlobalReadOnlyID}} {
		_, err := w.Tokens.Create(apitest.Ctx, who, aclapi.TokenWrite{Token: acl.Token{Policies: []acl.Link{link}, Scope: team}})
		if !apitest.Denied(err) || !strings.HasSuffix(err.Error(), lacks) {
			t.Errorf("token with %v: %v", link, err)
		}
		_, err = w.Roles.Create(apitest.Ctx, who, acl.Role{Name: "r", Policies: []acl.Link{link}, Scope: team})
		if !apitest.Denied(err) {
			t.Errorf("role with %v: %v", link, err)
		}
	}
	_, err := w.Tokens.Create(apitest.Ctx, who, aclapi.TokenWrite{Token: acl.Token{Policies: []acl.Link{{ID: outer.ID}}, Scope: team}})
	apitest.WantError(t, err, errs.Invalid, `No such ACL policy with ID "`+outer.ID+`"`)
	_, err = w.Tokens.Create(apitest.Ctx, who, aclapi.TokenWrite{Token: acl.Token{Roles: []acl.Link{{ID: outerRole.ID}}, Scope: team}})
	apitest.WantError(t, err, errs.Invalid, `No such ACL role with ID "`+outerRole.ID+`"`)
	_, err = w.Spaces.Set(apitest.Ctx, who, "team", tenancy.Namespace{Partition: "default",
		ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: acl.GlobalManagementID}}}}, nil)
	if !apitest.Denied(err) {
		t.Errorf("defaults of the namespace: %v", err)
	}
	admin := w.Token(team, acl.Token{Policies: []acl.Link{{ID: acl.GlobalManagementID}}})
	if !w.Resolve(admin.SecretID).Allowed(tenancy.Default, acl.OperatorWrite, "") {
		t.Error("whoever may cannot link to the built-in policy from another namespace")
	}
	own := w.Policy(team, acl.GlobalManagementName, "")
	token := w.Token(team, acl.Token{Policies: []acl.Link{{Name: acl.GlobalManagementName}}})
	if token.Policies[0].ID != own.ID {
		t.Error("a policy of the namespace does not come before the built-in one of its name")
	}
}

// Objects in different namespaces or partitions can have the same name or ID.
func TestOperations_SameNameInSeveralScopes(t *testing.T) {
	w := apitest.NewWorld(t)
	scopes := []tenancy.Scope{tenancy.Default, w.In("default", "team"), w.In("p", "default"), w.In("p", "team")}
	for i, s := range scopes {
		text := string(rune('a' + i))
		w.Policy(s, "same", `key "`+text+`" { policy = "read" }`)
		w.Role(s, acl.Role{Name: "same", Description: text, Policies: []acl.Link{{Name: "same"}}})
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "same", Type: "aws-iam", Description: text, Scope: s}, nil))(t)
	}
	for i, s := range scopes {
		text := string(rune('a' + i))
		policy, _, err := w.Policies.Read(apitest.Ctx, w.Root, aclapi.PolicyRead{Scope: s, Name: "same"})
		if !strings.Contains(apitest.Must(policy, err)(t).Rules, `"`+text+`"`) {
			t.Errorf("policy of %s is %q", s, policy.Rules)
		}
		role, _, err := w.Roles.Read(apitest.Ctx, w.Root, aclapi.RoleRead{Scope: s, Name: "same"})
		if apitest.Must(role, err)(t).Description != text || role.Policies[0].ID != policy.ID {
			t.Errorf("role of %s is %+v", s, role)
		}
		method, _, err := w.Methods.Read(apitest.Ctx, w.Root, loginapi.AuthMethodRead{Scope: s, Name: "same"})
		if apitest.Must(method, err)(t).Description != text {
			t.Errorf("method of %s is %+v", s, method)
		}
		who := w.Resolve(w.Token(s, acl.Token{Roles: []acl.Link{{Name: "same"}}}).SecretID)
		for j, other := range scopes {
			if got := who.Allowed(other, apitest.KeyRead, text); got != (i == j) {
				t.Errorf("a token of %s reads in %s: %v", s, other, got)
			}
		}
		_, _, err = w.Policies.Read(apitest.Ctx, w.Root, aclapi.PolicyRead{Scope: scopes[(i+1)%4], ID: policy.ID})
		apitest.WantError(t, err, errs.NotFound, "Requested policy does not exist: ACL not found")
		if err := w.Policies.Delete(apitest.Ctx, w.Root, scopes[(i+1)%4], policy.ID, nil); errs.KindOf(err) != errs.NotFound {
			t.Errorf("policy of %s deleted elsewhere: %v", s, err)
		}
	}
}
