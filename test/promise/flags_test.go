//go:build linux && (ci || release)

package promise

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// manualItem matches the heading of a subcommand or of the shared flags, or else a flag with its description.
	manualItem = regexp.MustCompile(`(?m)^\.SH (".+"|API CONNECTION OPTIONS)$|^\.B (-\S+).*\n(.*)`)
	// flagDefault matches the value that package flag has, or a single word that the description gives. Prose may be reworded.
	flagDefault = regexp.MustCompile(`\(default (.+)\)\.$|\(default: ([^ ]+?)[),;]`)
)

// flagDefaults reads the man pages, since one process writes those of all commands of the three programs.
func flagDefaults(t *testing.T, b build) object {
	dir := t.TempDir()
	output(t, b.command(t, "lictor manual", dir))

	pages := object{}
	for _, file := range glob(t, filepath.Join(dir, "*-*.1")) {
		page := object{}
		section := page
		for _, item := range manualItem.FindAllStringSubmatch(strings.ReplaceAll(readFile(t, file), `\-`, "-"), -1) {
			heading, flag, description := item[1], item[2], item[3]
			if heading != "" {
				section = object{}
				page[strings.Trim(heading, `"`)] = section
				continue
			}
			section[flag] = ""
			if match := flagDefault.FindStringSubmatch(description); match != nil {
				section[flag] = match[1] + match[2]
			}
		}
		pages[strings.TrimSuffix(filepath.Base(file), ".1")] = page
	}
	return pages
}
