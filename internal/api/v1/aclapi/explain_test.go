package aclapi_test

import (
	"math/rand/v2"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestExplain_RuleOrigin(t *testing.T) {
	w := apitest.NewWorld(t)
	e := &aclapi.Authorizes{Backend: w.Backend}
	team := w.In("default", "team")
	base := w.Policy(tenancy.Default, "base", `namespace "team" { node_prefix "" { policy = "read" } }`)
	apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, "team", tenancy.Namespace{Name: "team", Partition: "default",
		ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: base.ID}}}}, nil))(t)
	keys := w.Policy(team, "keys", "key_prefix \"\" {\n  policy = \"read\"\n}")
	role := w.Role(team, acl.Role{Name: "ops", Policies: []acl.Link{{ID: keys.ID}}, ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "api"}}})
	token := w.Token(team, acl.Token{
		Policies: []acl.Link{{ID: keys.ID}}, Roles: []acl.Link{{ID: role.ID}}, ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}},
	})
	ask := func(resource, level, segment string) *aclapi.Explanation {
		return apitest.Must(e.Explain(apitest.Ctx, w.Root, aclapi.ExplainRequest{Scope: team, AccessorID: token.AccessorID, Resource: resource, Access: level, Segment: segment}))(t)
	}
	for _, c := range []struct {
		resource, access, segment string
		allow                     bool
		reason, change            string
		rules                     []string // via: policy
	}{
		{"service", "write", "web", true, `partition "default" / namespace "team" / service "web" of service identity "web" grants write`, "", []string{`the token: service identity "web"`}},
		{"service", "write", "api", true, `partition "default" / namespace "team" / service "api" of service identity "api" grants write`, "", []string{`role "ops": service identity "api"`}},
		{"key", "write", "a", false, `key_prefix "" of policy "keys" grants read, which does not include write`,
			`add this rule to a policy of the token: namespace "team" { key "a" { policy = "write" } }`,
			[]string{`the token: policy "keys"`, `role "ops": policy "keys"`}},
		{"node", "read", "n", true, "", "", []string{`the token: service identity "web"`, `role "ops": service identity "api"`}},
		{"session", "read", "n", false, "no matching rule, and the default policy is deny",
			`add this rule to a policy of the token: namespace "team" { session "n" { policy = "read" } }`, nil},
		{"acl", "read", "", false, "no matching rule, and the default policy never grants acl permissions",
			`add this rule to a policy of the token: namespace "team" { acl = "read" }`, nil},
		{"service", "list", "web", false, "there is no permission service:list", "", nil},
	} {
		got := ask(c.resource, c.access, c.segment)
		var rules []string
		for _, r := range got.Rules {
			rules = append(rules, r.Via+": "+r.Policy)
		}
		if got.Allow != c.allow || c.reason != "" && got.Reason != c.reason || got.Change != c.change || apitest.AsJSON(t, rules) != apitest.AsJSON(t, c.rules) {
			t.Errorf("%s:%s on %q: %s", c.resource, c.access, c.segment, apitest.AsJSON(t, got))
		}
	}
	bare := w.Token(team, acl.Token{})
	got := apitest.Must(e.Explain(apitest.Ctx, w.Resolve(bare.SecretID), aclapi.ExplainRequest{Scope: team, Resource: "node", Access: "read", Segment: "n"}))(t)
	if !got.Allow || got.AccessorID != bare.AccessorID || got.Rules[0].Via != `the defaults of namespace "team"` || got.Rules[0].PolicyID != base.ID {
		t.Errorf("one's own token: %s", apitest.AsJSON(t, got))
	}
}

func TestExplain_OtherTokenNeedsACLRead(t *testing.T) {
	w := apitest.NewWorld(t)
	e := &aclapi.Authorizes{Backend: w.Backend}
	team, twin := w.In("default", "team"), w.In("default", "twin")
	token := w.Token(team, acl.Token{})
	reader, stranger := w.Caller(team, `acl = "read"`), w.Caller(twin, `acl = "read"`)
	unknown := "aaaaaaaa-0000-4000-8000-000000000000"
	lacks := func(caller acl.Caller, in string) string {
		return "Permission denied: token with AccessorID '" + caller.AccessorID + "' lacks permission 'acl:read' in namespace \"" + in + "\""
	}
	for _, c := range []struct {
		name     string
		caller   acl.Caller
		in       tenancy.Scope
		accessor string
		kind     errs.Kind
		want     string
	}{
		{"a reader", reader, team, token.AccessorID, 0, ""},
		{"a reader for a token of another namespace", reader, twin, token.AccessorID, 0, ""},
		{"a reader of an unknown token", reader, team, unknown, errs.Denied, "token does not exist: ACL not found"},
		{"a stranger", stranger, team, token.AccessorID, errs.Denied, lacks(stranger, "team")},
		{"a stranger of an unknown token", stranger, team, unknown, errs.Denied, lacks(stranger, "team")},
		{"a stranger in their own namespace", stranger, twin, token.AccessorID, errs.Denied, "token does not exist: ACL not found"},
		{"no ID", reader, team, "x", errs.Invalid,
			"failed acl token lookup: index error: UUID must be 36 characters (the given ID is not a valid UUID)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := e.Explain(apitest.Ctx, c.caller, aclapi.ExplainRequest{Scope: c.in, AccessorID: c.accessor, Resource: "key", Access: "read"})
			apitest.WantError(t, err, c.kind, c.want)
		})
	}
	for _, req := range []aclapi.ExplainRequest{{Resource: "x", Access: "read"}, {Resource: "key", Access: "x"}, {}} {
		if _, err := e.Explain(apitest.Ctx, reader, req); errs.KindOf(err) != errs.Invalid {
			t.Errorf("%+v: %v", req, err)
		}
	}
	_, err := e.Explain(apitest.Ctx, reader, aclapi.ExplainRequest{Resource: "keys", Access: "read"})
	apitest.WantError(t, err, errs.Invalid, `invalid resource "keys": use one of acl, agent, event, identity, `+
		`intention, key, keyring, mesh, node, operator, peering, query, service, session, `+
		"controller, revocation, routing, secrets, caller")
	_, err = e.Explain(apitest.Ctx, reader, aclapi.ExplainRequest{Resource: "key", Access: "reads"})
	apitest.WantError(t, err, errs.Invalid, `invalid access "reads": use read, list, write or write-prefix`)
}

func TestExplain_CallerWithoutToken(t *testing.T) {
	w := apitest.EmptyWorld(t)
	e := &aclapi.Authorizes{Backend: w.Backend}
	w.Resolver.Recovery = func() logging.Secret { return apitest.SomeID }
	recovery, err := w.Resolver.Resolve(apitest.Ctx, apitest.SomeID)
	if err != nil {
		t.Fatal(err)
	}
	got := apitest.Must(e.Explain(apitest.Ctx, recovery, aclapi.ExplainRequest{Scope: tenancy.Default, Resource: "agent", Access: "write", Segment: "n1"}))(t)
	if !got.Allow || got.Rules[0].Policy != "the agent's recovery token" {
		t.Errorf("recovery: %s", apitest.AsJSON(t, got))
	}
	got = apitest.Must(e.Explain(apitest.Ctx, acl.Caller{AccessorID: acl.AnonymousAccessor}, aclapi.ExplainRequest{Scope: tenancy.Default, Resource: "key", Access: "read"}))(t)
	if got.Allow || got.DecidedBy != acl.ByDefault {
		t.Errorf("nobody: %s", apitest.AsJSON(t, got))
	}
}

// For random tokens, the explanation has the same result as the authorizer.
func TestExplain_EqualsAuthorizer(t *testing.T) {
	w := apitest.NewWorld(t)
	e := &aclapi.Authorizes{Backend: w.Backend}
	team := w.In("default", "team")
	base := w.Policy(tenancy.Default, "base", `namespace_prefix "" { key_prefix "" { policy = "list" } service "a" { policy = "deny" } }`)
	apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, "team", tenancy.Namespace{Name: "team", Partition: "default",
		ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: base.ID}}}}, nil))(t)
	words := []string{"read", "write", "deny"}
	var policies []acl.Link
	for i := range 12 {
		rules := `key "k` + string(rune('a'+i%3)) + `" { policy = "` + words[i%3] + `" } service_prefix "` + string(rune('a'+i%2)) + `" { policy = "` + words[(i/3)%3] + `" }`
		policies = append(policies, acl.Link{ID: w.Policy(team, string(rune('a'+i)), rules).ID})
	}
	role := w.Role(team, acl.Role{Name: "r", Policies: policies[:2], NodeIdentities: nil, ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "b"}}})
	rng := rand.New(rand.NewPCG(1, 2))
	for range 40 {
		token := acl.Token{}
		for _, p := range policies {
			if rng.IntN(4) == 0 {
				token.Policies = append(token.Policies, p)
			}
		}
		if rng.IntN(2) == 0 {
			token.Roles = []acl.Link{{ID: role.ID}}
		}
		caller := w.Resolve(w.Token(team, token).SecretID)
		for _, resource := range []string{"key", "service", "intention", "node", "acl"} {
			for _, level := range []string{"read", "write"} {
				for _, segment := range []string{"a", "b", "ka", "kb"} {
					req := aclapi.AuthorizeRequest{Resource: resource, Access: level, Segment: segment}
					got := apitest.Must(e.Explain(apitest.Ctx, caller, aclapi.ExplainRequest{Scope: team, Resource: resource, Access: level, Segment: segment}))(t)
					if answer := apitest.Must(e.Authorize(apitest.Ctx, caller, team, []aclapi.AuthorizeRequest{req}))(t); answer[0].Allow != got.Allow {
						t.Fatalf("%s", apitest.AsJSON(t, got))
					}
				}
			}
		}
	}
}
