//go:build ci || release

package operation_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

func TestResolve_DenyOfADatacenterInCapitals(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.Policy(tenancy.Default, "all", `key_prefix "" { policy = "read" }`)
	apitest.Must(w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{
		Name: "but", Rules: `key "secret" { policy = "deny" }`, Datacenters: []string{"DC1"}, Scope: tenancy.Default,
	}))(t)
	caller := w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{Name: "all"}, {Name: "but"}}}).SecretID)
	if !caller.Allowed(tenancy.Default, apitest.KeyRead, "other") || caller.Allowed(tenancy.Default, apitest.KeyRead, "secret") {
		t.Error("the policy for DC1 does not count in dc1")
	}
}

func TestResolve_LinkedPolicies(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	local := tenancy.Default
	there := w.In("default", "team")
	direct := w.Policy(local, "direct", `key "direct" { policy = "write" }`)
	viaRole := w.Policy(local, "via-role", `key "role" { policy = "write" }`)
	elsewhere := apitest.Must(w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{
		Name: "elsewhere", Rules: `key_prefix "" { policy = "write" }`, Datacenters: []string{"dc2"}, Scope: local,
	}))(t)
	role := w.Role(local, acl.Role{
		Name: "r", Policies: []acl.Link{{Name: "via-role"}}, ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "api"}},
	})
	token := w.Token(local, acl.Token{
		Policies:          []acl.Link{{ID: direct.ID}, {Name: "ELSEWHERE"}},
		Roles:             []acl.Link{{Name: "R"}},
		ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}, {ServiceName: "far", Datacenters: []string{"dc2"}}},
		NodeIdentities:    []acl.NodeIdentity{{NodeName: "n1", Datacenter: "dc1"}, {NodeName: "n2", Datacenter: "dc2"}},
		TemplatedPolicies: []acl.TemplatedPolicy{{TemplateName: "builtin/workload-identity", TemplateVariables: &acl.TemplateVariables{Name: "job"}}},
	})
	if len(role.Policies) != 1 || role.Policies[0].ID != viaRole.ID || elsewhere.ID == "" {
		t.Fatalf("role links to %v", role.Policies)
	}
	caller := w.Resolve(token.SecretID)
	identityWrite := acl.Permission{Resource: acl.Identity, Access: acl.Write}
	for _, c := range []struct {
		name    string
		scope   tenancy.Scope
		p       acl.Permission
		segment string
		want    bool
	}{
		{"a linked policy counts", local, apitest.KeyWrite, "direct", true},
		{"a policy of a role counts", local, apitest.KeyWrite, "role", true},
		{"a policy for another datacenter does not", local, apitest.KeyRead, "other", false},
		{"a service identity allows writing the service", local, acl.ServiceWrite, "web", true},
		{"a service identity allows writing the sidecar proxy", local, acl.ServiceWrite, "web-sidecar-proxy", true},
		{"a service identity for another datacenter does not count", local, acl.ServiceWrite, "far", false},
		{"a role's service identity counts", local, acl.ServiceWrite, "api", true},
		{"a node identity allows writing the node", local, acl.NodeWrite, "n1", true},
		{"a node identity for another datacenter has no effect", local, acl.NodeWrite, "n2", false},
		{"a templated policy counts", local, identityWrite, "job", true},
		{"nothing reaches another namespace", there, apitest.KeyWrite, "direct", false},
		{"a service identity does not either", there, acl.ServiceWrite, "web", false},
		{"default deny", local, apitest.KeyRead, "x", false},
	} {
		if got := caller.Allowed(c.scope, c.p, c.segment); got != c.want {
			t.Errorf("%s: %s on %q in %s is %v", c.name, c.p, c.segment, c.scope, got)
		}
	}
}

func TestCVE_2020_12797_ResolveAfterChanges(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p", `key "a" { policy = "read" }`)
	r := w.Role(tenancy.Default, acl.Role{Name: "r"})
	token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}, Roles: []acl.Link{{ID: r.ID}}})
	check := func(when, key string, want bool) {
		t.Helper()
		for range 2 { // without and with cache
			if got := w.Resolve(token.SecretID).Allowed(tenancy.Default, apitest.KeyRead, key); got != want {
				t.Fatalf("%s: key %q readable: %v", when, key, got)
			}
		}
	}
	check("at first", "a", true)
	update := *p
	update.Rules = `key "b" { policy = "read" }`
	apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, p.ID, update, nil))(t)
	check("after the rules changed", "a", false)
	check("after the rules changed", "b", true)
	q := w.Policy(tenancy.Default, "q", `key "c" { policy = "read" }`)
	check("before the role links", "c", false)
	linked := *r
	linked.Policies = []acl.Link{{ID: q.ID}}
	apitest.Must(w.Roles.Update(apitest.Ctx, w.Root, r.ID, linked, nil))(t)
	check("after the role links", "c", true)
	if err := w.Policies.Delete(apitest.Ctx, w.Root, tenancy.Default, p.ID, nil); err != nil {
		t.Fatal(err)
	}
	check("after the policy is gone", "b", false)
	if err := w.Roles.Delete(apitest.Ctx, w.Root, tenancy.Default, r.ID, nil); err != nil {
		t.Fatal(err)
	}
	check("after the role is gone", "c", false)
	apitest.Must(w.Tokens.Update(apitest.Ctx, w.Root, token.AccessorID, aclapi.TokenWrite{Token: acl.Token{
		Policies: []acl.Link{{ID: q.ID}}, Scope: tenancy.Default,
	}}, nil))(t)
	check("after the token changed", "c", true)
	if err := w.Tokens.Delete(apitest.Ctx, w.Root, tenancy.Default, token.AccessorID, nil); err != nil {
		t.Fatal(err)
	}
	_, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID)
	apitest.WantError(t, err, errs.Denied, "ACL not found")
}

func TestResolve_UnknownSecrets(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	if caller := w.Resolve(""); !caller.Anonymous() {
		t.Error("no secret is not the anonymous token")
	}
	if caller := w.Resolve(acl.AnonymousSecret); !caller.Anonymous() {
		t.Error("the anonymous secret is not the anonymous token")
	}
	for _, secret := range []logging.Secret{"x", logging.Hidden, acl.AnonymousAccessor, logging.Secret(w.Root.AccessorID)} {
		_, err := w.Resolver.Resolve(apitest.Ctx, secret)
		if !errors.Is(err, acl.ErrNotFound) {
			t.Errorf("secret %q resolves: %v", secret.Reveal(), err)
		}
	}
	w.Resolver.Recovery = func() logging.Secret { return "break-glass" }
	caller := w.Resolve("break-glass")
	for _, c := range []struct {
		p       acl.Permission
		segment string
		want    bool
	}{
		{acl.AgentWrite, "n1", true}, {acl.AgentRead, "n2", false},
		{acl.NodeRead, "anything", true}, {acl.NodeWrite, "n1", false}, {acl.ACLRead, "", false},
	} {
		if got := caller.Allowed(tenancy.Default, c.p, c.segment); got != c.want {
			t.Errorf("recovery token: %s on %q is %v", c.p, c.segment, got)
		}
	}
	_, _, err := w.Tokens.Read(apitest.Ctx, caller, aclapi.TokenRead{Scope: tenancy.Default, AccessorID: w.Root.AccessorID})
	apitest.WantError(t, err, errs.Denied, "Permission denied: token with AccessorID 'agent-recovery:n1' lacks permission 'acl:read'")
	w.Resolver.Recovery = func() logging.Secret { return "" }
	if caller := w.Resolve(""); !caller.Anonymous() {
		t.Error("an unset recovery token matches no secret")
	}
}

func TestResolve_BeforeBootstrap(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.EmptyWorld(t)
	_, err := w.Resolver.Resolve(apitest.Ctx, "x")
	apitest.WantError(t, err, errs.Denied, "ACL system must be bootstrapped before making any requests that require authorization: ACL not found")
	if caller := w.Resolve(""); !caller.Anonymous() {
		t.Error("no secret is not the anonymous token")
	}
	w.Propose(fsm.TokenDelete{Scope: tenancy.Default, AccessorID: acl.AnonymousAccessor})
	if caller := w.Resolve(""); !caller.Anonymous() || caller.Allowed(tenancy.Default, apitest.KeyRead, "") {
		t.Error("a missing anonymous token is not one without rights")
	}
}

func TestResolve_ExpiredToken(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	token := apitest.Must(w.Tokens.Create(apitest.Ctx, w.Root, aclapi.TokenWrite{
		Token: acl.Token{Scope: tenancy.Default}, ExpirationTTL: jsontype.OptionalDuration(time.Minute),
	}))(t)
	w.Resolve(token.SecretID)
	w.Clock = w.Clock.Add(time.Minute)
	_, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID)
	apitest.WantError(t, err, errs.Denied, "ACL not found")
	_, _, err = w.Tokens.Self(apitest.Ctx, token.SecretID, operation.Read{})
	apitest.WantError(t, err, errs.Denied, "token does not exist: ACL not found")
}

func TestResolve_ACLsDisabled(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.Resolver.Enabled = false
	if caller := w.Resolve("whatever"); !caller.Allowed(tenancy.Default, acl.ACLWrite, "") {
		t.Error("somebody may not do something although ACLs are off")
	}
}

func TestResolve_NamespaceDefaults(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	team := w.In("default", "team")
	p := w.Policy(tenancy.Default, "floor", `namespace "team" {
  key_prefix "" { policy = "write" }
  service_prefix "" { policy = "read" }
}`)
	r := w.Role(tenancy.Default, acl.Role{Name: "all", Policies: []acl.Link{{ID: p.ID}}})
	token := w.Caller(team, `key_prefix "" { policy = "read" }`)
	for _, acls := range []*tenancy.NamespaceACLs{
		{PolicyDefaults: []tenancy.Link{{Name: "floor"}}},
		{RoleDefaults: []tenancy.Link{{ID: r.ID}}},
	} {
		n := apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, "team", tenancy.Namespace{Partition: "default", ACLs: acls}, nil))(t)
		if got := append(n.ACLs.PolicyDefaults, n.ACLs.RoleDefaults...); len(got) != 1 || got[0].ID == "" || got[0].Name == "" {
			t.Fatalf("links of the namespace: %v", got)
		}
		caller := w.Resolve(token.Token.SecretID)
		if caller.Allowed(team, apitest.KeyWrite, "a") || !caller.Allowed(team, apitest.KeyRead, "a") {
			t.Error("a namespace default overrules the token's own rule")
		}
		if !caller.Allowed(team, acl.ServiceRead, "web") {
			t.Error("a namespace default does not count")
		}
	}
	apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, "team", tenancy.Namespace{Partition: "default"}, nil))(t)
	if w.Resolve(token.Token.SecretID).Allowed(team, acl.ServiceRead, "web") {
		t.Error("a namespace default counts after it was taken away")
	}
}

// Resolving during policy changes returns the old or the new version, but never the old one after the new one.
func TestResolve_DuringPolicyChanges(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p", `key "v0" { policy = "read" }`)
	token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: p.ID}}})
	const versions = 50
	var readers sync.WaitGroup
	stop := make(chan struct{})
	for range 4 {
		readers.Go(func() {
			for last := 0; ; {
				select {
				case <-stop:
					return
				default:
				}
				caller, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID)
				if err != nil {
					t.Error(err)
					return
				}
				seen := -1
				for v := range versions + 1 {
					if caller.Allowed(tenancy.Default, apitest.KeyRead, fmt.Sprintf("v%d", v)) {
						seen = v
					}
				}
				if seen < last {
					t.Errorf("version %d after version %d", seen, last)
					return
				}
				last = seen
			}
		})
	}
	for v := range versions {
		update := *p
		update.Rules = fmt.Sprintf(`key "v%d" { policy = "read" }`, v+1)
		apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, p.ID, update, nil))(t)
	}
	close(stop)
	readers.Wait()
}

func TestResolve_AllocationsWithCache(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	caller := w.Caller(tenancy.Default, `key "a" { policy = "read" }`)
	secret := caller.Token.SecretID
	allocs := testing.AllocsPerRun(100, func() { w.Resolve(secret) })
	if allocs > 12 {
		t.Errorf("%v allocations", allocs)
	}
}

func TestResolve_SharedAuthorizer(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	a := w.Policy(tenancy.Default, "a", `key "a" { policy = "read" }`)
	b := w.Policy(tenancy.Default, "b", `key "b" { policy = "read" }`)
	links := []acl.Link{{ID: a.ID}, {ID: b.ID}}
	one := w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: links}).SecretID)
	two := w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{links[1], links[0]}}).SecretID)
	other := w.Resolve(w.Token(tenancy.Default, acl.Token{Policies: links[:1]}).SecretID)
	if one.Authorizer != two.Authorizer || one.Authorizer == other.Authorizer {
		t.Error("authorizers are not shared by content")
	}
	twin := w.In("default", "twin")
	mine := w.Token(tenancy.Default, acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}})
	theirs := w.Token(twin, acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}})
	if w.Resolve(mine.SecretID).Allowed(twin, acl.ServiceWrite, "web") || !w.Resolve(theirs.SecretID).Allowed(twin, acl.ServiceWrite, "web") {
		t.Error("identities of the same name in two namespaces are one")
	}
}

func TestResolver_PermissionsKey(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	key := func(secret logging.Secret) string { return apitest.Must(w.Resolver.PermissionsKey(secret))(t) }
	identity := acl.Token{ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}}}
	one, two := w.Token(tenancy.Default, identity).SecretID, w.Token(tenancy.Default, identity).SecretID
	if key(one) != key(two) {
		t.Error("tokens with the same permissions have different keys")
	}
	manage := acl.Token{Policies: []acl.Link{{ID: acl.GlobalManagementID}}}
	if key(w.Token(tenancy.Default, manage).SecretID) == key(w.Token(w.In("other", "default"), manage).SecretID) {
		t.Error("tokens of two partitions have the same key")
	}
	before := key(one)
	w.Resolver.DefaultPolicyAllow = !w.Resolver.DefaultPolicyAllow
	if key(one) == before {
		t.Error("the default policy does not change the key")
	}
}

func TestCache_Eviction(t *testing.T) {
	tier.In(t, "ci:race")
	g := operation.NewCache[int, int](32)
	for i := range 1000 {
		g.Put(i, i)
		g.Get(0)
	}
	if v, ok := g.Get(0); !ok || v != 0 {
		t.Error("what is used all the time was forgotten")
	}
	kept := 0
	for i := range 1000 {
		if _, ok := g.Get(i); ok {
			kept++
		}
	}
	if kept < 32 || kept > 160 {
		t.Errorf("%d of 1000 kept, want some more than 32", kept)
	}
}

// Unknown tokens once filled a cache without bound.
func TestCVE_2020_13250_UnknownSecrets(t *testing.T) {
	tier.In(t, "ci:race")
	w := apitest.NewWorld(t)
	w.Resolve(w.Root.Token.SecretID)
	before := w.Resolver.CachedTokens()
	for i := range 20_000 {
		if _, err := w.Resolver.Resolve(apitest.Ctx, logging.Secret(fmt.Sprintf("%08x-0000-4000-8000-000000000000", i))); err == nil {
			t.Fatal("an unknown secret resolves")
		}
	}
	if after := w.Resolver.CachedTokens(); after != before {
		t.Errorf("%d entries, %d before", after, before)
	}
}
