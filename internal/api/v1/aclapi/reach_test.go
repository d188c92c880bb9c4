package aclapi_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// With acl:write in a single namespace, no visible secret has permissions in other namespaces.
func TestACLWrite_LimitedToNamespace(t *testing.T) {
	for _, builtin := range []string{acl.GlobalManagementID, acl.GlobalReadOnlyID} {
		for _, at := range []tenancy.Scope{
			{Partition: "default", Namespace: "team"}, {Partition: "p", Namespace: "default"}, {Partition: "p", Namespace: "team"},
		} {
			t.Run(at.String()+" "+builtin[35:], func(t *testing.T) { testReach(t, at, []acl.Link{{ID: builtin}}) })
		}
	}
}

func testReach(t *testing.T, at tenancy.Scope, strong []acl.Link) {
	w := apitest.NewWorld(t)
	s := w.In(at.Partition, at.Namespace)
	role := w.Role(s, acl.Role{Name: "admins", Policies: strong})
	byRole := []acl.Link{{ID: role.ID}}
	admin := w.Caller(s, `acl = "write"`)
	shown := 0
	show := func(token *acl.Token, err error) {
		t.Helper()
		if err != nil && errs.KindOf(err) != errs.Denied {
			t.Error(err)
		}
		if err != nil || token.SecretID == logging.Hidden {
			return
		}
		shown++
		if w.Resolve(token.SecretID).Allowed(tenancy.Default, acl.OperatorRead, "") {
			t.Error("a secret that reaches everything is shown")
		}
	}
	of := func(token acl.Token) aclapi.TokenWrite {
		token.Scope = s
		return aclapi.TokenWrite{Token: token}
	}
	show(w.Tokens.Create(apitest.Ctx, admin, of(acl.Token{Policies: strong})))
	show(w.Tokens.Create(apitest.Ctx, admin, of(acl.Token{Roles: byRole})))
	show(w.Tokens.Create(apitest.Ctx, admin, of(acl.Token{Roles: []acl.Link{{Name: "Admins"}}})))
	for _, held := range []acl.Token{{Policies: strong}, {Roles: byRole}} {
		token := w.Token(s, held)
		read, _, err := w.Tokens.Read(apitest.Ctx, admin, aclapi.TokenRead{Scope: s, AccessorID: token.AccessorID})
		show(&apitest.Must(read, err)(t).Token, nil)
		show(w.Tokens.Clone(apitest.Ctx, admin, token.AccessorID, of(acl.Token{})))
		show(w.Tokens.Update(apitest.Ctx, admin, token.AccessorID, of(held), nil))
		show(w.Tokens.Update(apitest.Ctx, admin, token.AccessorID, of(acl.Token{}), nil)) // the operator restores the token's links
		if got := apitest.Must(w.State.Read().Token(nil, s, token.AccessorID))(t); len(got.Policies)+len(got.Roles) == 0 {
			t.Error("what a token reaches further by was taken from it")
		}
	}
	for _, page := range []operation.Page{{}, {Limit: 100}} {
		list, _, err := w.Tokens.List(apitest.Ctx, admin, aclapi.TokenList{Scope: s, Page: page})
		for _, token := range apitest.Must(list, err)(t) {
			show(&token, nil)
		}
	}

	weak := w.Role(s, acl.Role{Name: "weak"})
	for _, err := range []error{
		second(w.Roles.Create(apitest.Ctx, admin, acl.Role{Name: "mine", Policies: strong, Scope: s})),
		second(w.Roles.Update(apitest.Ctx, admin, weak.ID, acl.Role{Name: "weak", Policies: strong, Scope: s}, nil)),
		second(w.Roles.Update(apitest.Ctx, admin, role.ID, acl.Role{Name: "admins", Scope: s}, nil)),
		w.Roles.Delete(apitest.Ctx, admin, s, role.ID, nil),
		second(w.Spaces.Set(apitest.Ctx, admin, "", tenancy.Namespace{Name: "new", Partition: s.Partition, ACLs: &tenancy.NamespaceACLs{RoleDefaults: aclapi.TenancyLinks(byRole)}}, nil)),
	} {
		if !apitest.Denied(err) {
			t.Errorf("not denied: %v", err)
		}
	}

	apitest.Must(w.Methods.Set(apitest.Ctx, admin, "", authmethod.Method{Name: "mine", Type: "aws-iam", Scope: s}, nil))(t)
	for _, r := range []authmethod.BindingRule{
		{BindType: "role", BindName: "admins"}, {BindType: "role", BindName: "${entity_name}"},
		{BindType: "policy", BindName: acl.GlobalManagementName}, {BindType: "service", BindName: "web"},
	} {
		r.AuthMethod, r.Scope = "mine", s
		apitest.Must(w.Rules.Create(apitest.Ctx, admin, r))(t)
		show(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: s, AuthMethod: "mine", BearerToken: "entity_name=admins"}))
	}

	if shown < 3 {
		t.Errorf("%d secrets are shown", shown)
	}
}

// Lists were sorted by secret: a caller could narrow down a hidden secret by creating tokens with chosen secrets.
func TestAttack_HiddenSecretsInListOrder(t *testing.T) {
	const low, high = "00000000-0000-4000-8000-000000000001", "ffffffff-0000-4000-8000-000000000002"
	order := func(secrets ...logging.Secret) (accessors []string) {
		w := apitest.NewWorld(t)
		s := w.In("default", "team")
		w.Token(s, acl.Token{AccessorID: "aaaaaaaa-0000-4000-8000-000000000001", SecretID: "88888888-0000-4000-8000-000000000003"})
		for i, secret := range secrets {
			w.Token(s, acl.Token{AccessorID: fmt.Sprintf("bbbbbbbb-0000-4000-8000-00000000000%d", i), SecretID: secret, Policies: []acl.Link{{ID: acl.GlobalManagementID}}})
		}
		p := w.Policy(s, "admin", `acl = "write"`)
		admin := w.Token(s, acl.Token{AccessorID: "cccccccc-0000-4000-8000-000000000001", SecretID: "99999999-0000-4000-8000-000000000004", Policies: []acl.Link{{ID: p.ID}}})
		list, _, err := w.Tokens.List(apitest.Ctx, w.Resolve(admin.SecretID), aclapi.TokenList{Scope: s})
		for _, token := range apitest.Must(list, err)(t) {
			accessors = append(accessors, token.AccessorID)
		}
		return accessors
	}
	if one, other := order(low, high), order(high, low); len(one) != 4 || !slices.Equal(one, other) {
		t.Errorf("%v, and with other secrets %v", one, other)
	}
}

func second[V any](_ V, err error) error { return err }

// A caller with permission to link a built-in policy can link it to roles, binding rules and namespaces.
func TestACLWrite_LinkBuiltinPolicy(t *testing.T) {
	w := apitest.NewWorld(t)
	s := w.In("default", "team")
	strong := []acl.Link{{ID: acl.GlobalManagementID}}
	role := w.Role(s, acl.Role{Name: "admins", Policies: strong})
	token := w.Token(s, acl.Token{Roles: []acl.Link{{ID: role.ID}}})
	read, _, err := w.Tokens.Read(apitest.Ctx, w.Root, aclapi.TokenRead{Scope: s, AccessorID: token.AccessorID})
	if apitest.Must(read, err)(t).SecretID != token.SecretID {
		t.Error("the secret is hidden from management")
	}
	apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: tenancy.Default,
		NamespaceRules: []authmethod.NamespaceRule{{BindNamespace: "team"}}}, nil))(t)
	w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "role", BindName: "admins"})
	login := apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: tenancy.Default, AuthMethod: "m", BearerToken: "entity_name=web"}))(t)
	if login.Scope != s || !w.Resolve(login.SecretID).Allowed(tenancy.Default, acl.OperatorWrite, "") {
		t.Errorf("the login gained %+v", login)
	}
}
