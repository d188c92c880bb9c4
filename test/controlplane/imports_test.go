//go:build ci || release

package controlplane

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	local "github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/controlplane"
)

// BenchmarkImports imports 5,000 objects into three managed servers whose uploads take 150 ms. Each import has to take less than a
// minute. Run it with -tags ci -benchtime 1x. On two shared cores, consul kv import took 17 s and lictor import consul 27 s.
func BenchmarkImports(b *testing.B) {
	s := controlplane.New(b, controlplane.Options{}).NewService("mesh")
	s.Create(3)
	s.AwaitSteady()
	_, followers := s.Leader()
	s.SetFault(func(service, action string) awslocal.Fault {
		if service == "s3" && action == "PutObject" {
			return awslocal.Fault{Delay: 150 * time.Millisecond}
		}
		return awslocal.Fault{}
	})

	dir := b.TempDir()
	cert, err := s.Secret(s.Config.Secrets.CACert)
	mustSucceed(b, err)
	token, err := s.Secret(s.Config.Secrets.ManagementToken)
	mustSucceed(b, err)
	mustSucceed(b, os.WriteFile(filepath.Join(dir, "ca.pem"), []byte(cert), 0o600))
	mustSucceed(b, os.WriteFile(filepath.Join(dir, "old-token"), []byte(local.Management), 0o600))
	run := func(b *testing.B, want, program string, args ...string) {
		cmd := exec.CommandContext(b.Context(), filepath.Join(s.Programs, program), args...)
		cmd.Dir = dir
		cmd.Env = []string{
			"HOME=" + dir, "CONSUL_HTTP_ADDR=https://" + followers[0].IPv4 + ":8501", "CONSUL_HTTP_TOKEN=" + token,
			"CONSUL_CACERT=ca.pem", "CONSUL_TLS_SERVER_NAME=" + s.Config.DNSName,
		}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			b.Fatalf("%s %q: %v, want %q in:\n%s", program, args, err, want, out[max(0, len(out)-4000):])
		}
	}

	b.Run("one key after another", func(b *testing.B) {
		client, err := s.Client(followers[0])
		mustSucceed(b, err)
		for b.Loop() {
			for n := range 100 {
				_, err := client.KV().Put(&api.KVPair{Key: fmt.Sprint("single/", n)}, nil)
				mustSucceed(b, err)
			}
		}
		b.ReportMetric(float64(100*b.N)/b.Elapsed().Seconds(), "keys/s")
	})
	b.Run("consul kv import", func(b *testing.B) {
		var pairs []map[string]any
		for n := range 5000 {
			pairs = append(pairs, map[string]any{"key": fmt.Sprint("imported/", n), "value": make([]byte, n*7919%2000)})
		}
		data, err := json.Marshal(pairs)
		mustSucceed(b, err)
		mustSucceed(b, os.WriteFile(filepath.Join(dir, "keys.json"), data, 0o600))
		for b.Loop() {
			run(b, "Imported: imported/4999", "consul", "kv", "import", "@keys.json")
		}
	})
	b.Run("lictor import consul", func(b *testing.B) {
		from := startOldCluster(b, filepath.Join(s.Programs, "consul"))
		for b.Loop() {
			run(b, "changes made", "lictor", "import", "consul", "-yes", "-from", from, "-from-token-file", "old-token")
		}
	})
}

func mustSucceed(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// startOldCluster starts a server with 5,000 objects of most kinds, and returns its address. Few are keys, which are imported fastest.
func startOldCluster(b *testing.B, consul string) string {
	c, err := local.New(local.Config{Dir: b.TempDir(), Binary: consul, Servers: 1})
	mustSucceed(b, err)
	b.Cleanup(c.Close)
	mustSucceed(b, c.Start())
	client, err := api.NewClient(&api.Config{Address: c.Servers[0].HTTP, Token: local.Management})
	mustSucceed(b, err)
	put := func(path, body string, n int) {
		_, err := client.Raw().Write("/v1/"+path, json.RawMessage(strings.ReplaceAll(body, "#", fmt.Sprint(n))), nil, nil)
		mustSucceed(b, err)
	}

	for n := range 50 { // each comes with a policy
		put("namespace", `{"Name":"team#"}`, n)
	}
	for n := range 490 {
		put(fmt.Sprint("kv/app/", n), `"value"`, n)
		put("acl/policy", `{"Name":"p#","Rules":"key \"app/#\" { policy = \"read\" }"}`, n)
		put("acl/role", `{"Name":"r#","Policies":[{"Name":"p#"}]}`, n)
		put("acl/token", `{"Roles":[{"Name":"r#"}]}`, n)
		put("config", `{"Kind":"service-defaults","Name":"s#","Protocol":"http"}`, n)
		put("config", `{"Kind":"service-intentions","Name":"s#","Sources":[{"Name":"web","Action":"allow"},{"Name":"*","Action":"deny"}]}`, n)
		put("catalog/register", `{"Node":"external","Address":"127.0.0.1",
			"Service":{"Service":"db#"},"Check":{"Name":"up#","ServiceID":"db#"}}`, n)
		query := &api.PreparedQueryDefinition{Name: fmt.Sprint("q", n), Service: api.ServiceQuery{Service: fmt.Sprint("db", n)}}
		_, _, err := client.PreparedQuery().Create(query, nil)
		mustSucceed(b, err)
	}
	return "http://" + c.Servers[0].HTTP
}
