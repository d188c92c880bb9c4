package aclapi_test

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestPolicy_CreateInvalid(t *testing.T) {
	w := apitest.NewWorld(t)
	w.Policy(tenancy.Default, "p1", "")
	const badName = "Invalid Policy: invalid Name. Only alphanumeric characters, a single '/', '-' and '_' are allowed"
	for _, c := range []struct {
		name string
		p    acl.Policy
		want string
	}{
		{"an ID", acl.Policy{ID: apitest.SomeID, Name: "a"}, "Cannot specify the ID when creating a new policy"},
		{"no name", acl.Policy{}, "Invalid Policy: no Name is set"},
		{"a space in the name", acl.Policy{Name: "a b"}, badName},
		{"two slashes in the name", acl.Policy{Name: "a/b/c"}, badName},
		{"a name that is too long", acl.Policy{Name: strings.Repeat("a", 129)},
			"Invalid Policy: invalid Name. Length must be greater than 0 and less than 128"},
		{"a reserved name", acl.Policy{Name: "builtin/x"}, "Invalid Policy: invalid Name. Names cannot be prefixed with '/' or 'builtin/'"},
		{"a name in use", acl.Policy{Name: "p1"}, `Invalid Policy: A Policy with Name "p1" already exists`},
		{"a name in use in capitals", acl.Policy{Name: "P1"}, `Invalid Policy: A Policy with Name "P1" already exists`},
		{"rules that do not parse", acl.Policy{Name: "a", Rules: `service "a" { `},
			"Failed to parse ACL rules: At 1:15: object expected closing RBRACE got: EOF: the { at 1:13 is never closed"},
		{"a bad disposition", acl.Policy{Name: "a", Rules: `acl = "bogus"`}, `Invalid acl policy: "bogus" (at 1:1): use read, write or deny`},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.p.Scope = tenancy.Default
			_, err := w.Policies.Create(apitest.Ctx, w.Root, c.p)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	apitest.Must(w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{Name: strings.Repeat("a", 128), Scope: tenancy.Default}))(t)
}

func TestPolicy_RepeatedRule(t *testing.T) {
	const rule = `node_prefix "" { policy = "read" } `
	w := apitest.NewWorld(t)
	changed := *apitest.Must(w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{Name: "once", Rules: rule, Scope: tenancy.Default}))(t)
	changed.Rules = rule + rule
	if _, err := w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{Name: "twice", Rules: rule + rule, Scope: tenancy.Default}); err != nil {
		t.Errorf("Create() = %v", err)
	}
	if _, err := w.Policies.Update(apitest.Ctx, w.Root, changed.ID, changed, nil); err != nil {
		t.Errorf("Update() = %v", err)
	}
}

func TestPolicy_ScopeOfRules(t *testing.T) {
	w := apitest.NewWorld(t)
	team := w.In("default", "team")
	other := w.In("p", "team")
	for _, c := range []struct {
		name  string
		scope tenancy.Scope
		rules string
		ok    bool
	}{
		{"the default namespace names any other", tenancy.Default, `namespace "team" { acl = "write" }`, true},
		{"a namespace does not name another", team, `namespace "default" { acl = "write" }`, false},
		{"a namespace does not give operator", team, `operator = "write"`, false},
		{"a namespace policy for its own namespace", team, `acl = "write"`, true},
		{"a partition names itself", other.PartitionRoot(), `partition "p" { node_prefix "" { policy = "write" } }`, true},
		{"a partition does not name another", other.PartitionRoot(), `partition "default" { acl = "write" }`, false},
	} {
		_, err := w.Policies.Create(apitest.Ctx, w.Root, acl.Policy{Name: "p-" + uuid.New(), Rules: c.rules, Scope: c.scope})
		if (err == nil) != c.ok || err != nil && errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestPolicy_Update(t *testing.T) {
	w := apitest.NewWorld(t)
	p := w.Policy(tenancy.Default, "p1", `key "a" { policy = "read" }`)
	w.Policy(tenancy.Default, "p2", "")
	builtin := acl.BuiltinPolicies()[0]
	for _, c := range []struct {
		name, id string
		p        acl.Policy
		want     string
	}{
		{"another ID in the body", p.ID, acl.Policy{ID: apitest.SomeID, Name: "p1"}, "Policy ID in URL and payload do not match"},
		{"an invalid UUID", "x", acl.Policy{Name: "p1"}, `Policy ID invalid UUID: the ID in the URL must be a full UUID, not "x"`},
		{"an unknown policy", apitest.SomeID, acl.Policy{Name: "p1"}, "cannot find policy " + apitest.SomeID},
		{"a name in use", p.ID, acl.Policy{Name: "P2"}, `Invalid Policy: A policy with name "P2" already exists`},
		{"no name", p.ID, acl.Policy{}, "Invalid Policy: no Name is set"},
		{"the rules of a built-in policy", builtin.ID, acl.Policy{Name: builtin.Name, Description: builtin.Description},
			"Changing the Rules for the builtin global-management policy is not permitted"},
		{"the datacenters of a built-in policy", builtin.ID,
			acl.Policy{Name: builtin.Name, Description: builtin.Description, Rules: builtin.Rules, Datacenters: []string{"dc1"}},
			"Changing the Datacenters for the builtin global-management policy is not permitted"},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.p.Scope = tenancy.Default
			_, err := w.Policies.Update(apitest.Ctx, w.Root, c.id, c.p, nil)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	got := apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, strings.ToUpper(p.ID), acl.Policy{Name: "P1", Scope: tenancy.Default}, nil))(t)
	if got.ID != p.ID || got.Name != "P1" || got.Rules != "" || got.CreateIndex != p.CreateIndex || got.ModifyIndex <= p.ModifyIndex {
		t.Errorf("after the update: %+v", got)
	}
	builtin.Name = "everything"
	if got := apitest.Must(w.Policies.Update(apitest.Ctx, w.Root, builtin.ID, builtin, nil))(t); got.Name != "everything" {
		t.Errorf("a built-in policy is called %q after its renaming", got.Name)
	}
}

func TestPolicy_ReadListDelete(t *testing.T) {
	w := apitest.NewWorld(t)
	b := w.Policy(tenancy.Default, "b", "")
	a := w.Policy(tenancy.Default, "A", "")
	read := func(id, name string) (*acl.Policy, error) {
		got, _, err := w.Policies.Read(apitest.Ctx, w.Root, aclapi.PolicyRead{Scope: tenancy.Default, ID: id, Name: name})
		return got, err
	}
	if apitest.Must(read(strings.ToUpper(a.ID), ""))(t).ID != a.ID || apitest.Must(read("", "a"))(t).ID != a.ID {
		t.Error("another policy was read")
	}
	_, err := read(apitest.SomeID, "")
	apitest.WantError(t, err, errs.NotFound, "Requested policy does not exist: ACL not found")
	_, err = read("", "x")
	apitest.WantError(t, err, errs.NotFound, "Requested policy does not exist: ACL not found")
	_, err = read("x", "")
	apitest.WantError(t, err, errs.Invalid,
		"failed acl policy lookup: index error: UUID must be 36 characters (the given ID is not a valid UUID)")
	list, _, err := w.Policies.List(apitest.Ctx, w.Root, aclapi.PolicyList{Scope: tenancy.Default})
	var names []string
	for _, p := range apitest.Must(list, err)(t) {
		names = append(names, p.Name)
	}
	if got := strings.Join(names, " "); got != "A b builtin/global-read-only global-management" {
		t.Errorf("list is %s", got)
	}
	if text := apitest.AsJSON(t, list[0]); strings.Contains(text, "Rules") || !strings.Contains(text, `"Datacenters":null`) {
		t.Errorf("entry is %s", text)
	}
	for _, c := range []struct {
		name, id string
		kind     errs.Kind
		want     string
	}{
		{"an unknown policy", apitest.SomeID, errs.NotFound, "Cannot find policy to delete"},
		{"the first built-in policy", acl.GlobalManagementID, errs.Invalid, "Delete operation not permitted on the builtin global-management policy"},
		{"the second", acl.GlobalReadOnlyID, errs.Invalid, "Delete operation not permitted on the builtin builtin/global-read-only policy"},
		{"an invalid UUID", "x", errs.Invalid,
			"failed acl policy lookup: index error: UUID must be 36 characters (the given ID is not a valid UUID)"},
		{"an existing policy", b.ID, errs.Internal, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			apitest.WantError(t, w.Policies.Delete(apitest.Ctx, w.Root, tenancy.Default, c.id, nil), c.kind, c.want)
		})
	}
}
