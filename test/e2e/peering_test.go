package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// The commands in peering.md run in two clusters, whose names they have in comments.
func TestPeering_ManualCommands(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	environment := map[string][]string{}
	for _, name := range []string{"east", "west"} {
		c := prepareClusterIn(t, loopback(64+(os.Getpid()*8+int(networks.Add(1)))%128), 1, 0)
		c.servers[0].configure(stableServers)
		c.start(c.servers...)
		c.awaitLeader()
		environment[name] = []string{
			"PATH=" + binaries() + string(filepath.ListSeparator) + os.Getenv("PATH"),
			"CONSUL_HTTP_ADDR=" + c.servers[0].http, "CONSUL_HTTP_TOKEN=" + c.management,
		}
	}
	dir, printed := t.TempDir(), ""
	for _, part := range strings.Split(commandsThatNeed(t, "mesh/peering.md", "two clusters"), "# in ")[1:] {
		name, commands, _ := strings.Cut(part, "\n")
		cmd := exec.Command("bash", "-euo", "pipefail", "-c", commands)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), environment[name]...)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("in %s: %v: %s", name, err, out)
		}
		printed += string(out)
	}
	for _, text := range []string{"Successfully established peering connection with east", "\neast "} {
		if !strings.Contains(printed, text) {
			t.Errorf("%q is not printed:\n%s", text, printed)
		}
	}
}
