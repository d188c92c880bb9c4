//go:build ci || release

package faults

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// Every server's first join succeeds without reaching all three: the last server starts late and finds only itself.
func TestRetryJoin_OnlyItself(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3})
	must(t, err)
	t.Cleanup(c.Close)
	last := c.Servers[2]
	path := filepath.Join(last.Dir, "agent.hcl")
	config, err := os.ReadFile(path)
	must(t, err)
	host, _, _ := strings.Cut(last.Advertised(), ":")
	must(t, os.WriteFile(path, regexp.MustCompile(`retry_join .*`).ReplaceAll(config, []byte(`retry_join = ["`+host+`"]`)), 0o600))
	for _, group := range [][]*cluster.Agent{c.Servers[:2], c.Servers[2:]} {
		for _, s := range group {
			must(t, s.Launch())
		}
		for _, s := range group {
			must(t, s.Await("Join cluster completed", 1))
		}
	}
	leaderOf(t, c)
}
