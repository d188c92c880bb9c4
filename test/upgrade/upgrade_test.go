//go:build ci || release

// Package upgrade tests the guarantees of docs/operate/upgrades.md: this commit opens the data that each release has stored, and
// replaces the agents of the last release in a running cluster. See README.md.
package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// releases has the commits of the archives, oldest first.
var releases = []string{"ea99f54", "1353c8e", "033c1a6", "d7b552c", "da3bcf4", "c313940", "d40a413", "8ddbadb", "72fe93b"}

// since reports whether a release is first or a later one.
func since(release, first string) bool {
	return slices.Index(releases, release) >= slices.Index(releases, first)
}

// oldRelease is 0.5.0, whose servers are too old to be members of a cluster.
const oldRelease = "d40a413"

func currentBinary() string { return programs.Path("cmd/consul") }

// releaseBuild keeps parallel tests from building the same program.
var releaseBuild sync.Mutex

func releasedProgram(t *testing.T, name, release string) string {
	t.Helper()
	releaseBuild.Lock()
	defer releaseBuild.Unlock()
	path, err := programs.Release(name, release)
	must(t, err)
	return path
}

func releasedConsul(t *testing.T, release string) string {
	t.Helper()
	return releasedProgram(t, "consul", release)
}

func lastBinary(t *testing.T) string {
	t.Helper()
	return releasedConsul(t, programs.LastRelease)
}

func TestMain(m *testing.M) { os.Exit(programs.Run(m)) }

// CI runs this test first, while it can still download the modules of the releases.
func TestReleases_Build(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for _, name := range []string{"consul", "consul-ecs", "lictor"} {
		releasedProgram(t, name, programs.LastRelease)
	}
	releasedConsul(t, oldRelease)
}

func run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}

// await retries until try returns no error. After a timeout it fails the test with what and the last error.
func await(t *testing.T, what string, try func() error) {
	t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(2 * time.Minute); ; <-tick.C {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
