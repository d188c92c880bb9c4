package acl

import (
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestRoles_Writes(t *testing.T) {
	all := []tenancy.Scope{tenancy.Default, in(t, "", "team"), in(t, "p", ""), in(t, "p", "team"), in(t, "", "other")}
	for name, c := range map[string]struct {
		policies []string
		writes   []tenancy.Scope
	}{
		"viewer":           {[]string{ViewerRules()}, nil},
		"operator":         {[]string{OperatorRules(nil)}, all},
		"some namespaces":  {[]string{OperatorRules(slices.Concat(all[:3], all[:1]))}, all[:3]},
		"several policies": {[]string{ViewerRules(), OperatorRules(all[1:2]), OperatorRules(all[2:3])}, all[1:3]},
	} {
		var grants []Grant
		for _, text := range c.policies {
			rules, err := (&Policy{Name: "role", Rules: text, Scope: tenancy.Default}).Validate()
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			grants = append(grants, Grant{rules, tenancy.Default})
		}
		a := Compile(grants, nil, Defaults{})
		if got := a.Allowed(tenancy.Scope{Partition: "default", Namespace: "*"}, RoutingWriteAll, ""); got != (name == "operator") {
			t.Errorf("%s: routing in all namespaces = %v", name, got)
		}
		for _, s := range all {
			if !a.HidesSecrets() || !a.Allowed(s, IntentionRead, "x") || a.Allowed(s, KeyRead, "x") {
				t.Errorf("%s in %s: want intentions to be readable, but no secrets and keys", name, s)
			}
			for r := range numResources {
				want := slices.Contains(c.writes, s) && (r == Intention || r == Routing || r == Revocation)
				if got := a.Allowed(s, Permission{Resource: r, Access: Write}, "x"); got != want {
					t.Errorf("%s: %s:write in %s = %v, want %v", name, r, s, got, want)
				}
			}
		}
	}
}

func TestNarrow_NotByDefaultPolicy(t *testing.T) {
	a := Compile(nil, nil, Defaults{Allow: true})
	for _, p := range []Permission{ControllerWrite, RevocationWrite, RoutingWrite, RoutingWriteAll} {
		if a.Allowed(tenancy.Default, p, "") {
			t.Errorf("the default policy grants %s", p)
		}
	}
}
