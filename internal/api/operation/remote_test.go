//go:build ci || release

package operation_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

// compiled returns the authorizer that a client agent builds from a response.
func compiled(t *testing.T, a *operation.ResolveResponse) *acl.Authorizer {
	t.Helper()
	data, err := json.Marshal(a) // as sent over HTTP
	if err != nil {
		t.Fatal(err)
	}
	var got operation.ResolveResponse
	if err := json.Unmarshal(data, &got); err != nil {
		t.Fatal(err)
	}
	grants := func(in []operation.ResolvedGrant) (out []acl.Grant) {
		for _, g := range in {
			rules, err := acl.ParseRules(g.Rules)
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, acl.Grant{Rules: rules, Scope: g.Scope})
		}
		return out
	}
	return acl.Compile(grants(got.Grants), grants(got.DefaultGrants), acl.Defaults{})
}

func TestDescribe_SameDecisionsOnAgentAndServer(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	team := w.In("default", "team")
	policy := w.Policy(team, "p", `key_prefix "app/" { policy = "write" } key "app/secret" { policy = "deny" }`)
	given := w.Policy(tenancy.Default, "given", `namespace "team" { key_prefix "" { policy = "read" } }`)
	elsewhere := apitest.Must(w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{Name: "elsewhere", Scope: team, Datacenters: []string{"dc2"},
		Rules: `key_prefix "" { policy = "write" }`}))(t)
	role := w.Role(team, acl.Role{Name: "r", ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}})
	apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, "team", tenancy.Namespace{Name: "team", Partition: "default",
		ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: given.ID}}}}, nil))(t)
	token := w.Token(team, acl.Token{
		Policies: []acl.Link{{ID: policy.ID}, {ID: elsewhere.ID}},
		Roles:    []acl.Link{{ID: role.ID}},
	})
	answer := apitest.Must(w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: token.SecretID}))(t)
	if answer.AccessorID != token.AccessorID || answer.Scope != team || answer.Index < token.ModifyIndex {
		t.Errorf("answer %+v", answer)
	}
	ours, theirs := w.Resolve(token.SecretID).Authorizer, compiled(t, answer)
	allowed := 0
	for _, scope := range []tenancy.Scope{team, tenancy.Default} {
		for _, segment := range []string{"app/x", "app/secret", "other", "web", "web-sidecar-proxy", ""} {
			for _, p := range []acl.Permission{
				{Resource: acl.Key, Access: acl.Read}, {Resource: acl.Key, Access: acl.Write},
				{Resource: acl.Service, Access: acl.Read}, {Resource: acl.Service, Access: acl.Write},
				{Resource: acl.Node, Access: acl.Write}, acl.ACLRead,
			} {
				want := ours.Allowed(scope, p, segment)
				if got := theirs.Allowed(scope, p, segment); got != want {
					t.Errorf("%v on %q in %v: the agent says %v", p, segment, scope, got)
				}
				if want {
					allowed++
				}
			}
		}
	}
	if allowed < 5 {
		t.Errorf("only %d of the questions are allowed: nothing was compared", allowed)
	}
}

func TestDescribe_Tokens(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	if _, err := w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: "nobody's"}); !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("an unknown secret: %v", err)
	}
	anonymous := apitest.Must(w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{}))(t)
	if anonymous.AccessorID != acl.AnonymousAccessor {
		t.Errorf("no secret: %+v", anonymous)
	}
	login := w.Login(t)
	answer := apitest.Must(w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: login.SecretID}))(t)
	if answer.ExpirationTime == nil || !answer.ExpirationTime.Equal(*login.ExpirationTime) || len(answer.Grants) != 1 {
		t.Errorf("a login: %+v", answer)
	}
	w.Clock = *login.ExpirationTime
	if _, err := w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: login.SecretID}); !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("an expired token: %v", err)
	}
	w.Resolver.Applied = func() uint64 { return 1 << 40 }
	if got := apitest.Must(w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{}))(t); got.Index != 1<<40 {
		t.Errorf("index %d", got.Index)
	}
	w.Resolver.Enabled = false
	if _, err := w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{}); !errors.Is(err, acl.ErrDisabled) {
		t.Errorf("without ACLs: %v", err)
	}

	empty := newEmptyResolver()
	if got := apitest.Must(empty.Describe(apitest.Ctx, operation.ResolveRequest{}))(t); got.AccessorID != acl.AnonymousAccessor || len(got.Grants) != 0 {
		t.Errorf("before there is an anonymous token: %+v", got)
	}
	if _, err := empty.Describe(apitest.Ctx, operation.ResolveRequest{Secret: "x"}); err == nil || !errors.Is(err, acl.ErrNotFound) {
		t.Errorf("before the bootstrap: %v", err)
	}
}

func newEmptyResolver() *operation.Resolver {
	return &operation.Resolver{Store: state.New(), Enabled: true}
}

// Client agents of 0.7.0 cannot parse the rule caller, and would deny everything to a person who has a name.
func TestDescribe_OmitsNamesOfCallAs(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	name := people.CallName{Scope: tenancy.Default, Name: "developers"}.Role()
	var links []acl.Link
	for _, role := range []string{people.Viewer, name} {
		links = append(links, acl.Link{ID: w.Policy(tenancy.Default, role, people.Rules(role)).ID})
	}
	token := w.Token(tenancy.Default, acl.Token{Policies: links})
	answer := apitest.Must(w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: token.SecretID}))(t)
	if len(answer.Grants) != 1 || answer.Grants[0].Rules != people.Rules(people.Viewer) {
		t.Errorf("Describe() has the grants %+v, want only those of a viewer", answer.Grants)
	}
}
