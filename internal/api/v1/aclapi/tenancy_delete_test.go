package aclapi_test

import (
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestNamespace_UnusableAfterDelete(t *testing.T) {
	w := apitest.NewWorld(t)
	team := w.In("default", "team")
	policy := w.Policy(team, "p", `acl = "write"`)
	token := w.Token(team, acl.Token{Policies: []acl.Link{{ID: policy.ID}}})
	insider := w.Resolve(token.SecretID)
	if err := w.Spaces.Delete(apitest.Ctx, w.Root, "default", "Team", nil); err != nil {
		t.Fatal(err)
	}
	_, err := w.Resolver.Resolve(apitest.Ctx, token.SecretID)
	apitest.WantError(t, err, errs.Denied, acl.ErrNotFound.Error())
	if answer, err := w.Resolver.Describe(apitest.Ctx, operation.ResolveRequest{Secret: token.SecretID}); err == nil {
		t.Errorf("an agent is told of %+v", answer)
	}
	_, err = w.Tokens.Create(apitest.Ctx, insider, aclapi.TokenWrite{Token: acl.Token{Scope: team}})
	apitest.WantError(t, err, errs.Invalid, `Namespace "team" does not exist`)
	_, err = w.Spaces.Set(apitest.Ctx, w.Root, "", tenancy.Namespace{Partition: "default", Name: "team", DeletedAt: nil}, nil)
	apitest.WantError(t, err, errs.Invalid, `Namespace "team" is marked for deletion`)
	n, _, err := w.Spaces.Read(apitest.Ctx, w.Root, "default", "team", operation.Read{})
	if apitest.Must(n, err)(t); n.DeletedAt == nil || !n.DeletedAt.Equal(w.Clock) {
		t.Errorf("read %+v", n)
	}
	apitest.WantError(t, w.Spaces.Delete(apitest.Ctx, w.Root, "default", "team", nil), 0, "")
}

func TestPartition_UnusableAfterDelete(t *testing.T) {
	w := apitest.NewWorld(t)
	s := w.In("east", "team")
	token := w.Token(s, acl.Token{})
	rooted := w.Token(s.PartitionRoot(), acl.Token{})
	if err := w.Parts.Delete(apitest.Ctx, w.Root, "EAST", nil); err != nil {
		t.Fatal(err)
	}
	for _, secret := range []*acl.Token{token, rooted} {
		_, err := w.Resolver.Resolve(apitest.Ctx, secret.SecretID)
		apitest.WantError(t, err, errs.Denied, acl.ErrNotFound.Error())
	}
	p, _, err := w.Parts.Read(apitest.Ctx, w.Root, "east", operation.Read{})
	if apitest.Must(p, err)(t); p.DeletedAt == nil {
		t.Errorf("read %+v", p)
	}
	_, err = w.Parts.Set(apitest.Ctx, w.Root, "", tenancy.Partition{Name: "east"}, nil)
	apitest.WantError(t, err, errs.Invalid, `Partition "east" is marked for deletion`)
}

func TestNamespace_DeletePermissions(t *testing.T) {
	w := apitest.NewWorld(t)
	w.In("default", "team")
	w.In("east", "team")
	manager := w.Caller(tenancy.Default, `namespace "team" { policy = "write" }`)
	reader := w.Caller(tenancy.Default, `operator = "read" namespace "team" { policy = "read" acl = "write" }`)
	for _, c := range []struct {
		name                 string
		caller               acl.Caller
		namespace, partition bool
	}{
		{"no token", w.Resolve(""), false, false},
		{"operator:read and access inside", reader, false, false},
		{"a rule that manages the namespace", manager, true, false},
		{"operator:write", w.Root, true, true},
	} {
		err := w.Spaces.Delete(apitest.Ctx, c.caller, "default", "team", nil)
		if apitest.Denied(err) == c.namespace {
			t.Errorf("%s: namespace: %v", c.name, err)
		}
		err = w.Parts.Delete(apitest.Ctx, c.caller, "east", nil)
		if apitest.Denied(err) == c.partition {
			t.Errorf("%s: partition: %v", c.name, err)
		}
	}
	apitest.WantError(t, w.Spaces.Delete(apitest.Ctx, w.Root, "default", "default", nil), errs.Invalid,
		`Cannot delete the "default" namespace`)
	apitest.WantError(t, w.Parts.Delete(apitest.Ctx, w.Root, "default", nil), errs.Invalid, `Cannot delete the "default" partition`)
	apitest.WantError(t, w.Spaces.Delete(apitest.Ctx, w.Root, "default", "x", nil), errs.NotFound, "Namespace not found")
	apitest.WantError(t, w.Parts.Delete(apitest.Ctx, w.Root, "x", nil), errs.NotFound, "Partition not found")
}
