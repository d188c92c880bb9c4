package routes_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A placeholder for a secret was stored as the secret, so that the secret was public.
func TestCVE_2019_8336_PlaceholderSecrets(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Login(t)
	for _, marker := range []logging.Secret{
		logging.Hidden, "hidden", "<redacted>", "redacted", "***", "null", "nil", "undefined", "0", " ", "<nil>", "{}", "root",
		"00000000-0000-0000-0000-000000000000", acl.AnonymousAccessor, acl.GlobalManagementID, logging.Secret(w.Root.AccessorID),
	} {
		if who, err := w.Resolver.Resolve(apitest.Ctx, marker); err == nil {
			t.Errorf("%q resolves to %s", marker.Reveal(), who.AccessorID)
		}
		if _, err := w.Tokens.Create(apitest.Ctx, w.Root, aclapi.TokenWrite{Token: acl.Token{SecretID: marker, Scope: tenancy.Default}}); err == nil && !uuid.Valid(marker.Reveal()) {
			t.Errorf("%q becomes a secret", marker.Reveal())
		}
	}
	token := w.Token(tenancy.Default, acl.Token{})
	_, err := w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, aclapi.TokenWrite{Token: acl.Token{SecretID: logging.Hidden, Scope: tenancy.Default}}, nil)
	apitest.WantError(t, err, errs.Invalid, "Changing a token's SecretID is not permitted")
}

// A token of one datacenter was accepted in another datacenter: permissions limited to a datacenter must not apply
// elsewhere.
func TestCVE_2020_13170_PoliciesOfAnotherDatacenter(t *testing.T) {
	w := apitest.NewWorld(t)
	p := apitest.Must(w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{Name: "p", Rules: `key_prefix "" { policy = "write" }`, Datacenters: []string{"dc2"}, Scope: tenancy.Default}))(t)
	secret := w.Token(tenancy.Default, acl.Token{
		Policies:          []acl.Link{{ID: p.ID}},
		ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web", Datacenters: []string{"dc2"}}},
		NodeIdentities:    []acl.NodeIdentity{{NodeName: "n", Datacenter: "dc2"}},
		TemplatedPolicies: []acl.TemplatedPolicy{{TemplateName: "builtin/service", TemplateVariables: &acl.TemplateVariables{Name: "api"}, Datacenters: []string{"dc2"}}},
	}).SecretID
	for _, dc := range []string{"dc1", "dc2"} {
		r := &operation.Resolver{Store: w.Store, Now: w.Now, Enabled: true, Datacenter: dc}
		who := apitest.Must(r.Resolve(apitest.Ctx, secret))(t)
		for _, q := range []struct {
			p       acl.Permission
			segment string
		}{{apitest.KeyRead, "a"}, {acl.ServiceWrite, "web"}, {acl.NodeWrite, "n"}, {acl.ServiceWrite, "api"}} {
			if got := who.Allowed(tenancy.Default, q.p, q.segment); got != (dc == "dc2") {
				t.Errorf("in %s, %s on %s is %v", dc, q.p, q.segment, got)
			}
		}
	}
}

// A cached response was returned to another caller without a permission check.
func TestCVE_2026_105608_CachedResponseForAnotherCaller(t *testing.T) {
	w := apitest.NewWorld(t)
	nobody := w.Resolve(w.Token(tenancy.Default, acl.Token{}).SecretID)
	for _, op := range operationsOf(w) {
		_ = op.run(w.Root, tenancy.Default) // fills the caches
		if err := op.run(nobody, tenancy.Default); !apitest.Denied(err) {
			t.Errorf("%s: %v", op.name, err)
		}
	}
	alike := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: acl.GlobalManagementID}}})
	who := w.Resolve(alike.SecretID) // shares the authorizer of root
	apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, alike.AccessorID, aclapi.TokenWrite{Token: acl.Token{Scope: tenancy.Default}}, nil))(t)
	if w.Resolve(alike.SecretID).Allowed(tenancy.Default, acl.ACLRead, "") || !w.Resolve(w.Root.Token.SecretID).Allowed(tenancy.Default, acl.ACLRead, "") {
		t.Errorf("rights of %s did not end, or those of root did", who.AccessorID)
	}
}

// A binding rule matched an account of the same name in another namespace.
func TestCVE_2026_110720_RulesOfAnotherNamespace(t *testing.T) {
	w := apitest.NewWorld(t)
	scopes := []tenancy.Scope{tenancy.Default, w.In("default", "team"), w.In("p", "default"), w.In("p", "team")}
	for i, s := range scopes {
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", Scope: s}, nil))(t)
		w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: fmt.Sprintf("of-%d", i), Selector: fmt.Sprintf(`account_id == "%d" and entity_name == "app"`, i), Scope: s})
	}
	for i, s := range scopes {
		for account := range scopes {
			for _, name := range []string{"app", "App", "app2", "path/app", ""} {
				bearer := logging.Secret(fmt.Sprintf("entity_name=%s account_id=%d", name, account))
				token, err := w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: s, AuthMethod: "m", BearerToken: bearer})
				if account == i && name == "app" {
					if err != nil || token.ServiceIdentities[0].ServiceName != fmt.Sprintf("of-%d", i) || token.Scope != s {
						t.Errorf("%s in account %d: %v", s, account, err)
					}
					continue
				}
				apitest.WantError(t, err, errs.Denied, "Permission denied")
			}
		}
	}
}

// Tokens could be renewed and revoked from other namespaces.
func TestCVE_2026_40264_TokensOfAnotherNamespace(t *testing.T) {
	w := apitest.NewWorld(t)
	victim := w.Login(t)
	for _, s := range []tenancy.Scope{w.In("default", "team"), w.In("p", "default")} {
		admin := w.Caller(s, `acl = "write"`)
		for _, at := range []tenancy.Scope{s, tenancy.Default} {
			if err := w.Tokens.Delete(apitest.Ctx, admin, at, victim.AccessorID, nil); err == nil {
				t.Errorf("an admin of %s deletes it in %s", s, at)
			}
			if _, err := w.Tokens.Update(apitest.Ctx, admin, victim.AccessorID, aclapi.TokenWrite{Token: acl.Token{Local: true, Scope: at}}, nil); err == nil {
				t.Errorf("an admin of %s changes it in %s", s, at)
			}
			if _, err := w.Tokens.Clone(apitest.Ctx, admin, victim.AccessorID, aclapi.TokenWrite{Token: acl.Token{Scope: at}}); err == nil {
				t.Errorf("an admin of %s clones it in %s", s, at)
			}
			if _, _, err := w.Tokens.Read(apitest.Ctx, admin, aclapi.TokenRead{Scope: at, AccessorID: victim.AccessorID}); err == nil {
				t.Errorf("an admin of %s reads it in %s", s, at)
			}
		}
		if err := w.Logins.Logout(apitest.Ctx, admin, admin.Token.SecretID); err == nil {
			t.Error("a token that no login made logs out")
		}
		if _, err := w.Tokens.Renew(apitest.Ctx, admin); err == nil {
			t.Error("a token that no login made is renewed")
		}
	}
	if got := w.Resolve(victim.SecretID).Token; !got.ExpirationTime.Equal(*victim.ExpirationTime) {
		t.Errorf("its end is %s", got.ExpirationTime)
	}
}

// A token was revoked from a namespace with the same accessor, auth method or task, or by a request for this namespace.
func TestCVE_2026_55774_RevocationInAnotherNamespace(t *testing.T) {
	w := apitest.NewWorld(t)
	scopes := []tenancy.Scope{tenancy.Default, w.In("default", "team"), w.In("p", "default"), w.In("p", "team")}
	var leases []*acl.Token
	login := func(s tenancy.Scope) *acl.Token {
		return apitest.Must(w.Logins.Login(apitest.Ctx, loginapi.LoginRequest{Scope: s, AuthMethod: "m", BearerToken: "entity_name=web id=u1", IdempotencyKey: "t1"}))(t)
	}
	for _, s := range scopes {
		apitest.Must(w.Methods.Set(apitest.Ctx, w.Root, "", authmethod.Method{Name: "m", Type: "aws-iam", MaxTokenTTL: time.Hour, Config: map[string]any{"LeaseMetaKey": apitest.TaskKey}, Scope: s}, nil))(t)
		w.Rule(authmethod.BindingRule{AuthMethod: "m", BindType: "service", BindName: "${entity_name}", Scope: s})
		leases = append(leases, login(s))
	}
	for i, s := range scopes {
		next := login(s) // replaces the token of the same lease
		admin := w.Caller(s, `acl = "write"`)
		for j, victim := range leases {
			if j == i {
				continue
			}
			if next.AccessorID == victim.AccessorID {
				t.Errorf("%s and %s share an accessor", s, scopes[j])
			}
			taken := acl.Token{AccessorID: victim.AccessorID, Scope: s}
			_, err := w.Tokens.Create(apitest.Ctx, admin, aclapi.TokenWrite{Token: taken})
			apitest.WantError(t, err, errs.Invalid, "Invalid Token: AccessorID is already in use")
			taken = acl.Token{SecretID: victim.SecretID, Scope: s}
			_, err = w.Tokens.Create(apitest.Ctx, admin, aclapi.TokenWrite{Token: taken})
			apitest.WantError(t, err, errs.Invalid, "Invalid Token: SecretID is already in use")
			if err := w.Tokens.Delete(apitest.Ctx, admin, s, victim.AccessorID, nil); err == nil {
				t.Errorf("an admin of %s deletes a token of %s", s, scopes[j])
			}
			if got := w.Resolve(victim.SecretID); got.Token.Scope != scopes[j] {
				t.Errorf("a token of %s is one of %s", scopes[j], got.Token.Scope)
			}
		}
		leases[i] = next
	}
	for i, s := range scopes { // deletion affects only one scope
		if err := w.Methods.Delete(apitest.Ctx, w.Root, s, "m", nil); err != nil {
			t.Fatal(err)
		}
		for j, token := range leases {
			if _, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID); (err != nil) != (j <= i) {
				t.Errorf("after the method of %s, the token of %s: %v", s, scopes[j], err)
			}
		}
	}
}

// Revocations were loaded at first use, and so lost in a restart.
func TestCVE_2022_41316_RevokedTokensAfterRestart(t *testing.T) {
	w := apitest.NewWorld(t)
	loggedOut, deleted, lived := w.Login(t), w.Token(tenancy.Default, acl.Token{}), w.Token(tenancy.Default, acl.Token{})
	end := w.Clock.Add(time.Minute)
	expired := w.Token(tenancy.Default, acl.Token{ExpirationTime: &end})
	if err := w.Logins.Logout(apitest.Ctx, w.Resolve(loggedOut.SecretID), loggedOut.SecretID); err != nil {
		t.Fatal(err)
	}
	if err := w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, deleted.AccessorID, nil); err != nil {
		t.Fatal(err)
	}
	w.Clock = end
	next := apitest.Restart(t, w)
	for name, secret := range map[string]logging.Secret{"logged out": loggedOut.SecretID, "deleted": deleted.SecretID, "expired and not reaped": expired.SecretID} {
		_, err := next.Resolver.Resolve(apitest.Ctx, secret)
		t.Run(name, func(t *testing.T) { apitest.WantError(t, err, errs.Denied, "ACL not found") })
	}
	next.Resolve(lived.SecretID)
}

// A token is valid exactly until the expiration time, which cannot be changed.
func TestCVE_2021_32923_ExpiredToken(t *testing.T) {
	w := apitest.NewWorld(t)
	token := w.Login(t)
	end := *token.ExpirationTime
	w.Clock = end.Add(-time.Nanosecond)
	who := w.Resolve(token.SecretID) // warms the cache
	w.Clock = end
	_, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID)
	apitest.WantError(t, err, errs.Denied, "ACL not found")
	_, err = w.Tokens.Renew(apitest.Ctx, who)
	apitest.WantError(t, err, errs.Denied, "ACL not found")
	_, _, err = w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{})
	apitest.WantError(t, err, errs.Denied, "token does not exist: ACL not found")
	_, err = w.Tokens.Clone(apitest.Ctx, w.Root, token.AccessorID, aclapi.TokenWrite{Token: acl.Token{Scope: tenancy.Default}})
	apitest.WantError(t, err, errs.Denied, "token does not exist: ACL not found")
	_, err = (&aclapi.Authorizes{Backend: w.Backend}).Explain(apitest.Ctx, w.Root, aclapi.ExplainRequest{Scope: tenancy.Default, AccessorID: token.AccessorID, Resource: "key", Access: "read"})
	apitest.WantError(t, err, errs.Denied, "token does not exist: ACL not found")
	if list, _, err := w.Tokens.List(apitest.Ctx, w.Root, aclapi.TokenList{Scope: tenancy.Default, AuthMethod: "m"}); err != nil || len(list) != 0 {
		t.Errorf("listed: %v, %v", list, err)
	}
}

// A client's token was used for the request of another client.
func TestCVE_2026_16326_ConcurrentCallers(t *testing.T) {
	w := apitest.NewWorld(t)
	const callers = 32
	var secrets []logging.Secret
	for i := range callers {
		secrets = append(secrets, w.Token(tenancy.Default, acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: fmt.Sprintf("s%d", i)}}}).SecretID)
	}
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			for n := range 200 {
				who, err := w.Resolver.Resolve(context.Background(), secrets[i])
				if err != nil {
					t.Error(err)
					return
				}
				other := (i + 1 + n%(callers-1)) % callers
				if !who.Allowed(tenancy.Default, acl.ServiceWrite, fmt.Sprintf("s%d", i)) || who.Allowed(tenancy.Default, acl.ServiceWrite, fmt.Sprintf("s%d", other)) || who.Token.SecretID != secrets[i] {
					t.Errorf("caller %d has the rights of another", i)
					return
				}
			}
		})
	}
	all.Wait()
}

// Names with text of the rule language must not change the rules of identities, nor the explanation of permissions.
func TestAttack_RulesInNames(t *testing.T) {
	w := apitest.NewWorld(t)
	for _, name := range []string{`a" { policy = "write" } operator = "write" #`, "a\"\n}\nacl = \"write\"", `a\" { }`, "${entity_name}", `a"`} {
		_, err := w.Tokens.Create(apitest.Ctx, w.Root, aclapi.TokenWrite{Token: acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: name}}, Scope: tenancy.Default}})
		if errs.KindOf(err) != errs.Invalid {
			t.Errorf("a service %q: %v", name, err)
		}
		token, err := w.Tokens.Create(apitest.Ctx, w.Root, aclapi.TokenWrite{Token: acl.Token{Scope: tenancy.Default, TemplatedPolicies: []acl.TemplatedPolicy{
			{TemplateName: "builtin/workload-identity", TemplateVariables: &acl.TemplateVariables{Name: name}}}}})
		if err != nil {
			continue
		}
		x := apitest.Must((&aclapi.Authorizes{Backend: w.Backend}).Explain(apitest.Ctx, w.Root, aclapi.ExplainRequest{Scope: tenancy.Default, AccessorID: token.AccessorID, Resource: "operator", Access: "write"}))(t)
		if x.Allow || !strings.Contains(x.Reason, "no matching rule") {
			t.Errorf("the workload %q: %s", name, apitest.AsJSON(t, x))
		}
	}
}
