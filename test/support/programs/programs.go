// Package programs builds this module's programs for tests, from the working tree or from a released commit.
package programs

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"sync"
)

// Build writes the program of a package, such as "cmd/consul", to a file. The flags are those of go build. It calls DependOnSource.
func Build(file, pkg string, flags ...string) error {
	if err := DependOnSource(pkg); err != nil {
		return err
	}
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	// Unlike go build, go run caches what it has linked, so all suites share one link of each program.
	args := append([]string{"run", "-exec", "cp"}, flags...)
	return run(root, "go", append(args, "./"+pkg, file)...)
}

// shared has the programs that all tests of this process use.
var shared struct {
	dir    string   // set by Run
	builds sync.Map // by package: a func() error that builds once
}

// Run runs the tests of a package that uses Dir or Path, and returns their exit code.
func Run(m interface{ Run() int }) int {
	dir, err := os.MkdirTemp("", "lictor-programs-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	shared.dir = dir
	return m.Run()
}

// Dir returns a directory with the programs of the packages, which it builds at their first use. It panics if one does not
// build, since every further test would report the same.
func Dir(packages ...string) string {
	if shared.dir == "" {
		panic("TestMain has to call programs.Run")
	}
	for _, pkg := range packages {
		build, _ := shared.builds.LoadOrStore(pkg, sync.OnceValue(func() error {
			return Build(filepath.Join(shared.dir, path.Base(pkg)), pkg)
		}))
		if err := build.(func() error)(); err != nil {
			panic(err)
		}
	}
	return shared.dir
}

// Path returns the program of a package in Dir.
func Path(pkg string) string { return filepath.Join(Dir(pkg), path.Base(pkg)) }
