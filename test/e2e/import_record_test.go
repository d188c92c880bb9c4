package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/test/support/tier"
)

// expect checks that a response has each text, and lacks those that start with "!".
func (f *serverFiles) expect(t *testing.T, path string, texts ...string) {
	t.Helper()
	got := f.read(t, path)
	for _, text := range texts {
		if absent, negated := strings.CutPrefix(text, "!"); strings.Contains(got, absent) == negated {
			t.Errorf("SAFETY: GET %s = %.2000s, want %s", path, got, text)
		}
	}
}

func accessorID(n int) string { return fmt.Sprintf("7d0c1a52-7a4b-4a7e-8d0e-%012d", n) }

func (f *serverFiles) addToken(t *testing.T, n int) {
	t.Helper()
	f.must(t, "PUT", "acl/token", `{"AccessorID":%q,"SecretID":%q}`, accessorID(n), tokenSecret(n))
}

func TestImport_IntentionsByIDAndName(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	const byID = `{"SourceName":%q,"DestinationName":"db","Action":%q,"Meta":{"team":"a"}}`
	denied := m.from.must(t, "POST", "connect/intentions", byID, "web", "deny")
	allowed := m.from.must(t, "POST", "connect/intentions", byID, "*", "allow")
	if err := startProcess(t, m.command("consul", "-yes", "-watch")).Await("Syncing from the old cluster", 1); err != nil {
		t.Fatal(err)
	}
	m.from.must(t, "PUT", "connect/intentions/exact?source=api&destination=db", `{"Action":"deny"}`)
	m.from.must(t, "PUT", "config", `{"Kind":"service-intentions","Name":"pay","Sources":[{"Name":"z","Action":"allow"},
		{"Name":"m","Action":"deny"},{"Name":"a","Action":"allow"}]}`)
	m.from.must(t, "PUT", "kv/done", "1")
	waitUntil(t, "the changes arrive", func() bool { return m.to.read(t, "kv/done?raw") == "1" })
	m.run(t, "consul -yes", 0)
	m.to.expect(t, "config/service-intentions/db", denied, allowed, `"api"`, `"team"`)
	if got := m.to.read(t, "config/service-intentions/pay"); strings.Index(got, `"z"`) > strings.Index(got, `"m"`) ||
		strings.Index(got, `"m"`) > strings.Index(got, `"a"`) {
		t.Errorf("intentions of pay = %s, want the order z, m, a", got)
	}

	m.from.must(t, "DELETE", "connect/intentions/"+denied, "")
	replaced := m.from.must(t, "POST", "connect/intentions", byID, "web", "deny")
	m.from.must(t, "PUT", "connect/intentions/"+allowed, byID, "admin", "allow")
	waitUntil(t, "the IDs follow", func() bool {
		return strings.Contains(m.to.read(t, "connect/intentions/"+replaced), "web") &&
			strings.Contains(m.to.read(t, "connect/intentions/"+allowed), "admin")
	})
	m.to.expect(t, "config/service-intentions/db", "!"+denied, `!"*"`, `"api"`)
}

func TestImport_Record(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	from, to := aServer(t, oldManagement), aServer(t, newManagement)
	for n := range 5 {
		from.addToken(t, n)
		from.must(t, "PUT", fmt.Sprint("kv/key-", n), "1")
	}
	to.addToken(t, 9)
	newMove(t, from, to).run(t, "consul -plan", 2)
	to.expect(t, "namespaces", "!lictor-import")
	newMove(t, to, to).run(t, "consul -yes", 1, "-from points to the new cluster")
	first := newMove(t, from, to)
	first.run(t, "consul -yes -state missing/directory", 0, "token "+accessorID(9)+": not in the old cluster")
	first.run(t, "consul -yes", 0, "Nothing to change.")
	to.expect(t, "kv/?keys", "!v1/")

	to.must(t, "PUT", "acl/policy", `{"Name":"keys","Rules":"key_prefix \"\" { policy = \"write\" }"}`)
	to.must(t, "PUT", "acl/token/"+accessorID(0), `{"Policies":[{"Name":"keys"}]}`)
	if status, _ := to.send(t, tokenSecret(0), "DELETE", "kv/?recurse&ns=lictor-import", ""); status != http.StatusForbidden {
		t.Errorf("SAFETY: an application's token deletes the record: status %d", status)
	}
	for _, n := range []int{0, 4} {
		from.must(t, "DELETE", "acl/token/"+accessorID(n), "")
	}
	from.must(t, "PUT", "acl/token", `{"AccessorID":%q,"SecretID":%q}`, accessorID(4), tokenSecret(44))
	from.must(t, "DELETE", "kv/key-0", "")
	newMove(t, from, to).run(t, "consul -yes", 0)
	to.expect(t, "acl/tokens", "!"+accessorID(0), "!"+tokenSecret(4), tokenSecret(44), accessorID(9))
	to.expect(t, "kv/?keys", "!key-0")

	dropRecord := func() { to.must(t, "DELETE", "kv/?recurse&ns=lictor-import", "") } // as after an import by an earlier release
	dropRecord()
	from.must(t, "DELETE", "acl/token/"+accessorID(1), "")
	first.run(t, "consul -yes", 0, "- token "+accessorID(1))

	dropRecord()
	from.must(t, "DELETE", "acl/token/"+accessorID(2), "")
	newMove(t, from, to).run(t, "consul -yes", 0, "token "+accessorID(2)+": not in the old cluster")
	from.must(t, "DELETE", "acl/token/"+accessorID(3), "")
	from.must(t, "DELETE", "kv/key-3", "")
	newMove(t, from, to).run(t, "consul -yes", 0, "- token "+accessorID(3), "- key key-3")
}

// The objects and their state file are from an import by release d7b552c8.
func TestImport_EarlierStateFile(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	const clusterID = "11111111-2222-3333-4444-555555555555"
	m := newMove(t, aServer(t, oldManagement, `connect { ca_config { cluster_id = "`+clusterID+`" } }`), aServer(t, newManagement))
	fillEarlierImport(t, m.to)
	state, err := os.ReadFile(filepath.Join("testdata", "import-d7b552c8.state"))
	if err == nil {
		err = os.WriteFile(filepath.Join(m.dir, "earlier"), state, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.to.must(t, "PUT", "connect/intentions/mode?destination=pay", `{"Mode":"enforce"}`)
	m.run(t, "consul -yes -state earlier", 0)
	for path, text := range map[string]string{
		"acl/tokens": accessorID(1), "acl/auth-methods": "iam", "connect/intentions": "web", "kv/?keys": "key", "config/service-defaults": "Pay",
	} {
		m.to.expect(t, path, "!"+text)
	}
	m.to.expect(t, "config/service-intentions/pay", "enforce")
}

func fillEarlierImport(t *testing.T, f *serverFiles) {
	f.addToken(t, 1)
	f.must(t, "PUT", "kv/key", "1")
	f.must(t, "PUT", "acl/auth-method", `{"Name":"iam","Type":"aws-iam",
		"Config":{"BoundIAMPrincipalARNs":["arn:aws:iam::111111111111:role/a"]}}`)
	f.must(t, "POST", "connect/intentions?keep-id", `{"ID":%q,"SourceName":"web","DestinationName":"db","Action":"deny","Meta":{"a":"b"}}`,
		accessorID(2))
	f.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"Pay","Protocol":"http"}`)
	f.must(t, "PUT", "config", `{"Kind":"service-intentions","Name":"pay","Sources":[{"Name":"web","Action":"deny"}]}`)
}

func TestImport_WrongResponses(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	old, to := aServer(t, oldManagement), aServer(t, newManagement)
	old.must(t, "PUT", "partition", `{"Name":"east"}`)
	old.must(t, "PUT", "namespace", `{"Name":"shop"}`)
	fillKinds(t, old, to.ca, "?")
	for n, scope := range []string{"?", "?ns=shop", "?partition=east"} {
		policy := old.must(t, "PUT", "acl/policy"+scope, `{"Name":"p","Rules":"key \"\" { policy = \"read\" }"}`)
		old.must(t, "PUT", "acl/role"+scope, `{"Name":"r"}`)
		old.must(t, "PUT", "acl/token"+scope, `{"AccessorID":%q,"Policies":[{"ID":%q}]}`, accessorID(n), policy)
	}
	old.must(t, "DELETE", "kv/large/value", "")
	old.must(t, "POST", "query", `{"Name":"db","Service":{"Service":"db"}}`)
	from := aGateway(t, old)
	m := newMove(t, from.serverFiles, to)
	m.run(t, "consul -yes", 0)
	for i, path := range []string{
		"partitions", "namespaces", "acl/policies", "acl/policy/", "acl/roles", "acl/auth-methods", "acl/auth-method/", "acl/binding-rules",
		"acl/tokens", "config/service-intentions$", "config/service-router$", "query$", "kv/$", "catalog/nodes", "catalog/node/", "health/node/",
	} {
		for n, wrong := range wrongResponses {
			if wrong.name != "404" && wrong.name != "filtered list" && (i+n)%6 != 0 {
				continue // all lists share the decoder, so each gets one of the other responses
			}
			if path == "health/node/" && wrong.name == "filtered list" {
				continue // checks have no other route, so only the test of the token remains
			}
			from.answerWrongly(path, n)
			cmd := m.command("consul", "-plan")
			if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 1 {
				t.Errorf("SAFETY: %s for %s: exit code %d, want 1:\n%s", wrong.name, path, cmd.ProcessState.ExitCode(), out)
			}
		}
	}

	from.answerWrongly("config/", 0)
	watch := startProcess(t, m.command("consul", "-yes", "-watch"))
	if err := watch.Await("the import is paused", 1); err != nil {
		t.Fatal(err)
	}
	old.must(t, "DELETE", "acl/token/"+accessorID(0), "")
	waitUntil(t, "a revocation arrives during the pause", func() bool { return !strings.Contains(to.read(t, "acl/tokens"), accessorID(0)) })
	to.expect(t, "connect/intentions", `"web"`, `"deny"`)
}

func TestImport_RestoredCluster(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aPublishedServer(t, published(t)), aServer(t, newManagement))
	m.from.addToken(t, 1)
	snapshot := m.from.read(t, "snapshot")
	m.from.addToken(t, 2)
	m.from.must(t, "PUT", "kv/later", "1")
	m.run(t, "consul -yes", 0)
	m.from.must(t, "DELETE", "acl/token/"+accessorID(1), "")
	m.run(t, "consul -yes", 0)
	m.from.must(t, "PUT", "snapshot", "%s", snapshot)
	newMove(t, m.from, m.to).run(t, "consul -yes", 1, "token "+accessorID(1), "token "+accessorID(2), "key later", "-restored")
	m.to.expect(t, "acl/tokens", "!"+accessorID(1), accessorID(2))
	m.run(t, "consul -yes -restored", 0, "- key later")
	m.to.expect(t, "acl/tokens", accessorID(1), "!"+accessorID(2))
	m.to.must(t, "DELETE", "acl/token/"+accessorID(1), "")
	m.run(t, "consul -yes", 0, "+ token "+accessorID(1))
}

// setUpController creates what consul-ecs controller creates, in the same way, and returns the changes.
func setUpController(t *testing.T, f *serverFiles, account string) []aclsetup.Change {
	t.Helper()
	client, err := api.NewClient(&api.Config{Address: f.http, Token: f.management})
	if err != nil {
		t.Fatal(err)
	}
	tasks := aclsetup.Tasks{Names: aclsetup.Names{}.OrDefault(), Trusted: []string{"arn:aws:iam::" + account + ":role/consul-ecs/*"}}
	r := aclsetup.Resources{
		Methods: []api.ACLAuthMethod{tasks.ServiceMethod()}, Rules: []api.ACLBindingRule{tasks.ServiceRule()},
		KeepPolicies: true, ShareMethods: true,
		AnonymousReads: &api.ACLPolicy{Name: "anonymous-token-policy", Rules: `node_prefix "" { policy = "read" }`},
	}
	for _, kind := range []string{"api-gateway", "mesh-gateway", "terminating-gateway"} {
		name := "consul-ecs-" + kind
		r.Policies = append(r.Policies, api.ACLPolicy{Name: name + "-policy", Rules: `mesh = "read"`})
		r.Roles = append(r.Roles, api.ACLRole{Name: name + "-role", Policies: []*api.ACLLink{{Name: name + "-policy"}}})
		r.MoreRules = append(r.MoreRules, api.ACLBindingRule{
			AuthMethod: aclsetup.DefaultServiceMethod, BindType: api.BindingRuleBindTypeRole, BindName: name + "-role",
			Selector: fmt.Sprintf("account_id == %q", kind),
		})
	}
	plan, err := r.Plan(t.Context(), client)
	if err == nil {
		err = aclsetup.Apply(t.Context(), plan, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func TestImport_TwoControllers(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	const method, role = "acl/auth-method/" + aclsetup.DefaultServiceMethod, "acl/role/name/consul-ecs-terminating-gateway-role"
	const oldAccount, newAccount, thirdAccount = "111111111111", "222222222222", "333333333333"
	setUpController(t, m.from, oldAccount)
	setUpController(t, m.to, newAccount)
	for name, f := range map[string]*serverFiles{"old-database": m.from, "new-database": m.to} {
		f.must(t, "PUT", "acl/policy", `{"Name":%q}`, name)
		f.must(t, "PUT", "acl/role/"+f.must(t, "GET", role, ""), `{"Name":"consul-ecs-terminating-gateway-role","Policies":[{"Name":%q}]}`, name)
	}
	const config = `{"Type":"aws-iam","Config":{"EnableIAMEntityDetails":true,"IAMEntityTags":["consul.hashicorp.com.service-name"],
		"BoundIAMPrincipalARNs":["arn:aws:iam::%s:role/consul-ecs/*"]}}`
	m.from.must(t, "PUT", method, config, oldAccount)
	m.from.must(t, "PUT", "acl/token", `{"AccessorID":%q,"Roles":[{"Name":"consul-ecs-api-gateway-role"}]}`, accessorID(1))
	roleID, rules := m.to.must(t, "GET", role, ""), m.to.read(t, "acl/binding-rules")

	m.run(t, "consul -yes", 0, newAccount)
	if out := newMove(t, m.from, m.to).run(t, "consul -plan", 0, "Nothing to change."); strings.Contains(out, "changed in the new cluster") {
		t.Errorf("a copy differs:\n%s", out)
	}
	m.to.expect(t, method, oldAccount, newAccount, "LeaseMetaKey")
	m.to.expect(t, role, roleID, "old-database", "new-database")
	m.to.expect(t, "acl/token/"+accessorID(1), "consul-ecs-api-gateway-role")
	m.to.expect(t, "acl/binding-rules", rules)
	if changes := setUpController(t, m.to, newAccount); len(changes) > 0 {
		t.Errorf("the new controller undoes the import: %v", changes)
	}

	m.from.must(t, "PUT", method, config, thirdAccount)
	m.from.must(t, "PUT", "acl/role/"+m.from.must(t, "GET", role, ""), `{"Name":"consul-ecs-terminating-gateway-role"}`)
	newMove(t, m.from, m.to).run(t, "consul -yes", 0)
	m.to.expect(t, method, "!"+oldAccount, newAccount, thirdAccount)
	m.to.expect(t, role, "!old-database", "new-database")

	m.from.must(t, "DELETE", method, "")
	m.run(t, "consul -yes", 0, "auth method "+aclsetup.DefaultServiceMethod+": deleted in the old cluster, but kept")
	m.to.expect(t, method, newAccount, "!"+thirdAccount)
	m.to.expect(t, "acl/binding-rules", rules)
}

func TestImport_EntriesConverge(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	old, to := aServer(t, oldManagement), aServer(t, newManagement)
	from := aGateway(t, old)
	from.set(func(r *http.Response) { // as Consul returns them
		body, replaced := map[string]string{
			"/v1/config/mesh": `[{"Kind":"mesh","TransparentProxy":{"MeshDestinationsOnly":true},"Hash":1,"CreateIndex":9,"ModifyIndex":9}]`,
			"/v1/config/jwt-provider": `[{"Kind":"jwt-provider","Name":"idp",
				"JSONWebKeySet":{"Remote":{"URI":"https://127.0.0.1:1/keys","CacheDuration":"300s"}}}]`,
			"/v1/config/ingress-gateway": `[{"Kind":"ingress-gateway","Name":"in","TLS":{"Enabled":false},
				"Listeners":[{"Port":8080,"Protocol":"","Services":[{"Name":"db","Hosts":null}]}]}]`,
		}[r.Request.URL.Path]
		if replaced {
			replaceBody(r, []byte(body))
		}
	})
	m := newMove(t, from.serverFiles, to)
	converges := func(report ...string) {
		t.Helper()
		m.run(t, "consul -yes", 0)
		if out := newMove(t, m.from, to).run(t, "consul -plan", 0, report...); strings.Contains(out, "changed in the new cluster") {
			t.Errorf("a copy differs:\n%s", out)
		}
	}
	old.must(t, "PUT", "config", `{"Kind":"proxy-defaults","Name":"global","Config":{"local_connect_timeout_ms":1}}`)
	old.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"Web","Protocol":"http","AccessLogs":{"Enabled":true}}`)
	old.must(t, "PUT", "config", `{"Kind":"service-intentions","Name":"db","Mode":"audit","Sources":[{"Name":"web","Action":"deny"}]}`)
	old.must(t, "PUT", "config", `{"Kind":"service-intentions","Name":"pay","Sources":[{"Name":"web","Action":"deny"}]}`)
	to.must(t, "PUT", "config", `{"Kind":"proxy-defaults","Name":"global","Names":[{"Name":"db.internal","Port":5432,"Service":"db"}]}`)
	to.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"web","Meta":{"lictor-owner":"team"},
		"Ports":[{"Name":"a","Protocol":"tcp"}]}`)
	to.must(t, "PUT", "connect/intentions/mode?destination=pay", `{"Mode":"audit"}`)
	converges("service-intentions/pay (Mode): audit mode lets calls through")
	to.expect(t, "config/mesh/mesh", `"MeshDestinationsOnly":true`)
	to.expect(t, "config/proxy-defaults/global", "db.internal", "local_connect_timeout_ms")
	to.expect(t, "config/service-defaults/web", "team", "Ports", "AccessLogs", "http")
	to.expect(t, "config/service-intentions/db", "audit", "deny")

	old.must(t, "DELETE", "config/proxy-defaults/global", "")
	old.must(t, "PUT", "config", `{"Kind":"service-defaults","Name":"Web","Protocol":"grpc","AccessLogs":null}`)
	old.must(t, "PUT", "config", `{"Kind":"service-intentions","Name":"db","Mode":"","Sources":[{"Name":"web","Action":"deny"}]}`)
	old.must(t, "DELETE", "config/service-intentions/pay", "")
	converges()
	to.expect(t, "config/proxy-defaults/global", "db.internal", "!local_connect_timeout_ms")
	to.expect(t, "config/service-defaults/web", "team", "Ports", "!AccessLogs", "grpc")
	to.expect(t, "config/service-intentions/db", "!audit", "deny")
	to.expect(t, "config/service-intentions/pay", "audit", "!deny")
}
