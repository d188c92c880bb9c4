package acl

import (
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestCaller_MayImport(t *testing.T) {
	for _, c := range []struct {
		rules string
		want  bool
	}{
		{``, false},
		{`service "web" { policy = "read" }`, false},
		{`service "web" { policy = "write" }`, true},
		{`service_prefix "a" { policy = "write" }`, true},
		{`service_prefix "" { policy = "read" }`, false},
		{`node_prefix "" { policy = "read" }`, false},
		{`service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`, true},
		{`service_prefix "" { policy = "read" } service "x" { policy = "deny" } node_prefix "" { policy = "read" }`, false},
		{`namespace "team" { service "web" { policy = "write" } }`, false},
		{`key_prefix "" { policy = "write" }`, false},
	} {
		who := Caller{Authorizer: Compile([]Grant{grant(t, tenancy.Default, c.rules)}, nil, Defaults{})}
		if got := who.MayImport(tenancy.Default); got != c.want {
			t.Errorf("%s: %v", c.rules, got)
		}
		if who.MayImport(tenancy.Scope{Partition: "east", Namespace: "default"}) {
			t.Errorf("%s: in another partition", c.rules)
		}
	}
	if !(Caller{Authorizer: AllowAll()}).MayImport(tenancy.Default) || (Caller{Authorizer: DenyAll()}).MayImport(tenancy.Default) {
		t.Error("all and nothing")
	}
}

// What peers export needs write on any service, or read on all, in the partition that imports it.
func TestAuthorizer_Imported(t *testing.T) {
	east := tenancy.Scope{Partition: "east", Namespace: "team"}
	read := map[Permission]bool{ServiceRead: true, NodeRead: true, ServiceReadPrefix: true}
	for _, c := range []struct {
		rules      string
		allow      bool // the default policy
		home, east bool
	}{
		{rules: ``},
		{rules: ``, allow: true, home: true, east: true},
		{rules: `service "web" { policy = "read" } node_prefix "" { policy = "read" }`},
		{rules: `service "other" { policy = "write" }`, home: true},
		{rules: `service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }`, home: true},
		{rules: `namespace "team" { service "other" { policy = "write" } }`, home: true},
		{rules: `partition "east" { namespace "n" { service "other" { policy = "write" } } }`, east: true},
		{rules: `partition_prefix "" { namespace_prefix "" { service_prefix "" { policy = "write" } node_prefix "" { policy = "read" } } }`,
			home: true, east: true},
		{rules: `operator = "write" acl = "write" key_prefix "" { policy = "write" }`},
		{rules: `service_prefix "" { policy = "deny" }`, allow: true, east: true},
	} {
		a := Compile([]Grant{grant(t, tenancy.Default, c.rules)}, nil, Defaults{Allow: c.allow})
		for s, want := range map[tenancy.Scope]bool{tenancy.Default.Imported("dc2"): c.home, east.Imported("dc2"): c.east} {
			if a.AnyIn(s) != want {
				t.Errorf("%s: something in %s: %v", c.rules, s, !want)
			}
			for r := range numResources {
				for _, access := range []Access{Read, List, Write} {
					for _, p := range []Permission{{Resource: r, Access: access}, {Resource: r, Access: access, WritePrefix: true}} {
						for _, segment := range []string{"", "web", "other", "*"} {
							if got := a.Allowed(s, p, segment); got != (want && (read[p] || p == Permission{Resource: Node, Access: Read, WritePrefix: true})) {
								t.Errorf("%s: %s on %q in %s: %v", c.rules, p, segment, s, got)
							}
						}
					}
				}
			}
		}
	}
	s := tenancy.Default.Imported("dc2")
	if a := AllowAll(); !a.Allowed(s, ServiceRead, "web") || a.Allowed(s, ServiceWrite, "web") || a.Allowed(s, KeyRead, "a") {
		t.Error("without ACLs: only services and nodes are readable")
	}
	uses, now := &Uses{}, time.Now()
	uses.At(now)
	who := Caller{Authorizer: AllowAll(), Uses: uses}
	who.Allowed(s, ServiceRead, "web")
	if all := uses.Since(now.Add(-time.Minute), now); len(all) != 1 || all[0].Scope != tenancy.Default || all[0].Segment != "" || !all[0].Many {
		t.Errorf("recorded as %+v", all)
	}
}
