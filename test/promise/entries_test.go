//go:build linux && (ci || release)

package promise

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/version"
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

// newerThan returns the sections of a changelog that precede that of a release, in one line. While the next release is prepared, its
// heading has its version.
func newerThan(release, changelog string) string {
	before, _, found := strings.Cut(changelog, "\n## "+release+"\n")
	if !found {
		return ""
	}
	_, sections, _ := strings.Cut(before, "\n## ")
	return strings.Join(strings.Fields(sections), " ")
}

func TestEntries_QuoteChangelog(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for _, e := range readEntries(t) {
		if subjects[e.subject()] == nil && e.subject() != cdkSubject {
			t.Errorf("%s: %q is no subject", entriesFile, e.subject())
		}
		if !strings.Contains(newerThan(version.Oldest, readFile(t, workingTree.source(t, "CHANGELOG.md"))), e.words) {
			t.Errorf("%s: CHANGELOG.md lacks %q above the section %s", e.path, e.words, version.Oldest)
		}
	}
}

func TestNewerThan(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for changelog, want := range map[string]string{
		"# Changelog\n\n## Unreleased\n\nA flag\n  is removed.\n\n## 0.7.0\n\nOlder.\n": "Unreleased A flag is removed.",
		"# Changelog\n\n## 0.8.0\n\nNew.\n\n## 0.7.0\n\nOlder.\n":                       "0.8.0 New.",
		"# Changelog\n\n## 0.7.0\n\nOlder.\n":                                           "",
		"# Changelog\n\n## 0.6.0\n\nOlder.\n":                                           "",
	} {
		if got := newerThan("0.7.0", changelog); got != want {
			t.Errorf("newerThan(%q) = %q, want %q", changelog, got, want)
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
