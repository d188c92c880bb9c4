package aclapi_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// A change without an index that arrives during a change with an index stays.
func TestPartition_ChangeDuringCheckAndSet(t *testing.T) {
	w := apitest.NewWorld(t)
	set := func(description string, cas *uint64) *tenancy.Partition {
		return apitest.Must(w.Parts.Set(apitest.Ctx, w.Root, "p1", tenancy.Partition{Description: description}, cas))(t)
	}
	index := set("first", nil).ModifyIndex
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		set("without an index", nil)
	}
	_, err := w.Parts.Set(apitest.Ctx, w.Root, "p1", tenancy.Partition{Description: "with an index"}, &index)
	if errs.KindOf(err) != errs.Conflict {
		t.Errorf("the later write: %v, want a conflict", err)
	}
	if p, _, err := w.Parts.Read(apitest.Ctx, w.Root, "p1", operation.Read{}); err != nil || p.Description != "without an index" {
		t.Errorf("stored %+v, %v", p, err)
	}
}

func TestPartition_Operations(t *testing.T) {
	w := apitest.NewWorld(t)
	for _, c := range []struct{ name, url, partition, want string }{
		{"another name in the URL", "a", "b", "Partition name in URL and payload do not match"},
		{"a name that does not begin with a letter", "", "1a", `Invalid Partition: invalid Name "1a". Only alphanumeric characters and inner '-' are allowed, at most 63, beginning with a letter`},
		{"no name", "", "", `Invalid Partition: invalid Name "". Only alphanumeric characters and inner '-' are allowed, at most 63, beginning with a letter`},
	} {
		_, err := w.Parts.Set(apitest.Ctx, w.Root, c.url, tenancy.Partition{Name: c.partition}, nil)
		apitest.WantError(t, err, errs.Invalid, c.want)
	}
	p := apitest.Must(w.Parts.Set(apitest.Ctx, w.Root, "P1", tenancy.Partition{Description: "d"}, nil))(t)
	if p.Name != "p1" || p.Description != "d" || p.CreateIndex == 0 {
		t.Errorf("created %+v", p)
	}
	policy, _, err := w.Policies.Read(apitest.Ctx, w.Root, aclapi.PolicyRead{Scope: tenancy.Scope{Partition: "p1", Namespace: "default"}, Name: "namespace-management"})
	apitest.Must(policy, err)(t)
	again := apitest.Must(w.Parts.Set(apitest.Ctx, w.Root, "", tenancy.Partition{Name: "p1", Description: "e"}, nil))(t)
	if again.CreateIndex != p.CreateIndex || again.Description != "e" {
		t.Errorf("replaced %+v", again)
	}
	insider := w.Caller(tenancy.Scope{Partition: "p1", Namespace: "default"}, "")
	reader := w.Caller(tenancy.Default, `operator = "read"`)
	for _, c := range []struct {
		name                     string
		caller                   acl.Caller
		list, own, others, write bool
	}{
		{"no token", w.Resolve(""), false, false, false, false},
		{"a token of the partition", insider, false, true, false, false},
		{"operator:read", reader, true, true, true, false},
		{"operator:write", w.Root, true, true, true, true},
	} {
		_, _, listErr := w.Parts.List(apitest.Ctx, c.caller, operation.Read{})
		_, _, ownErr := w.Parts.Read(apitest.Ctx, c.caller, "P1", operation.Read{})
		_, _, otherErr := w.Parts.Read(apitest.Ctx, c.caller, "default", operation.Read{})
		_, writeErr := w.Parts.Set(apitest.Ctx, c.caller, "", tenancy.Partition{Name: "p2"}, nil)
		if apitest.Denied(listErr) == c.list || apitest.Denied(ownErr) == c.own || apitest.Denied(otherErr) == c.others || apitest.Denied(writeErr) == c.write {
			t.Errorf("%s: list %v, own %v, other %v, write %v", c.name, listErr, ownErr, otherErr, writeErr)
		}
	}
	_, _, err = w.Parts.Read(apitest.Ctx, w.Root, "x", operation.Read{})
	apitest.WantError(t, err, errs.NotFound, "Partition not found")
}

// There is never a namespace without its policy, even if the leader fails in between.
func TestNamespace_CreatedWithPolicy(t *testing.T) {
	w := apitest.NewWorld(t)
	commands := 0
	w.Raft.Before = func(fsm.Command) { commands++ }
	s := w.In("p", "team")
	if commands != 2 {
		t.Errorf("%d commands for a partition and a namespace", commands)
	}
	for _, at := range []tenancy.Scope{s, s.PartitionRoot()} {
		policy, _, err := w.Policies.Read(apitest.Ctx, w.Root, aclapi.PolicyRead{Scope: at, Name: "namespace-management"})
		p := apitest.Must(policy, err)(t)
		if err := w.Policies.Delete(apitest.Ctx, w.Root, at, p.ID, nil); err != nil {
			t.Fatal(err)
		}
	}
	apitest.Must(w.Parts.Set(apitest.Ctx, w.Root, "", tenancy.Partition{Name: "p", Description: "d"}, nil))(t)
	apitest.Must(w.Spaces.Set(apitest.Ctx, w.Root, "", tenancy.Namespace{Name: "team", Partition: "p", Description: "d"}, nil))(t)
	if list, _, err := w.Policies.List(apitest.Ctx, w.Root, aclapi.PolicyList{Scope: tenancy.Scope{Partition: "p", Namespace: "*"}}); err != nil || len(list) > 0 {
		t.Errorf("policies that were deleted are back: %v, %v", list, err)
	}
}

func TestNamespace_Operations(t *testing.T) {
	w := apitest.NewWorld(t)
	for _, c := range []struct {
		name, url string
		n         tenancy.Namespace
		want      string
	}{
		{"a reserved name", "", tenancy.Namespace{Name: "consul"}, `Namespace "consul" is reserved for future internal use`},
		{"another name in the URL", "a", tenancy.Namespace{Name: "b"}, "Namespace name in URL and payload do not match"},
		{"a bad name", "", tenancy.Namespace{Name: "a_b"}, `Invalid Namespace: invalid Name "a_b". Only alphanumeric characters and inner '-' are allowed, at most 63`},
		{"an unknown partition", "", tenancy.Namespace{Name: "a", Partition: "x"}, `Partition "x" does not exist`},
		{"an unknown policy", "", tenancy.Namespace{Name: "a", ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: apitest.SomeID}}}},
			`Invalid Namespace: no policy with ID "` + apitest.SomeID + `"`},
		{"too much meta", "", tenancy.Namespace{Name: "a", Meta: apitest.ManyPairs(65)}, "Invalid Namespace: Meta has more than 64 pairs or 8192 bytes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.n.Partition == "" {
				c.n.Partition = "default"
			}
			_, err := w.Spaces.Set(apitest.Ctx, w.Root, c.url, c.n, nil)
			apitest.WantError(t, err, errs.Invalid, c.want)
		})
	}
	team := w.In("default", "team")
	w.In("default", "other")
	insider := w.Caller(team, `key "a" { policy = "read" }`)
	manager := w.Caller(tenancy.Default, `namespace "team" { policy = "write" }`)
	for _, c := range []struct {
		name        string
		caller      acl.Caller
		read, write bool
		list        string
	}{
		{"no token", w.Resolve(""), false, false, ""},
		{"a token with some access inside", insider, true, false, "team"},
		{"a rule about the namespace", manager, true, true, "team"},
		{"operator:read", w.Caller(tenancy.Default, `operator = "read"`), true, false, "default other team"},
		{"operator:write", w.Root, true, true, "default other team"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, _, readErr := w.Spaces.Read(apitest.Ctx, c.caller, "default", "TEAM", operation.Read{})
			_, writeErr := w.Spaces.Set(apitest.Ctx, c.caller, "", tenancy.Namespace{Name: "team", Partition: "default", Description: c.name}, nil)
			if apitest.Denied(readErr) == c.read || apitest.Denied(writeErr) == c.write {
				t.Errorf("read %v, write %v", readErr, writeErr)
			}
			list, meta, err := w.Spaces.List(apitest.Ctx, c.caller, "default", operation.Read{})
			var names []string
			for _, n := range apitest.Must(list, err)(t) {
				names = append(names, n.Name)
			}
			if got := strings.Join(names, " "); got != c.list || meta.FilteredByACLs != (len(names) < 3 && !c.caller.Anonymous()) {
				t.Errorf("list %q, filtered %v", got, meta.FilteredByACLs)
			}
		})
	}
	_, err := w.Spaces.Set(apitest.Ctx, manager, "", tenancy.Namespace{Name: "team", Partition: "default",
		ACLs: &tenancy.NamespaceACLs{RoleDefaults: []tenancy.Link{{Name: "x"}}}}, nil)
	if !apitest.Denied(err) {
		t.Errorf("linking without acl:write: %v", err)
	}
	_, _, err = w.Spaces.Read(apitest.Ctx, w.Root, "default", "x", operation.Read{})
	apitest.WantError(t, err, errs.NotFound, "Namespace not found")
	policy, _, err := w.Policies.Read(apitest.Ctx, w.Root, aclapi.PolicyRead{Scope: team, Name: "namespace-management"})
	p := apitest.Must(policy, err)(t)
	caller := w.Resolve(w.Token(team, acl.Token{Policies: []acl.Link{{ID: p.ID}}}).SecretID)
	if !caller.Allowed(team, acl.ACLWrite, "") || caller.Allowed(tenancy.Default, acl.ACLWrite, "") {
		t.Error("namespace-management does not manage its namespace alone")
	}
}

// Without acl:write, a namespace's manager cannot change the defaults, not even by omitting them.
func TestNamespace_DefaultsNeedACLWrite(t *testing.T) {
	w := apitest.NewWorld(t)
	p, r := w.Policy(tenancy.Default, "p", ""), w.Role(tenancy.Default, acl.Role{Name: "r"})
	defaults := func() *tenancy.NamespaceACLs {
		return &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: acl.GlobalReadOnlyID}, {ID: p.ID}}, RoleDefaults: []tenancy.Link{{ID: r.ID}}}
	}
	set := func(caller acl.Caller, acls *tenancy.NamespaceACLs, description string) error {
		_, err := w.Spaces.Set(apitest.Ctx, caller, "", tenancy.Namespace{Name: "team", Partition: "default", Description: description, ACLs: acls}, nil)
		return err
	}
	apitest.WantError(t, set(w.Root, defaults(), "first"), errs.Internal, "")
	byName := &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{Name: acl.GlobalReadOnlyName}, {Name: "P"}}, RoleDefaults: []tenancy.Link{{Name: "r"}}}
	less := defaults()
	less.RoleDefaults = nil
	for name, caller := range map[string]acl.Caller{
		"operator:write": w.Caller(tenancy.Default, `operator = "write"`), "a manager": w.Caller(tenancy.Default, `namespace "team" { policy = "write" }`),
	} {
		for _, other := range []*tenancy.NamespaceACLs{nil, {}, less, {PolicyDefaults: []tenancy.Link{{ID: p.ID}}}} {
			if err := set(caller, other, "changed"); !apitest.Denied(err) {
				t.Errorf("%s changes them to %v: %v", name, other, err)
			}
		}
		for _, same := range []*tenancy.NamespaceACLs{defaults(), byName} {
			apitest.WantError(t, set(caller, same, name), errs.Internal, "")
		}
	}
	apitest.WantError(t, set(w.Root, nil, ""), errs.Internal, "")
	if n, _, err := w.Spaces.Read(apitest.Ctx, w.Root, "default", "team", operation.Read{}); err != nil || n.ACLs != nil {
		t.Errorf("acl:write does not remove them: %+v, %v", n, err)
	}
}

// Defaults that were set concurrently remain when a caller without acl:write changes another field.
func TestNamespace_ConcurrentDefaults(t *testing.T) {
	w := apitest.NewWorld(t)
	w.In("default", "team")
	p, manager := w.Policy(tenancy.Default, "p", ""), w.Caller(tenancy.Default, `operator = "write"`)
	set := func(caller acl.Caller, n tenancy.Namespace) error {
		n.Name, n.Partition = "team", "default"
		_, err := w.Spaces.Set(apitest.Ctx, caller, "", n, nil)
		return err
	}
	done := make(chan error, 1)
	w.Raft.Before = func(fsm.Command) {
		w.Raft.Before = nil
		go func() {
			done <- set(w.Root, tenancy.Namespace{ACLs: &tenancy.NamespaceACLs{PolicyDefaults: []tenancy.Link{{ID: p.ID}}}})
		}()
		for i := 0; i < 1000 && len(done) == 0; i++ {
			runtime.Gosched()
		}
	}
	apitest.WantError(t, set(manager, tenancy.Namespace{Description: "d"}), errs.Internal, "")
	apitest.WantError(t, <-done, errs.Internal, "")
	if n, _, err := w.Spaces.Read(apitest.Ctx, w.Root, "default", "team", operation.Read{}); err != nil || n.ACLs == nil {
		t.Errorf("they are gone: %+v, %v", n, err)
	}
}

func TestBootstrap(t *testing.T) {
	w := apitest.EmptyWorld(t)
	var reset uint64
	removed := 0
	b := &aclapi.Bootstraps{Backend: w.Backend,
		ResetIndex: func() (uint64, error) { return reset, nil },
		ResetDone:  func() error { removed++; return nil },
	}
	_, err := b.Bootstrap(apitest.Ctx, "x")
	apitest.WantError(t, err, errs.Invalid, "uuid string is wrong length: the bootstrap secret must be a UUID of 36 characters")
	_, err = b.Bootstrap(apitest.Ctx, logging.Secret(strings.Repeat("x", 36)))
	apitest.WantError(t, err, errs.Invalid, "Invalid Token: SecretID - not a valid UUID")
	token := apitest.Must(b.Bootstrap(apitest.Ctx, apitest.SomeID))(t)
	if token.SecretID != apitest.SomeID || token.Description != acl.BootstrapDescription || token.Local ||
		len(token.Policies) != 1 || token.Policies[0] != (acl.Link{ID: acl.GlobalManagementID, Name: "global-management"}) {
		t.Errorf("token %s", apitest.AsJSON(t, token))
	}
	index, _ := w.State.Read().Bootstrap()
	_, err = b.Bootstrap(apitest.Ctx, "")
	apitest.WantError(t, err, errs.Denied, fmt.Sprintf("Permission denied: ACL bootstrap no longer allowed (reset index: %d)", index))
	reset = 99
	_, err = b.Bootstrap(apitest.Ctx, "")
	apitest.WantError(t, err, errs.Invalid, fmt.Sprintf("Invalid bootstrap reset index (specified 99, reset index: %d)", index))
	if removed != 0 {
		t.Error("the file was removed without a bootstrap")
	}
	reset = index
	again := apitest.Must(b.Bootstrap(apitest.Ctx, ""))(t)
	if removed != 1 || again.SecretID == token.SecretID {
		t.Errorf("removed %d times, token %s", removed, apitest.AsJSON(t, again))
	}
	_, err = b.Bootstrap(apitest.Ctx, "")
	if errs.KindOf(err) != errs.Invalid {
		t.Errorf("an old reset index works again: %v", err)
	}
	broken := errors.New("unreadable")
	b.ResetIndex = func() (uint64, error) { return 0, broken }
	if _, err = b.Bootstrap(apitest.Ctx, ""); !errors.Is(err, broken) {
		t.Errorf("unreadable file: %v", err)
	}
}

func TestTemplates(t *testing.T) {
	w := apitest.NewWorld(t)
	e := &aclapi.Templates{Backend: w.Backend}
	all := apitest.Must(e.List(apitest.Ctx, w.Root, tenancy.Default))(t)
	if len(all) != 7 || all["builtin/service"].Schema == "" || all["builtin/dns"].Schema != "" {
		t.Errorf("templates %v", all)
	}
	if got := apitest.Must(e.Read(apitest.Ctx, w.Root, tenancy.Default, "builtin/dns"))(t); got.TemplateName != "builtin/dns" || got.Template == "" {
		t.Errorf("template %+v", got)
	}
	_, err := e.Read(apitest.Ctx, w.Root, tenancy.Default, "x")
	apitest.WantError(t, err, errs.Invalid, "Invalid templated policy Name: x")
	p := apitest.Must(e.Preview(apitest.Ctx, w.Root, tenancy.Default, "builtin/service", &acl.TemplateVariables{Name: "web"}))(t)
	if p.Name != "synthetic-policy-"+p.ID || !strings.Contains(p.Rules, `service "web"`) ||
		p.Description != "synthetic policy generated from templated policy: builtin/service" {
		t.Errorf("preview %+v", p)
	}
	_, err = e.Preview(apitest.Ctx, w.Root, tenancy.Default, "x", nil)
	apitest.WantError(t, err, errs.Invalid, `templated policy "x" does not exist`)
	_, err = e.Preview(apitest.Ctx, w.Root, tenancy.Default, "builtin/service", nil)
	apitest.WantError(t, err, errs.Invalid, `validation error for templated policy: "builtin/service": service identity "" has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed`)
}

func TestAuthorize(t *testing.T) {
	w := apitest.NewWorld(t)
	e := &aclapi.Authorizes{Backend: w.Backend}
	caller := w.Caller(tenancy.Default, `key_prefix "a/" { policy = "list" } service "web" { policy = "write" }`)
	ask := []aclapi.AuthorizeRequest{
		{"key", "read", "a/b"}, {"key", "list", "a/"}, {"key", "write", "a/b"}, {"service", "write", "web"},
		{"service", "write-prefix", "web"}, {"acl", "read", ""}, {"intention", "read", "web"},
	}
	want := []bool{true, true, false, true, false, false, true}
	got := apitest.Must(e.Authorize(apitest.Ctx, caller, tenancy.Default, ask))(t)
	for i, r := range got {
		if r.AuthorizeRequest != ask[i] || r.Allow != want[i] {
			t.Errorf("%+v, want %v", r, want[i])
		}
	}
	for _, bad := range []aclapi.AuthorizeRequest{{"bogus", "read", ""}, {"key", "bogus", ""}, {"key", "deny", ""}} {
		if _, err := e.Authorize(apitest.Ctx, caller, tenancy.Default, []aclapi.AuthorizeRequest{bad}); errs.KindOf(err) != errs.Invalid {
			t.Errorf("%v: %v", bad, err)
		}
	}
	_, err := e.Authorize(apitest.Ctx, caller, tenancy.Default, make([]aclapi.AuthorizeRequest, 1025))
	apitest.WantError(t, err, errs.Invalid, "more than 1024 permissions in the request: check them in several smaller requests")
}
