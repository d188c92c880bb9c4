//go:build linux && (ci || release)

package promise

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

const (
	entriesFile = "test/promise/differences.txt"
	upgradePage = "docs/operate/upgrades.md"
)

// The kinds of entries.
const (
	addition  = "addition"
	corrected = "corrected"
)

// entry is a line of entriesFile.
type entry struct {
	kind     string
	subject  string
	path     string
	pattern  *regexp.Regexp // of path
	text     string         // the reason for an addition; for a corrected result, a quotation from upgradePage
	evidence string         // what a corrected result has fixed, in a form of evidenceRule
}

// Only a path can contain "|", as a script with a pipe does.
var (
	additionLine  = regexp.MustCompile(`^` + addition + ` +\| (.+?) +\| ([^|]+)$`)
	correctedLine = regexp.MustCompile(`^` + corrected + ` +\| (.+?) +\| ([^|]+?) +\| ([^|]+)$`)
)

func parseEntry(line string) (entry, error) {
	var e entry
	if match := additionLine.FindStringSubmatch(line); match != nil {
		e = entry{kind: addition, path: match[1], text: match[2]}
	} else if match := correctedLine.FindStringSubmatch(line); match != nil {
		e = entry{kind: corrected, path: match[1], text: match[2], evidence: match[3]}
	} else {
		return entry{}, fmt.Errorf("want %q or %q\n%s", "addition | PATH | REASON", "corrected | PATH | WORDS | EVIDENCE", evidenceRule)
	}
	e.subject, _, _ = strings.Cut(e.path, "/")

	// Only a whole element before the last one is a wildcard, so that an entry always names its value.
	e.pattern = regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(e.path), `/\*/`, "/.+/") + "$")
	return e, nil
}

func readEntries(t *testing.T) (entries []entry) {
	t.Helper()
	for line := range strings.Lines(readFile(t, workingTree.source(t, entriesFile))) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		e, err := parseEntry(line)
		if err != nil {
			t.Fatalf("%s: %s: %v", entriesFile, line, err)
		}
		entries = append(entries, e)
	}
	return entries
}

func (e entry) covers(d difference) bool {
	if e.kind == addition && !d.added {
		return false
	}
	return e.pattern.MatchString(d.path)
}

// review returns a message for each difference of a subject without an entry, and for each of its entries without a difference.
func review(subject string, differences []difference, entries []entry) (problems []string) {
	used := map[entry]bool{}
	for _, d := range differences {
		covered := false
		for _, e := range entries {
			if e.covers(d) {
				covered = true
				used[e] = true
			}
		}
		if !covered {
			problems = append(problems, d.path+" "+d.description+"\n"+remedy(d))
		}
	}

	for _, e := range entries {
		if e.subject == subject && !used[e] {
			problems = append(problems, fmt.Sprintf(`"%s | %s" covers no difference: delete it from %s`, e.kind, e.path, entriesFile))
		}
	}
	return problems
}

func remedy(d difference) string {
	if d.added {
		return fmt.Sprintf("If it changes what unchanged input does, make it opt-in. Otherwise add to %s:\n\t%s | %s | WHY NOTHING ELSE CHANGES",
			entriesFile, addition, d.path)
	}
	return fmt.Sprintf("Restore it. Only if the released result was wrong, list it in %s, and add to %s:\n"+
		"\t%s | %s | SOME OF THE NEW WORDS ON THAT PAGE | EVIDENCE\n%s", upgradePage, entriesFile, corrected, d.path, evidenceRule)
}

func TestEntries_HaveSubjects(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for _, e := range readEntries(t) {
		if subjects[e.subject] == nil && e.subject != cdkSubject {
			t.Errorf("%s: %q is no subject", entriesFile, e.subject)
		}
	}
}

func TestEntries_CorrectionsHaveEvidence(t *testing.T) {
	tier.In(t, "ci:upgrade")
	tr := trees{released: os.DirFS(release.source(t, ".")), current: os.DirFS(workingTree.source(t, "."))}

	for _, e := range readEntries(t) {
		if e.kind != corrected {
			continue
		}
		if err := tr.checkCorrection(e); err != nil {
			t.Errorf("%s: %s: %v", entriesFile, e.path, err)
		}
	}
}

func TestReview(t *testing.T) {
	tier.In(t, "ci:upgrade")
	const (
		released = `{"a": {"b": 1}}`
		changed  = `{"a": {"b": 2}}`
		extended = `{"a": {"b": 1, "c": 1}}`
	)
	for _, tc := range []struct {
		name, current, entry string
		wantProblems         int
	}{
		{name: "addition", current: extended, entry: "addition | agent/a/c | why"},
		{name: "corrected result", current: changed, entry: "corrected | agent/*/b | words | evidence"},
		{name: "entry of another subject", current: extended, entry: "addition | flags/a/c | why", wantProblems: 1},
		{name: "stale entry", current: released, entry: "addition | agent/a/c | why", wantProblems: 1},
		{name: "addition for a change", current: changed, entry: "addition | agent/a/b | why", wantProblems: 2},
		{name: "addition for a removal", current: `{"a": {}}`, entry: "addition | agent/a/b | why", wantProblems: 2},
		{name: "wildcard at the end", current: changed, entry: "corrected | agent/a/* | words | evidence", wantProblems: 2},
	} {
		e, err := parseEntry(tc.entry)
		must(t, err)
		problems := review("agent", diff("agent", normalize(released), normalize(tc.current)), []entry{e})
		if len(problems) != tc.wantProblems {
			t.Errorf("%s: review() = %q, want %d problems", tc.name, problems, tc.wantProblems)
		}
	}
}
