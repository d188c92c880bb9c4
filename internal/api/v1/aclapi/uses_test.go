package aclapi_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestSuggest_FromUses(t *testing.T) {
	w := apitest.NewWorld(t)
	wide := w.Policy(tenancy.Default, "wide", "service_prefix \"\" {\n  policy = \"write\"\n}\nkey_prefix \"\" {\n  policy = \"write\"\n}")
	token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: wide.ID}}})
	caller := apitest.Must(w.Resolver.Resolve(apitest.Ctx, token.SecretID))(t)
	caller.Allowed(tenancy.Default, acl.ServiceWrite, "web")
	caller.Allowed(tenancy.Default, acl.OperatorRead, "")
	elsewhere := acl.Use{Permission: acl.ServiceRead, Scope: tenancy.Default, Segment: "api", Allowed: true, Last: time.Now()}
	e := &aclapi.Uses{Backend: w.Backend, Others: func(_ context.Context, _ logging.Secret, _ tenancy.Scope, _ []string) ([]map[string][]acl.Use, int) {
		return []map[string][]acl.Use{{token.AccessorID: {elsewhere}}}, 1
	}}
	got := apitest.Must(e.Suggest(apitest.Ctx, w.Root, tenancy.Default, token.AccessorID, time.Now().Add(-time.Hour)))(t)
	if want := "service \"api\" {\n  policy = \"read\"\n}\nservice \"web\" {\n  policy = \"write\"\n}\n"; got.Rules != want {
		t.Errorf("rules %s, want %s", got.Rules, want)
	}
	if len(got.Denied) != 1 || got.Denied[0].Resource != "operator" || len(got.Unused) != 1 || !strings.Contains(got.Unused[0].Rule, "key_prefix") || got.Silent != 1 {
		t.Errorf("got %+v", got)
	}

	next := acl.Policy{Scope: tenancy.Default, Rules: `service "web" { policy = "read" } service "api" { policy = "read" }`}
	p := apitest.Must(e.Preview(apitest.Ctx, w.Root, wide.ID, next))(t)
	if len(p.Refused) != 1 || p.Refused[0].Segment != "web" || p.Refused[0].Access != "write" || p.Refused[0].AccessorID != token.AccessorID || p.Tokens != 1 {
		t.Errorf("a change would refuse %+v", p)
	}
	next.Rules = "service {"
	_, err := e.Preview(apitest.Ctx, w.Root, wide.ID, next)
	apitest.WantError(t, err, errs.Invalid,
		"Failed to parse ACL rules: At 1:10: object expected closing RBRACE got: EOF: the { at 1:9 is never closed")
	_, err = e.Suggest(apitest.Ctx, caller, tenancy.Default, token.AccessorID, time.Now())
	if errs.KindOf(err) != errs.Denied {
		t.Errorf("without acl:read: %v", err)
	}
}

// The changed policy is a namespace default, without a link from a token.
func TestPreview_NamespaceDefaults(t *testing.T) {
	w := apitest.NewWorld(t)
	wide := w.Policy(tenancy.Default, "wide", `namespace_prefix "" { service_prefix "" { policy = "read" } }`)
	role := w.Role(tenancy.Default, acl.Role{Name: "r", Policies: []acl.Link{{ID: wide.ID}}})
	for name, acls := range map[string]tenancy.NamespaceACLs{"a": {PolicyDefaults: []tenancy.Link{{ID: wide.ID}}}, "b": {RoleDefaults: []tenancy.Link{{ID: role.ID}}}, "c": {}} {
		in := tenancy.Namespace{Partition: "default", Name: name, ACLs: &acls}
		apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, name, in, nil))(t)
		token := w.Token(in.Scope(), acl.Token{})
		apitest.Must(w.Resolver.Resolve(apitest.Ctx, token.SecretID))(t).Allowed(tenancy.Default, acl.ServiceRead, "web")
	}
	e := &aclapi.Uses{Backend: w.Backend}
	p := apitest.Must(e.Preview(apitest.Ctx, w.Root, wide.ID, acl.Policy{Scope: tenancy.Default}))(t)
	if p.Tokens != 2 || len(p.Refused) != 2 {
		t.Errorf("a change would refuse %+v", p)
	}
}

// The policy is requested during a blocking query that began long before.
func TestSuggest_BlockingQuery(t *testing.T) {
	w := apitest.NewWorld(t)
	caller := w.Caller(tenancy.Default, `service "web" { policy = "read" }`)
	waiting, ctx := make(chan struct{}), t.Context()
	go func() {
		_, _ = w.Block(ctx, caller, operation.Read{MinIndex: 5, MaxWait: time.Minute}, func(caller acl.Caller, _ *state.Tx, _ memdb.WatchSet) (uint64, error) {
			caller.Allowed(tenancy.Default, acl.ServiceRead, "web")
			close(waiting)
			return 5, nil
		})
	}()
	<-waiting
	uses := caller.Uses.Since(time.Now(), time.Now().Add(50*time.Minute))
	if len(uses) != 1 || uses[0].Last.Before(time.Now().Add(48*time.Minute)) {
		t.Errorf("got %+v", uses)
	}
}

// A denial is found when the number of keys exceeds the limit for single records, and for a change of the policy's
// datacenters.
func TestPreview_NewlyDeniedUses(t *testing.T) {
	w := apitest.NewWorld(t)
	wide := w.Policy(tenancy.Default, "wide", `key_prefix "app/" { policy = "read" }`)
	token := w.Token(tenancy.Default, acl.Token{Policies: []acl.Link{{ID: wide.ID}}})
	caller := w.Resolve(token.SecretID)
	for i := range 50 {
		caller.Allowed(tenancy.Default, acl.KeyRead, fmt.Sprint("app/", i))
	}
	e := &aclapi.Uses{Backend: w.Backend}
	for _, c := range []struct {
		name    string
		next    acl.Policy
		segment string
	}{
		{"no change", acl.Policy{Rules: wide.Rules, Datacenters: []string{"dc1"}}, ""},
		{"a denied key", acl.Policy{Rules: wide.Rules + ` key "app/secret" { policy = "deny" }`}, "app/secret"},
		{"denied keys", acl.Policy{Rules: wide.Rules + ` key_prefix "app/4" { policy = "deny" }`}, "app/4*"},
		{"another datacenter", acl.Policy{Rules: wide.Rules, Datacenters: []string{"dc2"}}, "app/*"},
	} {
		c.next.Scope = tenancy.Default
		p := apitest.Must(e.Preview(apitest.Ctx, w.Root, wide.ID, c.next))(t)
		if got := p.Refused; len(got) > 0 != (c.segment != "") || len(got) > 0 && got[0].Segment != c.segment {
			t.Errorf("%s would refuse %+v, want %q", c.name, got, c.segment)
		}
	}
}
