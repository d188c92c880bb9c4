//go:build ci || release

package integration

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// With auto_reload_config a new certificate and changed settings apply by themselves, a new CA after a reload.
func TestAutoReload(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	dir := t.TempDir()
	old, next := newAuthority(t), newAuthority(t)
	cfg := testConfig(t)
	cfg.TLS.InternalRPC, cfg.AutoReloadConfig = writeRPC(t, dir, old, old), true
	file := filepath.Join(dir, "agent.hcl")
	read := func() (config.Config, error) {
		text, err := os.ReadFile(file)
		changed := cfg
		changed.NodeMeta = map[string]string{"rack": string(text)}
		return changed, err
	}
	ready := make(chan struct{})
	launch(t, cfg, agent.Options{Reload: read, Files: func() []string { return []string{file} }, Ready: func() { close(ready) }})
	<-ready
	awaitLeader(t, cfg)

	if err := os.WriteFile(file, []byte("7"), 0o600); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the changed setting", func() bool {
		_, self := call(t, cfg, http.MethodGet, "/v1/agent/self", "")
		return strings.Contains(self, `"rack":"7"`)
	})

	accepts := func(c *serverport.Client) bool {
		resp, err := askPort(t, c, cfg, "/internal/read-index")
		if err == nil {
			resp.Body.Close()
		}
		return err == nil
	}
	known, stranger := peerOf(t, old, next), peerOf(t, next, next)
	writeRPC(t, dir, next, old, next)
	testkit.Eventually(t, "the new certificate", func() bool { return accepts(known) })
	if accepts(stranger) {
		t.Error("a new CA is trusted without a reload")
	}
	must(t, cfg, http.MethodPut, "/v1/agent/reload", "")
	if !accepts(stranger) {
		t.Error("the new CA is not trusted after a reload")
	}
}
