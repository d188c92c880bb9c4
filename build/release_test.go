package build

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/test/support/tier"
)

func TestVersion_Tags(t *testing.T) {
	tier.In(t, "ci:long")
	if _, err := os.Stat("version"); err != nil { // This makes a cached result depend on the script.
		t.Fatal(err)
	}
	release := "v" + version.Lictor
	for tag, valid := range map[string]bool{
		release: true, release + "-acme.1": true,
		release + "1": false, release + "+acme": false, release + "-": false, "v0.1.0": false, "main": false,
	} {
		t.Setenv("RELEASE_TAG", tag)
		out, err := exec.Command("./version").CombinedOutput()
		if valid && string(out) != tag[1:]+"\n" {
			t.Errorf("build/version for %s printed %q, want %q", tag, out, tag[1:])
		}
		if valid != (err == nil) {
			t.Errorf("build/version for %s returned %v, want success: %t", tag, err, valid)
		}
	}
}

// The archive has to work without the rest of the repository, and with the images of its own tag.
func TestModules_ForkRelease(t *testing.T) {
	tier.In(t, "ci:long")
	fork := version.Lictor + "-acme.1"
	dir := filepath.Join(t.TempDir(), "modules")
	if out, err := exec.Command("./modules", fork, dir).CombinedOutput(); err != nil {
		t.Fatalf("build/modules: %v\n%s", err, out)
	}

	reference := regexp.MustCompile(`source += "(\.[^"]*)"|\$\{path\.module\}/([^"$]*)"`)
	hasTag := map[string]bool{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".tf" {
			return err
		}
		// This makes a cached result depend on the original.
		if _, err := os.Stat(filepath.Join("../deploy/terraform", name)); err != nil {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}

		module := filepath.Dir(name)
		if strings.Contains(string(text), `"`+fork+`"`) {
			hasTag[module] = true
		}
		for _, match := range reference.FindAllStringSubmatch(string(text), -1) {
			if _, err := os.Stat(filepath.Join(dir, module, match[1]+match[2])); err != nil {
				t.Errorf("%s has %s, which the archive lacks", name, match[0])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, module := range []string{"control-plane", "example", "example-private"} {
		if !hasTag[module] {
			t.Errorf("%s does not have the tag %s, want %q as the default in its source", module, fork, version.Lictor)
		}
	}
}
