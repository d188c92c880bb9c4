package programs

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// DependOnSource makes go test discard the cached result of the running tests once the product's source changes, or a file below
// more directories of the module. The cache knows the files that the test's own process opens, but not those that a go command
// in a child process reads.
func DependOnSource(more ...string) error {
	if testing.Testing() && !flag.Parsed() {
		return errors.New("go test does not record what TestMain reads: build programs in a test")
	}
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	for _, name := range append([]string{"go.mod", "cmd", "internal"}, more...) {
		// For a directory that was read, the cache compares the name, size and time of each entry.
		err := fs.WalkDir(os.DirFS(root), name, func(_ string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Name() == "testdata" {
				return fs.SkipDir
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

var moduleRoot = sync.OnceValues(func() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
})
