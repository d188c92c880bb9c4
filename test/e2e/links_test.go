package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
	target  = regexp.MustCompile(`<a id="([^"]+)">`)
	dropped = regexp.MustCompile(`[^\p{L}\p{N}_ -]`) // characters that an anchor does not contain

	// reference does not match COMMIT:docs/PAGE.md, which is in the manual of another release.
	reference = regexp.MustCompile(`(?:^|[^:])(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
)

// Links in Markdown lead to a file and its heading, and so do the references to the manual in messages, comments and templates.
func TestManual_Links(t *testing.T) {
	tier.In(t, "ci:e2e")
	t.Parallel()
	const root = "../.."
	references := 0
	err := filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", ".terraform", "bin", "dist", "node_modules", "testrun"}, entry.Name()):
			return fs.SkipDir // testrun has the manual of an imaginary project
		case !entry.Type().IsRegular():
			return nil
		}
		text := read(t, file)
		if filepath.Ext(file) != ".md" {
			for _, m := range reference.FindAllStringSubmatch(text, -1) {
				references++
				checkLink(t, file, filepath.Join(root, m[1]), m[2])
			}
		} else if !strings.Contains(file, "testdata") {
			for _, m := range link.FindAllStringSubmatch(text, -1) {
				switch path, anchor, _ := strings.Cut(m[1], "#"); {
				case path == "":
					checkLink(t, file, file, anchor)
				case !strings.Contains(path, ":"):
					checkLink(t, file, filepath.Join(filepath.Dir(file), path), anchor)
				}
			}
		}
		return nil
	})
	if err != nil || references < 100 {
		t.Errorf("found %d references to the manual: %v", references, err)
	}
}

func checkLink(t *testing.T, from, to, anchor string) {
	t.Helper()
	if _, err := os.Stat(to); err != nil {
		t.Errorf("%s leads to %s, which does not exist", from, to)
	} else if anchor != "" && !slices.Contains(anchors(read(t, to)), anchor) {
		t.Errorf("%s leads to %s, which has no heading %s", from, to, anchor)
	}
}

func anchors(text string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		all = append(all, strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	for _, m := range target.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

func read(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
