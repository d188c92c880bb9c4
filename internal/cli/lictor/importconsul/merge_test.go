package importconsul

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// stored adds an object to a cluster.
type stored func(t *testing.T, objects map[ref]*object)

func storedJSON(k kind, id, format string, args ...any) stored {
	return func(t *testing.T, objects map[ref]*object) {
		var content fields
		if err := json.Unmarshal(fmt.Appendf(nil, format, args...), &content); err != nil {
			t.Fatal(err)
		}
		if k != kindEntry {
			addObject(objects, k, id, content)
			return
		}
		r := &reader{listed: map[location]bool{}, visit: func(o *object) { objects[o.ref] = o }}
		r.addEntry(location{scope: tenancy.Default}, content)
	}
}

func TestMerge(t *testing.T) {
	const (
		method    = aclsetup.DefaultServiceMethod
		account   = "arn:aws:iam::111111111111:"
		gateway   = "consul-ecs-terminating-gateway-role"
		namespace = `"NamespaceRules":[{"BindNamespace":"shop"}],`
	)
	iam := func(settings, role, config string) stored {
		return storedJSON(kindAuthMethod, method, `{"Type":"aws-iam",%s"Config":{%s"BoundIAMPrincipalARNs":[%q]}}`, settings, config, role)
	}
	trusts := func(name string) stored { return iam("", account+"role/"+name, "") }
	lists := func(trust string) stored {
		return iam("", aclsetup.PlaceholderRole, `"TaskRoles":{"setup":`+trust+`},`)
	}
	jwt := func(issuer string) stored {
		return storedJSON(kindAuthMethod, method, `{"Type":"jwt","Config":{"BoundIssuer":%q}}`, issuer)
	}
	binds := func(id, bindType, name, selector string) stored {
		return storedJSON(kindBindingRule, id, `{"ID":%q,"AuthMethod":%q,"BindType":%q,"BindName":%q,"Selector":%q}`,
			id, method, bindType, name, selector)
	}
	service := func(id, name string) stored { return binds(id, "service", name, "") }
	policy := func(id, name, rules string) stored {
		return storedJSON(kindPolicy, id, `{"ID":%q,"Name":%q,"Rules":%q}`, id, name, rules)
	}
	role := func(id, name, links string) stored {
		return storedJSON(kindRole, id, `{"ID":%q,"Name":%q,"Policies":[%s]}`, id, name, links)
	}
	token := func(id, role string) stored {
		return storedJSON(kindToken, id, `{"SecretID":"aaaaaaaa-0000-4000-8000-00000000000%s","Roles":[{"ID":%q}]}`, id, role)
	}
	intentions := func(rest, source string) stored {
		return storedJSON(kindEntry, "", `{"Kind":"service-intentions","Name":"db",%s"Sources":[{"Name":%q,"Action":"allow"}]}`, rest, source)
	}
	provider := func(issuer string) stored {
		return storedJSON(kindEntry, "", `{"Kind":"jwt-provider","Name":"idp","Issuer":%q}`, issuer)
	}
	const requiresJWT = `"JWT":{"Providers":[{"Name":"idp"}]},`

	for _, tc := range []struct {
		name     string
		old, new []stored
		imported []stored // of new, by an earlier import
		stop     string   // a part of the reason; "" if the import goes on
	}{
		{
			name: "the old rule and the new role", stop: "service app to " + account + "role/ops",
			old: []stored{trusts("app"), service("1", "app")}, new: []stored{trusts("ops")},
		},
		{
			name: "the new rule and the old role", stop: "service pay to " + account + "role/app",
			old: []stored{trusts("app")}, new: []stored{iam("", aclsetup.PlaceholderRole, ""), service("2", "pay")},
		},
		{name: "equal roles", old: []stored{trusts("app"), service("1", "app")}, new: []stored{trusts("app"), service("2", "pay")}},
		{name: "equal rules", old: []stored{trusts("app"), service("1", "app")}, new: []stored{trusts("ops"), service("2", "app")}},
		{name: "a role under the old path", old: []stored{trusts("a/*"), service("1", "app")}, new: []stored{trusts("a/ops")}},
		{
			name: "selectors for the own roles",
			old:  []stored{trusts("a/*"), binds("1", "service", "app", `entity_path == "/a/" and entity_tags["b"] != ""`)},
			new:  []stored{trusts("b/*"), binds("2", "service", "pay", `account_id == "222222222222"`)},
		},
		{
			name: "a selector with an alternative", stop: "service app to",
			old: []stored{trusts("app"), binds("1", "service", "app", `entity_name == app or entity_name == ops`)}, new: []stored{trusts("ops")},
		},
		{
			name: "the old rule replaces a selector", stop: "service app to " + account + "role/ops",
			old: []stored{trusts("app"), service("1", "app")}, new: []stored{trusts("ops"), binds("2", "service", "app", "entity_name == other")},
		},
		{
			name: "tagged roles", stop: "tagged for the cluster prod",
			old: []stored{trusts("app"), service("1", "app")}, new: []stored{lists(`{"Cluster":"prod","Accounts":["` + account + `root"]}`)},
		},
		{
			name: "listed roles", stop: "service pay to " + account + "role/web listed as web",
			old: []stored{lists(`{"Roles":{"` + account + `role/web":["web"]}}`)}, new: []stored{trusts("ops"), service("2", "pay")},
		},
		{name: "old namespace rules", old: []stored{iam(namespace, account+"role/a", "")}, new: []stored{trusts("ops")}, stop: "identity"},
		{name: "new namespace rules", old: []stored{trusts("app")}, new: []stored{iam(namespace, account+"role/a", "")}, stop: "identity"},
		{name: "another issuer", old: []stored{jwt("a")}, new: []stored{jwt("b"), service("2", "pay")}, stop: "service pay to the logins"},
		{name: "another type", old: []stored{jwt("a"), service("1", "app")}, new: []stored{trusts("ops")}, stop: "the type aws-iam"},
		{
			name: "an old rule names a new role", stop: "own role 2 (lictor-admin)",
			old: []stored{jwt("a"), binds("1", "role", "${value.group}", "")}, new: []stored{role("2", "lictor-admin", "")},
		},
		{
			name: "an old rule cannot name a new role",
			old:  []stored{jwt("a"), binds("1", "role", "team-${value.group}", "")}, new: []stored{role("2", "lictor-admin", "")},
		},
		{
			name: "a new rule names an old policy", stop: "own binding rule 2",
			old: []stored{policy("1", "admins", `acl = "write"`)}, new: []stored{jwt("b"), binds("2", "policy", "admins", "")},
		},
		{
			name: "an admin has copied the rule",
			old:  []stored{trusts("app"), role("1", "extra", ""), binds("2", "role", "extra", "")},
			new:  []stored{trusts("ops"), binds("3", "role", "extra", "")},
		},
		{
			name: "the controller's role has an old policy", stop: "role/ops, which auth method " + method + " trusts",
			old: []stored{trusts("app"), policy("1", "db", ""), role("2", gateway, `{"ID":"1"}`), binds("3", "role", gateway, "")},
			new: []stored{trusts("ops"), role("4", gateway, ""), binds("5", "role", gateway, "")},
		},
		{
			name: "the controller's role has a new policy", stop: "own policy 1 (db)",
			old: []stored{trusts("app"), role("4", gateway, ""), binds("5", "role", gateway, "")},
			new: []stored{trusts("ops"), policy("1", "db", ""), role("2", gateway, `{"ID":"1"}`), binds("3", "role", gateway, "")},
		},
		{
			name: "an old token gets a new policy", stop: "own policy 1 (db)",
			old: []stored{role("4", gateway, ""), token("5", "4")}, new: []stored{policy("1", "db", ""), role("2", gateway, `{"ID":"1"}`)},
		},
		{
			name: "a new token gets old rules", stop: "token 4 could get",
			old: []stored{policy("1", "consul-ecs-client-policy", `acl = "write"`)},
			new: []stored{policy("2", "consul-ecs-client-policy", `acl = "read"`), role("3", "own", `{"ID":"2"}`), token("4", "3")},
		},
		{
			name: "the rules differ in spaces",
			old:  []stored{policy("1", "consul-ecs-client-policy", "\nacl=\"read\"")},
			new:  []stored{policy("2", "consul-ecs-client-policy", `acl = "read"`), role("3", "own", `{"ID":"2"}`), token("4", "3")},
		},
		{name: "intentions of both", old: []stored{intentions("", "web")}, new: []stored{intentions("", "api")}},
		{
			name: "the old entry drops a JWT", stop: "api => db",
			old: []stored{intentions(`"Meta":{"a":"b"},`, "web")}, new: []stored{intentions(requiresJWT, "api")},
		},
		{name: "another JWT provider", old: []stored{provider("a")}, new: []stored{provider("b"), intentions(requiresJWT, "api")}, stop: "db"},
		{
			name: "all of an earlier copy changes", imported: []stored{trusts("app"), service("1", "app")},
			old: []stored{iam(namespace, account+"role/next", ""), service("1", "next"), service("2", "more")},
		},
		{
			name: "an earlier copy with an own rule gets another issuer", imported: []stored{jwt("a")},
			old: []stored{jwt("b")}, new: []stored{service("2", "pay")},
		},
		{
			name: "an earlier release has merged the method", imported: []stored{trusts("app"), service("1", "app")},
			old: []stored{trusts("app"), service("1", "app")}, new: []stored{trusts("ops"), service("2", "pay")},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := emptyPlan()
			for _, add := range tc.imported {
				add(t, p.existing)
			}
			for _, o := range p.existing {
				p.record.set(row{Key: o.key(), Synced: o.digest})
			}
			for _, add := range tc.new {
				add(t, p.existing)
			}
			for _, add := range tc.old {
				add(t, p.wanted)
			}
			p.adopt()
			p.claim()

			err := p.findWrites()
			if tc.stop == "" && err != nil {
				t.Errorf("findWrites() = %v, want no stop", err)
			}
			if tc.stop != "" && (!errors.Is(err, errConflict) || !strings.Contains(err.Error(), tc.stop)) {
				t.Errorf("SAFETY: findWrites() = %v, want a stop with %q", err, tc.stop)
			}
		})
	}
}
