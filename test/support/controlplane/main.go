package controlplane

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"

	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// IsolatedVariable is set in a test process that has its own network namespace.
const IsolatedVariable = "LICTOR_TEST_ISOLATED"

// Main is the TestMain of a package that uses New. For long tests it moves the process into a network namespace of its own, since
// each VPC adds an interface and routes.
func Main(m *testing.M) {
	if err := isolate(); err != nil {
		fmt.Fprintln(os.Stderr, "cannot isolate the tests:", err)
		os.Exit(1)
	}
	// This process is AWS for all tasks. It starts many processes and threads, and each start holds one of Go's processors, and
	// delays a garbage collection, until the kernel has run it: on a busy machine two processors would stall all requests.
	runtime.GOMAXPROCS(32)
	debug.SetGCPercent(1000)
	os.Exit(programs.Run(m))
}

func isolate() error {
	if !tier.CI.Enabled() || os.Geteuid() != 0 || os.Getenv(IsolatedVariable) != "" {
		return nil
	}
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	args := append([]string{"unshare", "--net", "sh", "-ec", `ip link set lo up; exec "$@"`, "-"}, os.Args...)
	return syscall.Exec(unshare, args, append(os.Environ(), IsolatedVariable+"=1")) //nolint:gosec // the test's own arguments
}

// LinkPrograms fills a directory like the image, in which lictor is also consul and consul-ecs. "" is that of TestedCommit.
func LinkPrograms(dir, lictor string) (err error) {
	if lictor == "" {
		lictor, err = programs.Of("lictor", TestedCommit())
	}
	if err != nil {
		return err
	}
	return errors.Join(
		os.Link(lictor, filepath.Join(dir, "lictor")),
		os.Symlink("lictor", filepath.Join(dir, "consul")),
		os.Symlink("lictor", filepath.Join(dir, "consul-ecs")),
	)
}

// TestedCommit returns "" for the working tree. LICTOR_TEST_COMMIT selects a commit instead, to show that a test finds its faults.
func TestedCommit() string { return os.Getenv("LICTOR_TEST_COMMIT") }
