//go:build ci || release

package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

const suite = `package programs

import (
	"os"
	"os/exec"
	"testing"
)

func TestMain(m *testing.M) { os.Exit(Run(m)) }

func TestProgram(t *testing.T) {
	if out, err := exec.Command(Path("cmd/app")).CombinedOutput(); err != nil {
		t.Fatalf("%s", out)
	}
}
`

// A copy of this package runs a suite in a module of its own.
func TestPath_ChangedSourceIsTestedAgain(t *testing.T) {
	tier.In(t, "ci:long")
	root := t.TempDir()
	write := func(name, content string) {
		t.Helper()
		file := filepath.Join(root, name)
		os.MkdirAll(filepath.Dir(file), 0o755)
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		os.Chtimes(file, time.Time{}, time.Now().Add(-time.Minute)) // go test caches nothing that depends on a new file
	}
	goTest := func(want string) {
		t.Helper()
		cmd := exec.Command("go", "test", "-vet=off", "./programs")
		cmd.Dir = root
		if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Fatalf("go test printed %q, want %q", out, want)
		}
	}
	for _, name := range []string{"programs.go", "release.go", "source.go"} {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		write("programs/"+name, string(source))
	}
	write("programs/suite_test.go", suite)
	write("go.mod", "module example.test\n\ngo 1.26\n")
	write("cmd/app/main.go", "package main\nimport \"example.test/internal/lib\"\nfunc main() { lib.Run() }\n")
	write("internal/lib/lib.go", "package lib\nfunc Run() {}\n")
	goTest("ok ")
	goTest("(cached)")

	write("internal/lib/lib.go", "package lib\nfunc Run() { panic(\"in the library\") }\n")
	goTest("panic: in the library")
}
