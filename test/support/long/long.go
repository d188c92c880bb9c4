// Package long marks the tests that go test ./... leaves out: those that take long, and those that need more than Go. Continuous
// integration runs all of them.
package long

import (
	"os"
	"os/exec"
	"testing"
)

// variable is 1 to run long tests too, and "soak" to run them for longer, with more load and more faults.
const variable = "LICTOR_LONG"

// Enabled reports whether long tests run.
func Enabled() bool { return os.Getenv(variable) != "" }

// Soak reports whether tests run for longer than in continuous integration.
func Soak() bool { return os.Getenv(variable) == "soak" }

// Rounds returns how often a test with random input repeats: all rounds if long tests run, else some of them.
func Rounds(some, all int) int {
	if Enabled() {
		return all
	}
	return some
}

// Test marks a long test, which is skipped unless long tests run.
func Test(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skipf("a long test: set %s=1 to run it", variable)
	}
}

// Program marks a long test that needs a program, and returns its path. The test is skipped where the program is not installed.
func Program(t testing.TB, name string) string {
	t.Helper()
	Test(t)
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("needs %s", name)
	}
	return path
}

// DockerHost returns the address of the Docker engine for tests, empty without one. The engine has the images that .ci/docker
// makes.
func DockerHost() string { return os.Getenv("LICTOR_TEST_DOCKER") }

// Docker marks a test that needs a Docker engine, and returns its address.
func Docker(t testing.TB) string {
	t.Helper()
	host := DockerHost()
	if host == "" {
		t.Skip("needs a Docker engine with images of this commit: .ci/docker runs it")
	}
	return host
}
