//go:build ci || release

package integration

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/watch"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

func TestWatches_HandlerDuringAReload(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	handler := func(name string) config.Watch { // waits for a file, then creates one
		script := `touch "$1.began"; while [ ! -e "$1.go" ]; do sleep 0.01; done; touch "$1.ended"`
		return config.Watch{Query: watch.Query{Type: "services"}, Handler: watch.Handler{Args: []string{"sh", "-c", script, "sh", file(name)}}}
	}
	cfg := testConfig(t)
	cfg.Watches = []config.Watch{handler("kept"), handler("removed")}
	next := cfg
	next.Watches = []config.Watch{handler("kept"), handler("added")}
	start(t, cfg, func() (config.Config, error) { return next, nil })
	exists := func(name string) {
		testkit.Eventually(t, name, func() bool {
			_, err := os.Stat(file(name))
			return err == nil
		})
	}
	exists("kept.began")
	exists("removed.began")
	must(t, cfg, http.MethodPut, "/v1/agent/reload", "")
	exists("added.began")
	for _, name := range []string{"kept", "removed", "added"} {
		if err := os.WriteFile(file(name+".go"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		exists(name + ".ended")
	}
}
