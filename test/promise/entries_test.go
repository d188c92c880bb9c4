//go:build linux && (ci || release)

package promise

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

const entriesFile = "test/promise/differences.txt"

// entry is a line of entriesFile: the path of a difference, and words with which the changelog describes it.
type entry struct{ path, words string }

func (e entry) subject() string {
	subject, _, _ := strings.Cut(e.path, "/")
	return subject
}

// covers reports whether the entry has a path. Only a whole element before the last one is a wildcard, so that an entry always
// names its value.
func (e entry) covers(path string) bool {
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(e.path), `/\*/`, "/.+/") + "$").MatchString(path)
}

// Only a path can contain "|", as a script with a pipe does.
var entryLine = regexp.MustCompile(`^(.+) \| ([^|]+)$`)

func readEntries(t *testing.T) (entries []entry) {
	t.Helper()
	for _, line := range codeLines(readFile(t, workingTree.source(t, entriesFile))) {
		match := entryLine.FindStringSubmatch(line.(string))
		if match == nil {
			t.Fatalf("%s has the line %q, want PATH | WORDS", entriesFile, line)
		}
		entries = append(entries, entry{path: match[1], words: match[2]})
	}
	return entries
}

// review returns a message for each difference of a subject without an entry, and for each of its entries without a difference.
func review(subject string, differences []difference, entries []entry) (problems []string) {
	for _, d := range differences {
		if !slices.ContainsFunc(entries, func(e entry) bool { return e.covers(d.path) }) {
			problems = append(problems, fmt.Sprintf("%s\nRestore it, or describe it under Unreleased in CHANGELOG.md and add to %s:\n"+
				"\t%s | SOME OF THOSE WORDS", d, entriesFile, d.path))
		}
	}
	for _, e := range entries {
		if e.subject() == subject && !slices.ContainsFunc(differences, func(d difference) bool { return e.covers(d.path) }) {
			problems = append(problems, fmt.Sprintf("%s covers no difference: delete it from %s", e.path, entriesFile))
		}
	}
	return problems
}

// unreleased returns the section Unreleased of a changelog in one line, or "" if there is none.
func unreleased(changelog string) string {
	_, section, _ := strings.Cut(changelog, "\n## Unreleased")
	section, _, _ = strings.Cut(section, "\n## ")
	return strings.Join(strings.Fields(section), " ")
}

func TestEntries_QuoteChangelog(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for _, e := range readEntries(t) {
		if subjects[e.subject()] == nil && e.subject() != cdkSubject {
			t.Errorf("%s: %q is no subject", entriesFile, e.subject())
		}
		if !strings.Contains(unreleased(readFile(t, workingTree.source(t, "CHANGELOG.md"))), e.words) {
			t.Errorf("%s: the section Unreleased of CHANGELOG.md lacks %q", e.path, e.words)
		}
	}
}

func TestUnreleased(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for changelog, want := range map[string]string{
		"# Changelog\n\n## Unreleased\n\n### Breaks\n\nA flag\n  is removed.\n\n## 0.7.0\n\nOlder.\n": "### Breaks A flag is removed.",
		"# Changelog\n\n## 0.7.0\n\nOlder.\n": "",
	} {
		if got := unreleased(changelog); got != want {
			t.Errorf("unreleased(%q) = %q, want %q", changelog, got, want)
		}
	}
}

func TestReview(t *testing.T) {
	tier.In(t, "ci:upgrade")
	const (
		released = `{"a": {"b": 1}}`
		changed  = `{"a": {"b": 2}}`
	)
	for _, tc := range []struct {
		name, current, path string
		wantProblems        int
	}{
		{name: "covered", current: changed, path: "agent/a/b"},
		{name: "wildcard", current: changed, path: "agent/*/b"},
		{name: "entry of another subject", current: changed, path: "flags/a/b", wantProblems: 1},
		{name: "stale entry", current: released, path: "agent/a/b", wantProblems: 1},
		{name: "wildcard at the end", current: changed, path: "agent/a/*", wantProblems: 2},
	} {
		problems := review("agent", diff("agent", normalize(released), normalize(tc.current)), []entry{{path: tc.path}})
		if len(problems) != tc.wantProblems {
			t.Errorf("%s: review() = %q, want %d problems", tc.name, problems, tc.wantProblems)
		}
	}
}
