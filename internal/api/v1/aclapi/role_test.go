package aclapi_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestRole_CreateInvalid(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Role(tenancy.Default, acl.Role{Name: "r1"})
	const badName = "Invalid Role: invalid Name. Only alphanumeric characters, '-' and '_' are allowed"
	for _, c := range []struct {
		name string
		r    acl.Role
		want string
	}{
		{"an ID", acl.Role{ID: apitest.SomeID, Name: "a"}, "Role ID in URL and payload do not match"},
		{"no name", acl.Role{}, "Invalid Role: no Name is set"},
		{"a bad name", acl.Role{Name: "a b"}, badName},
		{"a name that is too long", acl.Role{Name: strings.Repeat("a", 257)}, badName},
		{"a name in use", acl.Role{Name: "R1"}, `Invalid Role: A Role with Name "R1" already exists`},
		{"an unknown policy by name", acl.Role{Name: "a", Policies: []acl.Link{{Name: "x"}}}, `No such ACL policy with name "x"`},
		{"an empty link", acl.Role{Name: "a", Policies: []acl.Link{{}}}, `No such ACL policy with name ""`},
		{"an unknown policy by ID", acl.Role{Name: "a", Policies: []acl.Link{{ID: apitest.SomeID}}},
			"Failed to apply role upsert request: No such policy with ID: " + apitest.SomeID},
		{"a service identity without a name", acl.Role{Name: "a", ServiceIdentities: []acl.ServiceIdentity{{}}},
			"Service identity is missing the service name field on this role"},
		{"a node identity without a datacenter", acl.Role{Name: "a", NodeIdentities: []acl.NodeIdentity{{NodeName: "n"}}},
			"Node identity is missing the datacenter field on this role"},
		{"an unknown template", acl.Role{Name: "a", TemplatedPolicies: []acl.TemplatedPolicy{{TemplateName: "x"}}},
			"templated policy with an invalid templated name: x for this role (no template has that TemplateName)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.r.Scope = tenancy.Default
			_, err := w.Roles.Create(apitest.Ctx, w.Root, c.r)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
}

func TestRole_UpdateReadListDelete(t *testing.T) {
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p", "")
	r := w.Role(tenancy.Default, acl.Role{
		Name: "r1", Policies: []acl.Link{{Name: "p"}, {ID: p.ID}},
		ServiceIdentities: []acl.ServiceIdentity{{ServiceName: "web"}, {ServiceName: "web", Datacenters: []string{"dc1"}}},
	})
	if len(r.Policies) != 1 || r.Policies[0] != (acl.Link{ID: p.ID, Name: "p"}) || len(r.ServiceIdentities) != 1 || len(r.Hash) != 32 {
		t.Errorf("created %+v", r)
	}
	w.Role(tenancy.Default, acl.Role{Name: "A"})
	for _, c := range []struct {
		name, id string
		r        acl.Role
		want     string
	}{
		{"another ID in the body", r.ID, acl.Role{ID: apitest.SomeID, Name: "r1"}, "Role ID in URL and payload do not match"},
		{"an invalid UUID", "x", acl.Role{Name: "r1"}, `Role ID invalid UUID: the ID in the URL must be a full UUID, not "x"`},
		{"an unknown role", apitest.SomeID, acl.Role{Name: "r1"}, "cannot find role " + apitest.SomeID},
		{"a name in use", r.ID, acl.Role{Name: "a"}, `Invalid Role: A role with name "a" already exists`},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.r.Scope = tenancy.Default
			_, err := w.Roles.Update(apitest.Ctx, w.Root, c.id, c.r, nil)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	list, _, err := w.Roles.List(apitest.Ctx, w.Root, aclapi.RoleList{Scope: tenancy.Default, Policy: strings.ToUpper(p.ID)})
	if err != nil || len(list) != 1 || list[0].ID != r.ID || list[0].Policies[0].Name != "p" {
		t.Errorf("roles with the policy: %+v, %v", list, err)
	}
	got := apitest.Must(w.Roles.Update(apitest.Ctx, w.Root, r.ID, acl.Role{Name: "R1", Scope: tenancy.Default}, nil))(t)
	if got.Name != "R1" || len(got.Policies)+len(got.ServiceIdentities) != 0 {
		t.Errorf("updated %+v", got)
	}
	list, _, err = w.Roles.List(apitest.Ctx, w.Root, aclapi.RoleList{Scope: tenancy.Default})
	if err != nil || len(list) != 2 || list[0].Name != "A" {
		t.Errorf("roles: %+v, %v", list, err)
	}
	read := func(id, name string) (*acl.Role, error) {
		got, _, err := w.Roles.Read(apitest.Ctx, w.Root, aclapi.RoleRead{Scope: tenancy.Default, ID: id, Name: name})
		return got, err
	}
	if apitest.Must(read(strings.ToUpper(r.ID), ""))(t).ID != r.ID || apitest.Must(read("", "r1"))(t).ID != r.ID {
		t.Error("another role was read")
	}
	_, err = read(apitest.SomeID, "")
	apitest.WantError(t, err, errs.NotFound, "Requested role does not exist: ACL not found")
	_, err = read("x", "")
	apitest.WantError(t, err, errs.Invalid,
		"failed acl role lookup: index error: UUID must be 36 characters (the given ID is not a valid UUID)")
	apitest.WantError(t, w.Roles.Delete(apitest.Ctx, w.Root, tenancy.Default, apitest.SomeID, nil), errs.NotFound,
		"Cannot find role to delete")
	apitest.WantError(t, w.Roles.Delete(apitest.Ctx, w.Root, tenancy.Default, "x", nil), errs.Invalid,
		"failed acl role lookup: index error: UUID must be 36 characters (the given ID is not a valid UUID)")
	apitest.WantError(t, w.Roles.Delete(apitest.Ctx, w.Root, tenancy.Default, r.ID, nil), errs.Internal, "")
	_, err = read("", "r1")
	apitest.WantError(t, err, errs.NotFound, "Requested role does not exist: ACL not found")
}
