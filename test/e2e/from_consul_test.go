package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/long"
)

// The test copies the data of one cluster to another with the commands of docs/from-consul.md.
func TestMigration(t *testing.T) {
	long.Test(t)
	t.Parallel()
	from, to := aServer(t, "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"), aServer(t, "9b0f6a0e-66b1-4d5a-8a57-0f5a4a1c7d11")
	if said := copied(t, from, to); said != "" {
		t.Errorf("it says %s", said)
	}
	for _, f := range []*serverFiles{from, to} {
		f.consul(t, "", "namespace", "create", "-name", "team")
	}
	from.consul(t, "", "kv", "put", "-namespace", "team", "theirs", "1")
	from.consul(t, "", "acl", "role", "create", "-namespace", "team", "-name", "theirs", "-service-identity", "web")
	if said := typeThePage(t, from, to, "CONSUL_NAMESPACE=team"); said != "" {
		t.Errorf("it says %s", said)
	}
	if got := to.consul(t, "", "kv", "get", "-namespace", "team", "theirs"); got != "1\n" {
		t.Errorf("got %q", got)
	}
	if got := to.consul(t, "", "acl", "role", "list", "-namespace", "team"); !strings.Contains(got, "theirs:") {
		t.Errorf("got %s", got)
	}
}

// published returns the path of a published Consul binary, and skips the test without one.
func published(t *testing.T) string {
	t.Helper()
	const variable = "LICTOR_TEST_CONSUL"
	program := os.Getenv(variable)
	if program == "" {
		t.Skipf("needs a published Consul in %s: conda-forge has 1.7.3", variable)
	}
	return program
}

func TestMigration_PublishedConsul(t *testing.T) {
	long.Test(t)
	t.Parallel()
	from := aPublishedServer(t, published(t))
	for _, line := range strings.Split(strings.TrimSpace(copied(t, from, aServer(t, "9b0f6a0e-66b1-4d5a-8a57-0f5a4a1c7d11"))), "\n") {
		if !strings.HasPrefix(line, "the old cluster refuses config/") { // newer kinds of config entries
			t.Errorf("it says %s", line)
		}
	}
}

// copied creates data in a cluster, copies it with the commands of the page, checks the copy, and returns the commands'
// output.
func copied(t *testing.T, from, to *serverFiles) string {
	const secret = "3f1a52f6-5c4e-4b6e-9a53-0d8b1f6f2f10"
	from.consul(t, "", "kv", "put", "app/greeting", "two\nlines")
	from.consul(t, "\x00\xff\n", "kv", "put", "-flags", "7", "app/a b/é", "-")
	for _, entry := range []string{
		`Kind = "service-defaults" Name = "api" Protocol = "http"`,
		`Kind = "service-resolver" Name = "api" DefaultSubset = "v1" Subsets { v1 { Filter = "Service.Meta.version == v1" } }`,
		`Kind = "service-splitter" Name = "api" Splits = [{ Weight = 90 }, { Weight = 10 ServiceSubset = "v1" }]`,
	} {
		from.consul(t, entry, "config", "write", "-")
	}
	from.consul(t, "", "intention", "create", "-allow", "web", "api")
	from.consul(t, "", "intention", "create", "-deny", "*", "api")
	from.consul(t, "", "acl", "policy", "create", "-name", "reader", "-description", "reads", "-rules", `key_prefix "app/" { policy = "read" }`)
	from.consul(t, "", "acl", "role", "create", "-name", "readers", "-policy-name", "reader", "-service-identity", "web:dc1")
	from.consul(t, "", "acl", "token", "create", "-role-name", "readers", "-secret", secret)
	from.consul(t, "", "acl", "auth-method", "create", "-type", "kubernetes", "-name", "pods", "-kubernetes-host", "https://127.0.0.1:1",
		"-kubernetes-ca-cert", "@"+to.ca, "-kubernetes-service-account-jwt", "eyJhbGciOiJSUzI1NiJ9.e30.c2ln")
	from.consul(t, "", "acl", "binding-rule", "create", "-method", "pods", "-bind-type", "service", "-bind-name", "${serviceaccount.name}")

	said := typeThePage(t, from, to)
	holder := *to
	holder.management = secret // has the permissions of its role
	for _, c := range []struct {
		as      *serverFiles
		command string
		want    string
	}{
		{&holder, "kv get app/greeting", "two\nlines\n"},
		{to, "kv get -base64 app/a~b/é", "AP8K\n"},
		{to, "kv get -detailed app/a~b/é", "Flags            7\n"},
		{to, "config read -kind service-defaults -name api", `"Protocol": "http"`},
		{to, "config read -kind service-splitter -name api", `"Weight": 90`},
		{to, "config read -kind service-resolver -name api", `"DefaultSubset": "v1"`},
		{to, "intention check web api", "Allowed\n"},
		{to, "intention check other api", "Denied\n"},
		{to, "acl policy read -name reader", "Description:  reads\n"},
		{to, "acl role read -name readers", "web (Datacenters: dc1)"},
		{to, "acl auth-method read -name pods", "https://127.0.0.1:1"},
		{to, "acl binding-rule list", "${serviceaccount.name}"},
	} {
		args := strings.Fields(c.command)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "~", " ")
		}
		if got, err := c.as.try("", args...); !strings.Contains(got, c.want) {
			t.Errorf("consul %s: %v: got %s", c.command, err, got)
		}
	}
	return said
}

// typeThePage copies a cluster with the commands of the page, and returns their output without imported keys.
func typeThePage(t *testing.T, from, to *serverFiles, env ...string) string {
	t.Helper()
	for _, program := range []string{"bash", "curl", "jq"} {
		long.Program(t, program)
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script(t, "from-consul.md"))
	cmd.Dir = t.TempDir()
	cmd.Env = append(env,
		"PATH="+binaries+":"+os.Getenv("PATH"), "HOME="+cmd.Dir,
		"OLD="+from.http, "OLD_TOKEN="+from.management, "NEW="+to.http, "NEW_TOKEN="+to.management)
	var said strings.Builder
	cmd.Stderr = &said
	if out, err := cmd.Output(); err != nil {
		t.Fatalf("%v\n%s%s", err, out, said.String())
	}
	return said.String()
}

// aServer starts a server with a management token until the end of the test.
func aServer(t *testing.T, management string) *serverFiles {
	t.Helper()
	files, err := newServerFiles(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	files.management = management
	token := filepath.Join(files.dir, "token.hcl")
	if err := os.WriteFile(token, fmt.Appendf(nil, "acl { tokens { initial_management = %q } }", management), 0o600); err != nil {
		t.Fatal(err)
	}
	server, err := startServer(files, nil, token)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	return files
}

// aPublishedServer starts a server of the published Consul without connections to other machines.
func aPublishedServer(t *testing.T, program string) *serverFiles {
	t.Helper()
	ports, err := freeport.Take(3)
	if err != nil {
		t.Fatal(err)
	}
	f := &serverFiles{program: program, http: fmt.Sprintf("127.0.0.1:%d", ports[0]), management: "0e1c7a52-7a4b-4a7e-8d0e-6f0a4b8f1c33"}
	config, err := json.Marshal(map[string]any{
		"bind_addr": "127.0.0.1", "client_addr": "127.0.0.1", "disable_update_check": true, "disable_anonymous_signature": true,
		"ports": map[string]int{"http": ports[0], "server": ports[1], "serf_lan": ports[2], "serf_wan": -1, "dns": -1, "grpc": -1},
		"acl":   map[string]any{"enabled": true, "default_policy": "deny", "tokens": map[string]string{"master": f.management}},
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "config.json")
	if err := os.WriteFile(file, config, 0o600); err != nil {
		t.Fatal(err)
	}
	p := &agentproc.Process{Cmd: exec.Command(program, "agent", "-dev", "-config-file", file)}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	if err := p.Await("member joined, marking health alive", 1); err != nil { // the last step of a new leader
		t.Fatal(err)
	}
	return f
}

// consul runs a command of the server's program with the management token.
func (f *serverFiles) consul(t *testing.T, in string, args ...string) string {
	t.Helper()
	out, err := f.try(in, args...)
	if err != nil {
		t.Fatalf("consul %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

func (f *serverFiles) try(in string, args ...string) (string, error) {
	cmd := exec.Command(cmp.Or(f.program, filepath.Join(binaries, "consul")), args...)
	cmd.Env = []string{"CONSUL_HTTP_ADDR=" + f.http, "CONSUL_HTTP_TOKEN=" + f.management}
	cmd.Stdin = strings.NewReader(in)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
