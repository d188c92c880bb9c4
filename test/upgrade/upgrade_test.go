// Package upgrade tests the guarantees of docs/operate/upgrades.md: this commit opens the data that each release has stored, and
// replaces the agents of each release in a running cluster. See README.md.
package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/long"
	"github.com/lictor/lictor/test/support/programs"
)

// releases has one released commit for each stored format, oldest first.
var releases = []string{"ea99f54", "1353c8e", "033c1a6", "d7b552c", "da3bcf4"}

// since reports whether a release is first or a later one.
func since(release, first string) bool {
	return slices.Index(releases, release) >= slices.Index(releases, first)
}

// formats has the highest data format of the releases that record the format in use (decision 40).
var formats = map[string]uint64{"d7b552c": 145, "da3bcf4": 154}

var releaseBinaries = map[string]string{} // by commit

func currentBinary() string { return programs.Path("cmd/consul") }

func TestMain(m *testing.M) {
	if long.Enabled() {
		if err := buildReleases(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(programs.Run(m))
}

// buildReleases builds all released programs of the tests. CI does that first, while it can still download their modules.
func buildReleases() (err error) {
	for _, commit := range releases {
		if releaseBinaries[commit], err = programs.Release("consul", commit); err != nil {
			return err
		}
		if since(commit, "d7b552c") {
			if _, err := programs.Release("lictor", commit); err != nil {
				return err
			}
		}
	}
	_, err = programs.Release("consul-ecs", "d7b552c")
	return err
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
