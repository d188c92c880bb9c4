package people

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func roleOf(t *testing.T, text string) string {
	t.Helper()
	name, err := ParseCallName(text)
	if err != nil {
		t.Fatal(err)
	}
	return name.Role()
}

func TestParseCallName_Invalid(t *testing.T) {
	for text, want := range map[string]string{
		"*": "wildcard", "dev*": "wildcard", "*/dev": "wildcard", "Dev": `upper case: write "dev"`, "Shop/dev": "upper case",
		"a,b": "not one name", "": "is not NAME", "/dev": "is not NAME", "shop/": "is not NAME", "a/b/c/d": "is not NAME",
		"a_b/dev": "is not NAME", "dev.shop": "NAMESPACE/NAME", "-dev": "not a service name", `a"b`: "not a service name",
		"api-sidecar-proxy": "ends with -sidecar-proxy", strings.Repeat("a", 99): "too long by 2",
	} {
		if _, err := ParseCallName(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("ParseCallName(%q) = %v, want %q", text, err, want)
		}
	}
}

// A name that its role gives back shares that role with no other name.
func FuzzParseCallName(f *testing.F) {
	for _, text := range []string{"dev", "a_b", "a/b", "a/b_c", "a/b/c", "default/a_b_c", "p/default/dev", strings.Repeat("a", 97)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		name, err := ParseCallName(text)
		if err != nil {
			return
		}
		if got, ok := CallNameOf(name.Role()); !ok || got != name {
			t.Errorf("CallNameOf(%q) = %v, %v, want %v", name.Role(), got, ok, name)
		}
		if got, err := ParseCallName(name.String()); err != nil || got != name {
			t.Errorf("ParseCallName(%q) = %v, %v, want %v", name, got, err, name)
		}
		policy := acl.Policy{Name: name.Role(), Rules: Rules(name.Role()), Scope: tenancy.Default}
		if _, err := policy.Validate(); err != nil {
			t.Errorf("the policy of %q is invalid: %v", text, err)
		}
	})
}

func TestMapping_RolesWithNames(t *testing.T) {
	const arn = "arn:aws:iam::111111111111:role/Dev"
	caller, _ := ParseARN(arn)
	dev, qa := roleOf(t, "dev"), roleOf(t, "p/shop/qa")
	for title, c := range map[string]struct{ granted, want []string }{
		"caller, calling as dev or p/shop/qa": {granted: []string{qa, dev}, want: []string{dev, qa, CallerIn("default"), CallerIn("p")}},
		"viewer, calling as dev":              {granted: []string{dev, Viewer}, want: []string{dev, Viewer}},
		"admin, calling as dev":               {granted: []string{Viewer, dev, Admin, dev}, want: []string{Admin, dev}},
	} {
		m := Mapping{"module": {arn: c.granted[:1]}, "setup": {arn: c.granted[1:]}}
		if got := m.Roles(caller); !slices.Equal(got, c.want) || Title(got) != title || m.Stored().Validate() != nil {
			t.Errorf("roles for %q = %q (%s), want %q (%s)", c.granted, got, Title(got), c.want, title)
		}
	}
	if Covers([]string{Admin, qa}, dev) {
		t.Error("an admin with another name covers the name dev")
	}
}

func TestRules_NameAddsOnlyItself(t *testing.T) {
	shop := tenancy.Scope{Partition: "p", Namespace: "shop"}
	compile := func(roles ...string) *acl.Authorizer {
		var grants []acl.Grant
		for _, role := range roles {
			rules, err := acl.ParseRules(Rules(role))
			if err != nil {
				t.Fatal(err)
			}
			grants = append(grants, acl.Grant{Rules: rules, Scope: tenancy.Default})
		}
		return acl.Compile(grants, nil, acl.Defaults{})
	}
	for _, role := range []string{CallerIn("p"), Viewer, OperatorIn(shop), Operator, Admin} {
		without, with := compile(role), compile(role, roleOf(t, "dev"), roleOf(t, "p/shop/dev"))
		if with.HidesSecrets() != without.HidesSecrets() {
			t.Errorf("a name changes whether %s reads secrets", role)
		}
		for _, scope := range []tenancy.Scope{tenancy.Default, shop, shop.PartitionRoot()} {
			for _, word := range acl.ResourceWords() {
				resource, _ := acl.ParseResource(word)
				for _, level := range []acl.Access{acl.Read, acl.Write} {
					p := acl.Permission{Resource: resource, Access: level}
					for _, name := range []string{"dev", "dev2"} {
						want := without.Allowed(scope, p, name)
						if resource == acl.CallerName {
							want = name == "dev" && scope != shop.PartitionRoot()
						}
						if got := with.Allowed(scope, p, name); got != want {
							t.Errorf("%s with names: %s on %s in %s = %v, want %v", role, p, name, scope, got, want)
						}
					}
				}
			}
		}
	}
}
