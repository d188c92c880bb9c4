//go:build linux && (ci || release)

package migration

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
)

var shellBlock = regexp.MustCompile("(?ms)^ *```sh[^\n]*\n(.*?)^ *```$")

// page is a page of the manual, with the test's values in place of its examples.
type page struct {
	name, text string
}

// openPage reads a page below docs. Values are pairs of an example and its replacement.
func openPage(t *testing.T, name string, values ...string) page {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + name)
	harness.Must(t, err)
	for i := 0; i < len(values); i += 2 {
		if !strings.Contains(string(text), values[i]) {
			t.Fatalf("%s has no %q", name, values[i])
		}
	}
	return page{name: name, text: strings.NewReplacer(values...).Replace(string(text))}
}

// commands returns the first shell block that contains a text.
func (p page) commands(t *testing.T, with string) string {
	t.Helper()
	for _, match := range shellBlock.FindAllStringSubmatch(p.text, -1) {
		if strings.Contains(match[1], with) {
			return match[1]
		}
	}
	t.Fatalf("%s has no commands with %q", p.name, with)
	return ""
}

// runAs runs a script of a person inside lictor connect, and returns its output.
func runAs(t *testing.T, s *harness.System, role, script string) string {
	t.Helper()
	result := s.Laptop(role).Run(script)
	if result.Exit != 0 {
		t.Fatalf("%s: %s", script, result)
	}
	t.Logf("%s\n%.3000s%.3000s", strings.TrimSpace(script), result.Stdout, result.Stderr)
	return result.Stdout
}
