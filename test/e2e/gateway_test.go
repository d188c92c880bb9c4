package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// One command registers and starts a gateway. Then a service of the mesh calls an external service through the gateway.
func TestEnvoyTerminatingGateway_OneCommand(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	binary := realenvoy.Path(t)
	files, err := newServerFiles(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ports, err := freeport.Take(4)
	if err != nil {
		t.Fatal(err)
	}
	more := filepath.Join(files.dir, "mesh.hcl")
	if err := os.WriteFile(more, fmt.Appendf(nil, "connect { enabled = true }\nports { grpc = %d }", ports[0]), 0o600); err != nil {
		t.Fatal(err)
	}
	server, err := startServer(files, nil, more)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	outside := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "out there") }))
	t.Cleanup(outside.Close)

	files.consul(t, "", "services", "register", "-name", "db", "-address", "127.0.0.1", "-port", fmt.Sprint(outside.Listener.Addr().(*net.TCPAddr).Port))
	files.consul(t, `Kind = "terminating-gateway" Name = "out" Services = [{ Name = "db" }]`, "config", "write", "-")
	files.consul(t, "", "intention", "create", "-allow", "web", "db")
	files.run(t, "connect", "envoy", "-gateway", "terminating", "-register", "-service", "out", "-address", fmt.Sprintf("127.0.0.1:%d", ports[1]),
		"-admin-bind", fmt.Sprintf("127.0.0.1:%d", ports[2]), "-envoy-binary", binary, "--", "--concurrency", "1")
	files.run(t, "connect", "proxy", "-service", "web", "-upstream", fmt.Sprintf("db:%d", ports[3]))
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(time.Minute); ; <-tick.C { // the gateway's health check runs every ten seconds
		text, err := page(fmt.Sprintf("127.0.0.1:%d", ports[3]))
		if text == "out there" {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("web hears %q: %v", text, err)
		}
	}
}

// run runs a command with the management token until the end of the test.
func (f *serverFiles) run(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.Command(filepath.Join(binaries(), "consul"), args...)
	cmd.Env = []string{"CONSUL_HTTP_ADDR=" + f.http, "CONSUL_HTTP_TOKEN=" + f.management}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("%s:\n%s", cmd, text)
		}
	})
}
