package importecs

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestImport_OwnOwners(t *testing.T) {
	owners := map[string]bool{}
	for range 2 {
		d := newOutput(t) // with the same base name
		d.run(shop, "-only web")
		first := d.files()
		clitest.Contains(t, "stdout", d.run(shop, "-add"), "  lictor apply mesh\n")
		for _, name := range []string{"mesh/lictor-owner", "names/lictor-owner"} {
			owner := d.files()[name]
			if owner == "" || owner != first[name] || owners[owner] {
				t.Errorf("%s has %q, and %q after -add, want one owner that is not among %v", name, first[name], owner, owners)
			}
			owners[owner] = true
		}
		undo := "lictor apply -prune -owner " + strings.TrimSpace(first["mesh/lictor-owner"]) + " before"
		clitest.Contains(t, "report", d.files()[reportFile], undo)
	}
}

// The entries of such a directory have the owners of 0.7.0's commands.
func TestAdd_DirectoryWithoutOwner(t *testing.T) {
	d := newOutput(t)
	d.run(shop, "-only web")
	for _, name := range []string{"mesh/lictor-owner", "names/lictor-owner"} {
		if err := os.Remove(filepath.Join(d.path, name)); err != nil {
			t.Fatal(err)
		}
	}
	clitest.Contains(t, "stdout", d.run(shop, "-add"), "  lictor apply -owner import mesh\n")
	for _, want := range []string{"apply -owner import mesh", "apply -owner names names", "apply -prune -owner import before"} {
		clitest.Contains(t, "report", d.files()[reportFile], want)
	}
	for name := range d.files() {
		if filepath.Base(name) == "lictor-owner" {
			t.Errorf("-add writes %s, want the directory to keep its owner", name)
		}
	}
}

func TestAdd_DirectoryWithServicesFile(t *testing.T) {
	d := newOutput(t)
	d.run(shop, "-only web")
	text := "owner: " + d.files()["mesh/lictor-owner"] + "services:\n  web: {}\n"
	if err := os.WriteFile(filepath.Join(d.path, "mesh", "services.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	before := d.files()
	got := d.try(shop, "-add")
	clitest.Contains(t, "stderr", got.Err, "import the other services into a new directory")
	if got.Code != 1 || !maps.Equal(d.files(), before) {
		t.Errorf("-add exits with %d, want 1 and unchanged files", got.Code)
	}
}
