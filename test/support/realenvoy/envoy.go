// Package realenvoy runs Envoy itself for tests of what it is told.
package realenvoy

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/installed"
)

// hasDeprecated reports whether Envoy's log names a deprecated field. Bootstrap.tracing is one that stays: envoy_tracing_json is its
// value.
func hasDeprecated(log string) bool {
	for line := range strings.Lines(log) {
		if strings.Contains(line, "Deprecated field") && !strings.Contains(line, "'envoy.config.bootstrap.v3.Bootstrap.tracing'") {
			return true
		}
	}
	return false
}

// stopTime is how long a proxy may take to end.
const stopTime = 10 * time.Second

// Path returns where Envoy is. Without one the test is skipped.
func Path(t testing.TB) string {
	t.Helper()
	return installed.Tool(t, "envoy")
}

// Version returns the release of Envoy that there is.
func Version(t testing.TB) string {
	t.Helper()
	out, err := exec.Command(Path(t), "--version").Output()
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(string(out))
}

// Proxy is an Envoy that runs.
type Proxy struct {
	mu  sync.Mutex // guards log
	log bytes.Buffer
}

// Write takes what Envoy logs.
func (p *Proxy) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.Write(text)
}

// Log returns what Envoy has logged: warnings and errors.
func (p *Proxy) Log() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.log.String()
}

// Start runs Envoy with a bootstrap until the test ends, and shows its log if that has failed. It fails where Envoy is
// told something in a deprecated way.
func Start(t testing.TB, bootstrap []byte, args ...string) *Proxy {
	t.Helper()
	cmd := exec.Command(Path(t), append([]string{
		"--config-path", write(t, bootstrap), "--disable-hot-restart", "--concurrency", "1", "--log-level", "warning",
	}, args...)...)
	p := &Proxy{}
	cmd.Stdout, cmd.Stderr = p, p
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-ended:
		case <-time.After(stopTime):
			_ = cmd.Process.Kill()
			<-ended
		}
		if hasDeprecated(p.Log()) {
			t.Error("a field of Envoy's configuration is deprecated")
		}
		if t.Failed() {
			t.Logf("Envoy's log:\n%s", p.Log())
		}
	})
	return p
}

// Validate returns what Envoy complains about in a bootstrap, "" if it takes it and will go on to.
func Validate(t testing.TB, bootstrap []byte, args ...string) string {
	t.Helper()
	out, err := exec.Command(Path(t), append([]string{
		"--mode", "validate", "--log-level", "warning", "--config-path", write(t, bootstrap),
	}, args...)...).CombinedOutput()
	if err == nil && !hasDeprecated(string(out)) {
		return ""
	}
	return fmt.Sprintf("%v\n%s", err, out)
}

func write(t testing.TB, bootstrap []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "envoy.json")
	if err := os.WriteFile(path, bootstrap, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
