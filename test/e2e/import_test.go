package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	oldManagement = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"
	newManagement = "9b0f6a0e-66b1-4d5a-8a57-0f5a4a1c7d11"
)

// send returns the status and the body of a response.
func (f *serverFiles) send(t testing.TB, token, method, path, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+f.http+"/v1/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Consul-Token", token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// must sends a request with the management token, and returns the ID in the response, if there is one.
func (f *serverFiles) must(t testing.TB, method, path, body string, args ...any) string {
	t.Helper()
	status, text := f.send(t, f.management, method, path, fmt.Sprintf(body, args...))
	if status != http.StatusOK {
		t.Fatalf("%s %s: %d %s", method, path, status, text)
	}
	var created struct{ ID string }
	_ = json.Unmarshal([]byte(text), &created) // most responses have none
	return created.ID
}

func (f *serverFiles) read(t testing.TB, path string) string {
	t.Helper()
	_, text := f.send(t, f.management, "GET", path, "")
	return text
}

// move is a pair of clusters, and the directory in which lictor import runs.
type move struct {
	from, to *serverFiles
	dir      string
}

func newMove(t testing.TB, from, to *serverFiles) *move {
	m := &move{from, to, t.TempDir()}
	if err := os.WriteFile(filepath.Join(m.dir, "token"), []byte(from.management+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *move) command(name string, args ...string) *exec.Cmd {
	if name != "finish" {
		args = append([]string{"-from", "http://" + m.from.http, "-from-token-file", "token"}, args...)
	}
	cmd := exec.Command(filepath.Join(binaries(), "lictor"), append([]string{"import", name}, args...)...)
	if cmd.Dir, cmd.Env = m.dir, []string{}; m.to != nil {
		cmd.Env = []string{"CONSUL_HTTP_ADDR=http://" + m.to.http, "CONSUL_HTTP_TOKEN=" + m.to.management}
	}
	return cmd
}

// run runs lictor import, and checks its exit code and output.
func (m *move) run(t testing.TB, line string, code int, want ...string) string {
	t.Helper()
	args := strings.Fields(line)
	cmd := m.command(args[0], args[1:]...)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code {
		t.Fatalf("lictor import %s: exit code %d, want %d:\n%s", line, got, code, out)
	}
	for _, text := range want {
		if !strings.Contains(string(out), text) {
			t.Errorf("lictor import %s: no %q in:\n%s", line, text, out)
		}
	}
	if strings.Contains(string(out), secretPrefix) || strings.Contains(string(out), m.from.management) {
		t.Errorf("SAFETY: lictor import %s prints a secret:\n%s", line, out)
	}
	return string(out)
}

func startProcess(t *testing.T, cmd *exec.Cmd) *agentproc.Process {
	t.Helper()
	p := &agentproc.Process{Cmd: cmd}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(90 * time.Second); !done(); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatalf("timeout until %s", what)
		}
	}
}

const secretPrefix = "3f1a52f6-5c4e-4b6e-9a53-"

func tokenSecret(n int) string { return fmt.Sprintf("%s%012d", secretPrefix, n) }

var aclLabels = []string{"", "a", "ab", "abc", "b", "web", "web-1"}

// fillACLs creates 10 tokens, from number first, with random rules. scope is a query string.
func fillACLs(t *testing.T, f *serverFiles, random *rand.Rand, scope string, first int) {
	for n := first; n < first+10; n++ {
		var policies [2]string
		for i := range policies {
			rules := ""
			for _, resource := range []string{"key", "key_prefix", "service", "service_prefix"} {
				for _, label := range aclLabels[1:] {
					if random.IntN(3) == 0 {
						rules += fmt.Sprintf("%s %q { policy = %q }\n", resource, label, []string{"read", "write", "deny"}[random.IntN(3)])
					}
				}
			}
			policies[i] = f.must(t, "PUT", "acl/policy"+scope, `{"Name":"p-%d-%d","Rules":%q}`, n, i, rules)
		}
		role := f.must(t, "PUT", "acl/role"+scope, `{"Name":"r-%d","Policies":[{"ID":%q}],"ServiceIdentities":[{"ServiceName":"web"}]}`,
			n, policies[0])
		f.must(t, "PUT", "acl/token"+scope, `{"SecretID":%q,"Policies":[{"ID":%q}],"Roles":[{"ID":%q}],"ExpirationTTL":"%dh"}`,
			tokenSecret(n), policies[1], role, n%2)
	}
}

// compareDecisions compares 1,000 random decisions for each of 10 tokens.
func (m *move) compareDecisions(t *testing.T, random *rand.Rand, scope string, first int) {
	allowed := 0
	for n := range 200 {
		var requests []string
		for range 50 {
			requests = append(requests, fmt.Sprintf(`{"Resource":%q,"Segment":%q,"Access":%q}`,
				[]string{"key", "service", "intention", "node", "operator"}[random.IntN(5)],
				aclLabels[1+random.IntN(len(aclLabels)-1)]+[]string{"", "", "x"}[random.IntN(3)], []string{"read", "write"}[random.IntN(2)]))
		}
		var results [2][]struct{ Allow bool }
		for i, f := range []*serverFiles{m.from, m.to} {
			_, text := f.send(t, tokenSecret(first+n%10), "POST", "internal/acl/authorize"+scope, "["+strings.Join(requests, ",")+"]")
			if err := json.Unmarshal([]byte(text), &results[i]); err != nil || len(results[i]) != len(requests) {
				t.Fatalf("authorize: %s", text)
			}
		}
		for i, request := range requests {
			if results[0][i] != results[1][i] {
				t.Fatalf("SAFETY: token %d, %s: %v in the old cluster, %v in the new one", first+n%10, request, results[0][i], results[1][i])
			}
			if results[0][i].Allow {
				allowed++
			}
		}
	}
	if allowed < 1000 || allowed > 9000 {
		t.Errorf("%d of 10,000 decisions allow: the comparison shows little", allowed)
	}
}

// fillKinds creates an object of each kind that Consul 1.7.3 has, except ACLs for decisions.
func fillKinds(t *testing.T, f *serverFiles, ca, scope string) {
	pem, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	f.must(t, "PUT", "acl/auth-method"+scope, `{"Name":"pods","Type":"kubernetes","Config":{"Host":"https://127.0.0.1:1","CACert":%q,
		"ServiceAccountJWT":"eyJhbGciOiJSUzI1NiJ9.e30.c2ln"}}`, pem)
	f.must(t, "PUT", "acl/binding-rule"+scope, `{"AuthMethod":"pods","BindType":"service","BindName":"${serviceaccount.name}"}`)
	f.must(t, "PUT", "kv/a%20b/%C3%A9"+scope+"&flags=18446744073709551615", "\x00\xff\n")
	f.must(t, "PUT", "kv/folder/"+scope, "")
	f.must(t, "PUT", "kv/large/value"+scope, "%s", strings.Repeat("x", 500<<10))
	for _, entry := range []string{
		`"service-defaults","Name":"api","Protocol":"http"`, `"service-defaults","Name":"z","Protocol":"http"`,
		`"service-resolver","Name":"z","Subsets":{"all":{},"v1":{"Filter":"Service.Meta.version == v1"}},"ConnectTimeout":"3s"`,
		`"service-defaults","Name":"a","Protocol":"http"`,
		`"service-resolver","Name":"a","Redirect":{"Service":"z","ServiceSubset":"all"}`,
		`"service-splitter","Name":"z","Splits":[{"Weight":90.5},{"Weight":9.5,"ServiceSubset":"v1"}]`,
		`"service-router","Name":"api","Routes":[{"Match":{"HTTP":{"PathPrefix":"/z"}},"Destination":{"Service":"z"}}]`,
	} {
		f.must(t, "PUT", "config"+scope, `{"Kind":%s}`, entry)
	}
	f.must(t, "POST", "connect/intentions"+scope,
		`{"SourceName":"web","DestinationName":"api","Action":"allow","SourceType":"consul","Meta":{"a":"b"}}`)
	f.must(t, "POST", "connect/intentions"+scope, `{"SourceName":"*","DestinationName":"api","Action":"deny","SourceType":"consul"}`)
	f.must(t, "PUT", "catalog/register"+scope, `{"Node":"rds","Address":"127.0.0.1","NodeMeta":{"external-node":"true"},
		"Service":{"Service":"db","Port":5432,"Tags":["a"]},"Checks":[{"Name":"up","ServiceID":"db","Status":"passing"},{"Name":"host"}]}`)
}

const terraformObjects = `
resource "consul_acl_policy" "p" {
  name  = "tf"
  rules = "key_prefix \"\" { policy = \"read\" }"
}
resource "consul_acl_role" "r" {
  name     = "tf"
  policies = [consul_acl_policy.p.id]
}
resource "consul_acl_token" "t" { roles = [consul_acl_role.r.name] }
resource "consul_acl_binding_rule" "b" {
  auth_method = "pods"
  bind_type   = "role"
  bind_name   = "tf"
}
resource "consul_prepared_query" "q" {
  name    = "tf"
  service = "db"
}
resource "consul_intention" "i" {
  source_name      = "tf"
  destination_name = "db"
  action           = "allow"
}
resource "consul_keys" "k" {
  key {
    path  = "tf"
    value = "1"
  }
}
terraform {
  required_providers { consul = { source = "hashicorp/consul" } }
}
`

func (m *move) terraform(t *testing.T, f *serverFiles, args ...string) {
	t.Helper()
	cmd := exec.Command(filepath.Join(installed.Find("terraform"), "bin", "terraform"),
		append([]string{args[0], "-no-color"}, args[1:]...)...)
	cmd.Dir = m.dir
	cmd.Env = []string{"CHECKPOINT_DISABLE=1", "HOME=" + m.dir, "CONSUL_HTTP_ADDR=" + f.http, "CONSUL_HTTP_TOKEN=" + f.management}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("terraform %s: %v\n%s", args[0], err, out)
	}
}

// importAll adds the common objects to the old cluster, imports it, and compares the clusters.
func (m *move) importAll(t *testing.T, report ...string) {
	terraform := installed.Tool(t, "terraform")
	random, from := rand.New(rand.NewPCG(1, 2)), m.from //nolint:gosec // test data
	fillKinds(t, from, m.to.ca, "?")
	fillACLs(t, from, random, "", 0)
	from.must(t, "PUT", "config", `{"Kind":"proxy-defaults","Name":"global","Config":{"local_connect_timeout_ms":1000}}`)
	from.must(t, "PUT", "acl/token/00000000-0000-0000-0000-000000000002", `{"Policies":[{"Name":"p-0-0"}]}`)
	query := from.must(t, "POST", "query", `{"Name":"db","Token":%q,"Service":{"Service":"db"}}`, tokenSecret(0))
	session := from.must(t, "PUT", "session/create", `{}`)
	from.must(t, "PUT", "kv/leader?acquire="+session, "me")
	from.must(t, "POST", "query", `{"Session":%q,"Service":{"Service":"db"}}`, session)
	if err := os.WriteFile(filepath.Join(m.dir, "main.tf"), []byte(terraformObjects), 0o600); err != nil {
		t.Fatal(err)
	}
	m.terraform(t, from, "init", "-plugin-dir="+terraform+"/plugins")
	// The provider cannot create a query in Consul 1.7.3.
	m.terraform(t, from, "import", "consul_prepared_query.q", from.must(t, "POST", "query", `{"Name":"tf","Service":{"Service":"db"}}`))
	m.terraform(t, from, "apply", "-auto-approve")

	m.run(t, "consul -plan", 2, "+ prepared query "+query+" (db)")
	m.run(t, "consul", 1, "nothing was changed")
	m.run(t, "consul -yes", 0, append(report, "key leader (held lock)", "bound to a session", "1 session: ")...)
	if out := m.run(t, "consul -plan", 0, "Nothing to change."); strings.Contains(out, "changed in the new cluster") {
		t.Errorf("a copy differs:\n%s", out)
	}
	m.compareDecisions(t, random, "", 0)
	m.terraform(t, m.to, "plan", "-detailed-exitcode")
	for path, want := range map[string]string{
		"kv/a%20b/%C3%A9": "18446744073709551615", "kv/a%20b/%C3%A9?raw": "\x00\xff\n", "kv/large/value?raw": strings.Repeat("x", 500<<10),
		"query/" + query: tokenSecret(0), "health/service/db": "5432", "config/service-resolver/z": `"all"`,
		"acl/token/00000000-0000-0000-0000-000000000002": "p-0-0", "acl/auth-method/pods": "e30.c2ln",
	} {
		if got := m.to.read(t, path); !strings.Contains(got, want) {
			t.Errorf("GET %s = %.300s, want %.40q", path, got, want)
		}
	}
}

func TestImport_PublishedConsul(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aPublishedServer(t, published(t)), aServer(t, newManagement))
	m.from.must(t, "PUT", "acl/create", `{"Name":"legacy","Type":"client","Rules":"key \"\" { policy = \"read\" }"}`)
	wide := m.from.must(t, "PUT", "acl/policy", `{"Name":"wide","Rules":"acl = \"WRITE\""}`)
	m.run(t, "consul -yes", 1, "nothing was written", `(wide): the access level "WRITE" is not in lower case`)
	m.from.must(t, "DELETE", "acl/policy/"+wide, "")
	m.importAll(t, "it is a legacy token")
}

func TestImport_Partitions(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	random, from := rand.New(rand.NewPCG(3, 4)), m.from //nolint:gosec // test data
	from.must(t, "PUT", "partition", `{"Name":"east","Description":"a team"}`)
	from.must(t, "PUT", "namespace", `{"Name":"shop"}`)
	from.must(t, "PUT", "acl/policy?partition=east", `{"Name":"everybody","Rules":"node_prefix \"\" { policy = \"read\" }"}`)
	from.must(t, "PUT", "namespace?partition=east", `{"Name":"shop","Meta":{"a":"b"},"ACLs":{"PolicyDefaults":[{"Name":"everybody"}]}}`)
	scopes := []string{"?ns=shop", "?partition=east", "?partition=east&ns=shop"}
	for i, scope := range scopes {
		fillKinds(t, from, m.to.ca, scope)
		fillACLs(t, from, random, scope, 10+10*i)
	}
	from.must(t, "PUT", "acl/token?ns=shop", `{"Policies":[{"Name":"namespace-management"}]}`)
	management := from.must(t, "GET", "acl/policy/name/namespace-management?ns=shop", "")
	from.must(t, "PUT", "acl/policy/"+management+"?ns=shop", `{"Name":"namespace-management","Rules":%q}`, `key "few" { policy = "read" }`)
	from.must(t, "PUT", "acl/token",
		`{"NodeIdentities":[{"NodeName":"n","Datacenter":"dc1"}],"TemplatedPolicies":[{"TemplateName":"builtin/dns"}]}`)
	cert, _ := os.ReadFile(filepath.Join(from.dir, "cert.pem"))
	key, _ := os.ReadFile(filepath.Join(from.dir, "key.pem"))
	entries := []string{
		`"mesh","TransparentProxy":{"MeshDestinationsOnly":true}`,
		`"sameness-group","Name":"both","Members":[{"Partition":"default"},{"Partition":"east"}]`,
		`"jwt-provider","Name":"idp","JSONWebKeySet":{"Remote":{"URI":"https://127.0.0.1:1/keys"}}`,
		`"service-defaults","Name":"pay","Protocol":"http"`,
		`"service-intentions","Name":"pay","Sources":[{"Name":"web","Permissions":[{"Action":"deny","HTTP":{"PathPrefix":"/admin"}}]}]`,
		`"service-intentions","Name":"*","Namespace":"*","Sources":[{"Name":"nobody","Action":"deny"}]`,
		`"exported-services","Name":"default","Services":[{"Name":"pay","Consumers":[{"Partition":"east"}]}]`,
		fmt.Sprintf(`"inline-certificate","Name":"inline","Certificate":%q,"PrivateKey":%q`, cert, key),
		`"file-system-certificate","Name":"file","Certificate":"/c.pem","PrivateKey":"/k.pem"`,
		`"terminating-gateway","Name":"out","Services":[{"Name":"db"}]`,
		`"ingress-gateway","Name":"in","Listeners":[{"Port":8080,"Protocol":"http","Services":[{"Name":"pay"}]}]`,
		`"api-gateway","Name":"edge","Listeners":[{"Name":"h","Port":80,"Protocol":"http"},{"Name":"t","Port":81,"Protocol":"tcp"}]`,
		`"http-route","Name":"h","Parents":[{"Name":"edge"}],"Rules":[{"Services":[{"Name":"pay"}]}]`,
		`"tcp-route","Name":"t","Parents":[{"Name":"edge"}],"Services":[{"Name":"db"}]`,
	}
	from.must(t, "POST", "connect/intentions", `{"SourceName":"web","DestinationName":"vault","Action":"allow"}`)
	entries = append(entries, `"service-defaults","Name":"vault","Protocol":"http"`, // the source keeps its ID
		`"service-intentions","Name":"vault","JWT":{"Providers":[{"Name":"idp"}]},"Sources":[{"Name":"web","Action":"allow"}]`)
	for _, entry := range entries {
		from.must(t, "PUT", "config", `{"Kind":%s}`, entry)
	}
	m.importAll(t)
	if got := m.to.read(t, "acl/policy/name/namespace-management?ns=shop"); !strings.Contains(got, "few") {
		t.Errorf("SAFETY: namespace-management is not restricted: %s", got)
	}
	if got := m.to.read(t, "config/service-intentions/vault"); !strings.Contains(got, "idp") {
		t.Errorf("SAFETY: the intentions of vault require no JWT: %s", got)
	}
	for i, scope := range scopes {
		m.compareDecisions(t, random, scope, 10+10*i)
		m.to.must(t, "GET", "config/service-router/api"+scope, "")
		m.to.must(t, "GET", "kv/large/value"+scope, "")
	}
	for _, entry := range entries {
		var e struct{ Kind, Name, Namespace string }
		if err := json.Unmarshal([]byte(`{"Name":"mesh","Kind":`+entry+`}`), &e); err != nil {
			t.Fatal(err)
		}
		m.to.must(t, "GET", "config/"+e.Kind+"/"+e.Name+"?ns="+e.Namespace, "")
	}
}

func TestImport_StopsBeforeWriting(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	from, to := aServer(t, oldManagement), aServer(t, newManagement)
	from.must(t, "PUT", "kv/a", "1")
	from.must(t, "PUT", "acl/policy", `{"Name":"reader","Rules":"acl = \"write\"\nagent_prefix \"\" { policy = \"read\" }"}`)
	from.must(t, "PUT", "acl/token", `{"SecretID":%q,"Policies":[{"Name":"reader"}]}`, tokenSecret(1))
	weak := *from
	weak.management = tokenSecret(1)
	newMove(t, &weak, to).run(t, "consul -yes", 1, "management")
	newMove(t, from, aServer(t, newManagement, `default_intention_policy = "allow"`)).
		run(t, "consul -yes", 1, "default_intention_policy is deny")
	newMove(t, from, to).run(t, "consul -yes -mesh", 1, "cluster_id")
	to.must(t, "PUT", "acl/policy", `{"Name":"Reader"}`)
	newMove(t, from, to).run(t, "consul -yes", 1, "rename or delete one")
	if got := to.read(t, "kv/a?raw"); got != "" {
		t.Errorf("key a = %q, want none", got)
	}
}

func TestImport_TLS(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	m.from.must(t, "PUT", "config", `{"Kind":"api-gateway","Name":"g","TLS":{"Enabled":true},"Listeners":
		[{"Name":"l","Port":80,"Protocol":"http"}]}`)
	line := fmt.Sprintf("consul -yes -http-addr https://%s -ca-file %s -from https://%s -from-ca-file ", m.to.https, m.to.ca, m.from.https)
	m.run(t, line+m.to.ca, 1, "the old cluster", "certificate")
	m.run(t, line+m.from.ca, 0, "+ config entry api-gateway/g", "config entry api-gateway/g: TLS.Enabled")
}

func TestImport_KeptIDs(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	f, id := aServer(t, newManagement), "7d0c1a52-7a4b-4a7e-8d0e-6f0a4b8f1c33"
	f.must(t, "PUT", "namespace", `{"Name":"shop"}`)
	f.must(t, "PUT", "acl/policy", `{"Name":"team","Rules":%q}`, `namespace "shop" { acl = "write" }
		query_prefix "" { policy = "write" }
		service_prefix "" { policy = "write", intentions = "write" }`)
	f.must(t, "PUT", "acl/token", `{"SecretID":%q,"Policies":[{"Name":"team"}]}`, tokenSecret(1))
	used := f.must(t, "PUT", "acl/policy", `{"Name":"used"}`)
	deleted := f.must(t, "PUT", "acl/policy?ns=shop", `{"Name":"deleted"}`)
	deletedRole := f.must(t, "PUT", "acl/role", `{"Name":"deleted"}`)
	f.must(t, "PUT", "acl/token?ns=shop", `{"Policies":[{"ID":%q}]}`, deleted)
	f.must(t, "PUT", "acl/token", `{"Roles":[{"ID":%q}]}`, deletedRole)
	f.must(t, "DELETE", "acl/policy/"+deleted+"?ns=shop", "")
	f.must(t, "DELETE", "acl/role/"+deletedRole, "")
	for _, r := range []struct{ method, path, body string }{
		{"PUT", "acl/policy?ns=shop", `"Name":"n"`}, {"PUT", "acl/role?ns=shop", `"Name":"n"`},
		{"PUT", "acl/binding-rule?ns=shop", `"AuthMethod":"m"`}, {"POST", "query?", `"Name":"n","Service":{"Service":"s"}`},
		{"POST", "connect/intentions?", `"SourceName":"a","DestinationName":"b","Action":"allow"`},
	} {
		if status, text := f.send(t, tokenSecret(1), r.method, r.path+"&keep-id", `{"ID":"`+id+`",`+r.body+`}`); status != http.StatusForbidden {
			t.Errorf("SAFETY: %s with a team's token: %d %s", r.path, status, text)
		}
		for _, taken := range []string{used, strings.ToUpper(used), deleted, deletedRole, "00000000-0000-0000-0000-000000000003", "x"} {
			status, text := f.send(t, f.management, r.method, r.path+"&keep-id", `{"ID":"`+taken+`",`+r.body+`}`)
			if status != http.StatusBadRequest || !strings.Contains(text, "in use") && !strings.Contains(text, "UUID") {
				t.Errorf("SAFETY: %s with ID %s: %d %s", r.path, taken, status, text)
			}
		}
	}
}

func TestImport_Watch(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	m := newMove(t, aServer(t, oldManagement), aServer(t, newManagement))
	fillKinds(t, m.from, m.to.ca, "?")
	for _, key := range []string{"deleted", "changed", "edited", "edited-and-deleted", "in-both"} {
		m.from.must(t, "PUT", "kv/"+key, "1")
	}
	policy := m.from.must(t, "PUT", "acl/policy", `{"Name":"p"}`)
	m.from.must(t, "PUT", "acl/token", `{"AccessorID":%q,"SecretID":%q}`, policy[:24]+"000000000000", tokenSecret(1))
	m.to.must(t, "PUT", "kv/in-both", "1")
	m.from.must(t, "PUT", "kv/locked", "1")
	waitUntil(t, "the new server has its node", func() bool { return strings.Contains(m.to.read(t, "health/state/passing"), "serfHealth") })
	m.to.must(t, "PUT", "kv/locked?acquire="+m.to.must(t, "PUT", "session/create", `{}`), "new")
	m.run(t, "consul -yes", 0)
	m.from.must(t, "DELETE", "kv/deleted", "") // while nothing watches
	for _, key := range []string{"own", "edited", "edited-and-deleted"} {
		m.to.must(t, "PUT", "kv/"+key, "new")
	}
	m.to.must(t, "PUT", "catalog/register", `{"Node":"rds","SkipNodeUpdate":true,"Service":{"Service":"own"}}`)
	if err := startProcess(t, m.command("consul", "-yes", "-watch")).Await("Syncing from the old cluster: lag", 1); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"kv/edited-and-deleted", "kv/in-both", "acl/policy/" + policy, "acl/token/" + policy[:24] + "000000000000",
		"acl/auth-method/pods", "config/service-router/api", "connect/intentions/exact?source=web&destination=api"} {
		m.from.must(t, "DELETE", path, "")
	}
	m.from.must(t, "PUT", "catalog/deregister", `{"Node":"rds"}`)
	successor := m.from.must(t, "PUT", "acl/policy", `{"Name":"p"}`)
	m.from.must(t, "PUT", "kv/changed", "2")
	waitUntil(t, "the changes arrive", func() bool {
		return m.to.read(t, "kv/changed?raw") == "2" && strings.Contains(m.to.read(t, "acl/policy/name/p"), successor) &&
			!strings.Contains(m.to.read(t, "catalog/node/rds")+m.to.read(t, "acl/auth-methods"), "5432")
	})
	for key, want := range map[string]string{
		"deleted": "", "own": "new", "edited": "new", "edited-and-deleted": "new", "in-both": "1", "locked": "new",
	} {
		if got := m.to.read(t, "kv/"+key+"?raw"); got != want {
			t.Errorf("SAFETY: key %s = %q, want %q", key, got, want)
		}
	}
	if status, _ := m.to.send(t, tokenSecret(1), "GET", "acl/token/self", ""); status != http.StatusForbidden {
		t.Errorf("SAFETY: a deleted token gets status %d", status)
	}
	for path, text := range map[string]string{"acl/auth-methods": "pods", "config/service-router": "api", "connect/intentions": `"web"`} {
		if got := m.to.read(t, path); strings.Contains(got, text) {
			t.Errorf("GET %s = %s, want no %s", path, got, text)
		}
	}
	if got := m.to.read(t, "catalog/node/rds"); !strings.Contains(got, `"own"`) {
		t.Errorf("SAFETY: the new cluster's own service is gone: %s", got)
	}
}
