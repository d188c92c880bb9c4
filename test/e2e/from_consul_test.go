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
	"github.com/lictor/lictor/test/support/installed"
)

// published returns the path of a published Consul binary, and skips the test without one.
func published(t *testing.T) string {
	t.Helper()
	return installed.Tool(t, "consul")
}

// aServer starts a server with a management token until the end of the test.
func aServer(t testing.TB, management string, settings ...string) *serverFiles {
	t.Helper()
	files, err := newServerFiles(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	files.management = management
	token := filepath.Join(files.dir, "token.hcl")
	if err := os.WriteFile(token, fmt.Appendf(nil, "acl { tokens { initial_management = %q } }\n%s", management,
		strings.Join(settings, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	server, err := startServer(files, nil, token)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	files.kill = server.Kill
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
	f.kill = p.Kill
	if err := p.Await("member joined, marking health alive", 1); err != nil { // the last step of a new leader
		t.Fatal(err)
	}
	return f
}

// consul runs a command of the server's program with the management token.
func (f *serverFiles) consul(t testing.TB, in string, args ...string) string {
	t.Helper()
	out, err := f.try(in, args...)
	if err != nil {
		t.Fatalf("consul %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return out
}

func (f *serverFiles) try(in string, args ...string) (string, error) {
	cmd := exec.Command(cmp.Or(f.program, filepath.Join(binaries(), "consul")), args...)
	cmd.Env = []string{"CONSUL_HTTP_ADDR=" + f.http, "CONSUL_HTTP_TOKEN=" + f.management}
	cmd.Stdin = strings.NewReader(in)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
