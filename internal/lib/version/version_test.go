package version

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestRevision(t *testing.T) {
	for module, want := range map[string]string{
		"":                                     "",
		"(devel)":                              "",
		"v0.1.0":                               "",
		"v0.0.0-20260102030405-0123456789ab":   "0123456789ab",
		"v0.1.1-0.20260102030405-0123456789ab": "0123456789ab",
		"v0.1.1-0.20260102030405-0123456789ab+dirty": "0123456789ab+dirty",
	} {
		if got := revisionOf(module); got != want {
			t.Errorf("%s: %q, not %q", module, got, want)
		}
	}
}

// The manual and the examples pin our images, as users should. A new version must reach all of them.
func TestLictor_ImageTagsInExamples(t *testing.T) {
	imageTag := regexp.MustCompile(`\b(?:consul|consul-ecs|lictor):(?:\$\{VERSION:-)?(0\.\d+\.\d+)`)
	found := 0
	for _, pattern := range []string{"README.md", "docs/*/*.md", "deploy/*.yaml", "deploy/terraform/*.md", "deploy/terraform/*/*.tf"} {
		files, err := filepath.Glob("../../../" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range imageTag.FindAllStringSubmatch(string(text), -1) {
				if found++; match[1] != Lictor {
					t.Errorf("%s has %s, want the tag %s", file, match[0], Lictor)
				}
			}
		}
	}
	if found == 0 {
		t.Error("found no image in the examples")
	}
}

func TestIsTooOld(t *testing.T) {
	for release, want := range map[string]bool{
		"0.2.0": true, "0.6.10": true, Oldest: false, "0.100.0": false, "1.0.0": false,
		"": false, "latest": false, "0.5": false, "0.5.0.1": false, "-1.0.0": false,
	} {
		if got := IsTooOld(release); got != want {
			t.Errorf("IsTooOld(%q) = %t, want %t", release, got, want)
		}
	}
}
