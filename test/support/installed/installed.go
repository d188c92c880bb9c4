// Package installed finds what a test needs besides Go, and skips the test without it. The tier unit finds no program or tool, so
// that it runs the same tests on every machine.
package installed

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

// Program returns the path of a program on PATH.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil || !tier.CI.Enabled() {
		t.Skipf("needs -tags ci, and %s", name)
	}
	return path
}

// Find returns the file or directory of a tool that a job of .ci/run has installed, or "" without it. Tools are not on PATH, where the
// programs under test would find them too.
func Find(name string) string {
	if !tier.CI.Enabled() {
		return ""
	}
	path, err := filepath.EvalSymlinks(filepath.Join(linkDir(), name))
	if err != nil {
		return ""
	}
	return path
}

// linkDir returns the directory in which .ci/lib.sh keeps a link to each tool.
func linkDir() string {
	tools := "/var/cache/lictor-ci"
	if os.Geteuid() != 0 {
		cache := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
		tools = filepath.Join(cache, "lictor", "tools")
	}
	return cmp.Or(os.Getenv("LICTOR_TEST_TOOLS"), filepath.Join(tools, "links"))
}

// Tool is Find for a test that needs the tool.
func Tool(t testing.TB, name string) string {
	t.Helper()
	path := Find(name)
	if path == "" {
		t.Skipf("needs -tags ci, and %s in %s: the test's job installs it", name, linkDir())
	}
	return path
}

// DockerHost returns the address of the Docker engine for tests, empty without one. The engine has the images that .ci/docker
// makes.
func DockerHost() string { return os.Getenv("LICTOR_TEST_DOCKER") }

// Docker is DockerHost for a test that needs the engine.
func Docker(t testing.TB) string {
	t.Helper()
	host := DockerHost()
	if host == "" {
		t.Skip("needs a Docker engine with images of this commit: .ci/docker runs it")
	}
	return host
}
