package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

const (
	writeKeys = `key_prefix "" { policy = "write" }`
	denyKeys  = `key_prefix "" { policy = "deny" }`
)

func (f *serverFiles) addPolicy(t *testing.T, name, rules string) string {
	t.Helper()
	return f.must(t, "PUT", "acl/policy", `{"Name":%q,"Rules":%q}`, name, rules)
}

// linkToken creates token n, or with the path "acl/token/" updates it.
func (f *serverFiles) linkToken(t *testing.T, path string, n int, policies ...string) {
	t.Helper()
	if strings.HasSuffix(path, "/") {
		path += accessorID(n)
	}
	f.must(t, "PUT", path, `{"AccessorID":%q,"SecretID":%q,"Policies":[{"Name":"%s"}]}`,
		accessorID(n), tokenSecret(n), strings.Join(policies, `"},{"Name":"`))
}

func (f *serverFiles) mayWrite(t *testing.T, n int) bool {
	t.Helper()
	status, _ := f.send(t, tokenSecret(n), "PUT", "kv/probe", "1")
	return status == 200
}

func TestImport_RevokesDuringConflict(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	old := m.from
	path := func(action, prefix string) string {
		return fmt.Sprintf(`{"Action":%q,"HTTP":{"PathPrefix":%q}}`, action, prefix)
	}
	paths := func(name string, list ...string) string {
		return fmt.Sprintf(`{"Name":%q,"Permissions":[%s]}`, name, strings.Join(list, ","))
	}
	intentions := func(sources ...string) {
		old.must(t, "PUT", "config", `{"Kind":"service-intentions","Name":"db","Sources":[%s]}`, strings.Join(sources, ","))
	}
	old.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"db","Protocol":"http"}`)
	intentions(paths("deleted", path("allow", "/")), paths("a", path("allow", "/a"), path("allow", "/removed")),
		paths("b", path("allow", "/")), `{"Name":"c","Action":"allow"}`, `{"Name":"d","Action":"allow"}`)
	ids := map[string]string{"empty": old.addPolicy(t, "empty", ""), "guard": old.addPolicy(t, "guard", denyKeys)}
	for n, name := range []string{"deleted", "narrowed", "unlinked", "replaced"} {
		ids[name] = old.addPolicy(t, name, writeKeys)
		old.linkToken(t, "acl/token", n, name)
	}
	old.linkToken(t, "acl/token", 4, "unlinked", "guard")
	role := old.must(t, "PUT", "acl/role", `{"Name":"deleted","Policies":[{"Name":"unlinked"}]}`)
	old.must(t, "PUT", "acl/token", `{"SecretID":%q,"Roles":[{"ID":%q}]}`, tokenSecret(5), role)
	own := m.to.addPolicy(t, "clash", writeKeys)
	m.to.addPolicy(t, "other", "")
	m.run(t, "consul -yes", 0, "(clash): not in the old cluster\n", "(other): not in the old cluster\n")

	old.addPolicy(t, "clash", denyKeys)
	old.must(t, "DELETE", "acl/policy/"+ids["deleted"], "")
	old.must(t, "PUT", "acl/policy/"+ids["narrowed"], `{"Name":"narrowed"}`)
	old.linkToken(t, "acl/token/", 2, "empty")
	old.linkToken(t, "acl/token/", 3, "clash")
	old.linkToken(t, "acl/token/", 4, "unlinked", "clash")
	old.must(t, "DELETE", "acl/policy/"+ids["guard"], "")
	old.must(t, "DELETE", "acl/role/"+role, "")
	old.linkToken(t, "acl/token", 6, "unlinked", "clash")
	intentions(paths("a", path("allow", "/a")), paths("b", path("deny", "/admin"), path("allow", "/")),
		paths("c", path("allow", "/only")), `{"Name":"d","Action":"deny"}`)
	watch := startProcess(t, m.command("consul", "-yes", "-watch"))
	if err := watch.Await("- policy "+ids["deleted"], 1); err != nil {
		t.Fatal(err)
	}
	for n := range 7 {
		if m.to.mayWrite(t, n) {
			t.Errorf("SAFETY: token %d may write", n)
		}
	}
	m.to.expect(t, "config/service-intentions/db", "!deleted", "!/removed", "/admin", "/only")
	m.to.expect(t, "connect/intentions/exact?source=d&destination=db", `"deny"`)
	for _, name := range []string{"(clash)", "(guard)", accessorID(3), accessorID(4), accessorID(6)} {
		m.to.awaitText(t, attention, name, true)
	}
	m.to.must(t, "DELETE", "acl/policy/"+own, "")
	m.to.awaitText(t, attention, noImportItem, true)
	m.run(t, "consul -plan", 0, "Nothing to change.")
}

func TestImport_ChangesThatDependOnEachOther(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	old := m.from
	subset := func(name string) {
		old.must(t, "PUT", "config", `{"Kind":"service-resolver","Name":"api","Subsets":{%q:{"OnlyPassing":true}}}`, name)
		old.must(t, "PUT", "config", `{"Kind":"service-splitter","Name":"api","Splits":[{"Weight":100,"ServiceSubset":%q}]}`, name)
	}
	old.must(t, "PUT", "config", `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
	subset("v1")
	const query = `{"Name":%q,"Service":{"Service":"db"}}`
	pairs := map[string][2]string{
		"acl/policy/": {old.addPolicy(t, "a", writeKeys), old.addPolicy(t, "b", "")},
		"acl/role/":   {old.must(t, "PUT", "acl/role", `{"Name":"a"}`), old.must(t, "PUT", "acl/role", `{"Name":"b"}`)},
		"query/":      {old.must(t, "POST", "query", query, "a"), old.must(t, "POST", "query", query, "b")},
	}
	old.addPolicy(t, "writer", writeKeys)
	old.linkToken(t, "acl/token", 0, "a")
	old.linkToken(t, "acl/token", 1, "writer")
	old.linkToken(t, "acl/token", 2, "writer")
	m.run(t, "consul -yes", 0)

	t.Run("secret created again", func(t *testing.T) {
		old.must(t, "DELETE", "acl/token/"+accessorID(1), "")
		old.must(t, "PUT", "acl/token", `{"SecretID":%q}`, tokenSecret(1))
		old.must(t, "DELETE", "acl/token/"+accessorID(2), "")
		old.must(t, "PUT", "acl/token", `{"AccessorID":%q,"ExpirationTTL":"110s"}`, accessorID(2)) // is left out
		if m.run(t, "consul -yes", 0); m.to.mayWrite(t, 1) || m.to.mayWrite(t, 2) {
			t.Error("SAFETY: a deleted token may write")
		}
		m.to.expect(t, "acl/tokens", tokenSecret(1))
	})
	t.Run("names swapped", func(t *testing.T) {
		for path, ids := range pairs {
			body := map[bool]string{true: query, false: `{"Name":%q}`}[path == "query/"]
			old.must(t, "PUT", path+ids[0], body, "tmp")
			old.must(t, "PUT", path+ids[1], body, "a")
			old.must(t, "PUT", path+ids[0], body, "b")
		}
		if m.run(t, "consul -yes", 0); m.to.mayWrite(t, 0) {
			t.Error("SAFETY: the removed rule still grants")
		}
		m.run(t, "consul -plan", 0, "Nothing to change.")
	})
	t.Run("subset replaced beside a rejected entry", func(t *testing.T) {
		old.must(t, "DELETE", "config/service-splitter/api", "")
		subset("v2")
		m.to.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"db","Protocol":"tcp"}`)
		old.must(t, "PUT", "config", `{"Kind":"service-router","Name":"db"}`)
		m.run(t, "consul -yes", 1, "rejected 1 of 3")
		m.to.expect(t, "config/service-splitter/api", "v2")
		m.to.expect(t, "config/service-resolver/api", "v2", "!v1")
	})
}
