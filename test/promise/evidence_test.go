//go:build linux && (ci || release)

package promise

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"io/fs"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lictor/lictor/test/support/tier"
)

const evidenceRule = `A correction shows what was broken, with one of these as its EVIDENCE:
	manual PAGE: A WHOLE SENTENCE OF THE RELEASED PAGE
	protocol RFC NUMBER section NUMBER, or a URL: ITS SENTENCE
	test FILE TEST fails a call, loses data, reports something untrue, or allows what was denied: WORDS OF ITS FAILURE WITH THE RELEASE
Anything else is a setting: keep the released behaviour as the default, also if the new one is better.`

// harms are those for which the upgrade page allows a correction.
const harms = `fails a call|loses data|reports something untrue|allows what was denied`

// A quotation has at least three words, since fewer are found anywhere.
const quotation = `: (\S+ \S+ .+)$`

var (
	manualEvidence   = regexp.MustCompile(`^manual (README\.md|docs/\S+\.md)` + quotation)
	protocolEvidence = regexp.MustCompile(`^protocol (?:RFC \d+ section \d[\d.]*|https://\S+)` + quotation)
	testEvidence     = regexp.MustCompile(`^test (\S+_test\.go) (Test\w+) (?:` + harms + `)` + quotation)
)

// trees has the files of the release and of the working tree.
type trees struct{ released, current fs.FS }

// checkCorrection returns an error unless a corrected result has evidence and is listed on the upgrade page.
func (tr trees) checkCorrection(e entry) error {
	if err := tr.checkEvidence(e.evidence); err != nil {
		return fmt.Errorf("%w\n%s", err, evidenceRule)
	}

	released, releasedErr := fs.ReadFile(tr.released, upgradePage)
	current, currentErr := fs.ReadFile(tr.current, upgradePage)
	if err := errors.Join(releasedErr, currentErr); err != nil {
		return err
	}
	if strings.Count(oneLine(string(current)), e.text) <= strings.Count(oneLine(string(released)), e.text) {
		return fmt.Errorf("%s has not gained the words %q since the release: list the corrected result there", upgradePage, e.text)
	}
	return nil
}

func (tr trees) checkEvidence(evidence string) error {
	if match := manualEvidence.FindStringSubmatch(evidence); match != nil {
		return tr.checkManual(match[1], match[2])
	}
	if match := testEvidence.FindStringSubmatch(evidence); match != nil {
		return tr.checkTest(match[1], match[2], match[3])
	}
	if protocolEvidence.MatchString(evidence) {
		return nil // Tests have no network, so review has to open the source.
	}
	return fmt.Errorf("%q is no evidence", evidence)
}

func (tr trees) checkManual(page, quoted string) error {
	if strings.HasPrefix(page, "docs/decisions/") || strings.HasPrefix(page, "docs/contributing/") {
		return fmt.Errorf("%s is not part of the manual", page)
	}
	text, err := fs.ReadFile(tr.released, page)
	if err != nil {
		return fmt.Errorf("read the released manual: %w", err)
	}
	if !strings.Contains(sentences(tableHeader.ReplaceAllString(string(text), "")), sentences(quoted)) {
		return fmt.Errorf("the released %s lacks the whole sentence %q: quote its Markdown, with links", page, quoted)
	}
	return nil
}

// tableHeader matches the names of columns, which promise nothing.
var tableHeader = regexp.MustCompile(`(?m)^ *\|.*\n *\| *:?--.*`)

// sentenceEnd matches the end of a sentence, a paragraph, a list item or a table cell.
var sentenceEnd = regexp.MustCompile(`\.(\s|$)|\n\n|(?m:^ *- )|\|`)

// sentences puts each sentence between newlines. Only whole ones then match, so a quotation cannot omit a condition.
func sentences(markdown string) string {
	var lines []string
	for _, sentence := range sentenceEnd.Split(strings.ReplaceAll(markdown, "**", ""), -1) {
		if line := oneLine(sentence); line != "" {
			lines = append(lines, line)
		}
	}
	return "\n" + strings.Join(lines, "\n") + "\n"
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// checkTest does not run the test, since a new one often does not compile with the released source.
func (tr trees) checkTest(file, name, failure string) error {
	current, err := functionSource(tr.current, file, name)
	if err != nil {
		return err
	}
	if !strings.Contains(current, failure) {
		return fmt.Errorf("%s has no %s with the words %q", file, name, failure)
	}

	released, err := functionSource(tr.released, file, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if current == released {
		return fmt.Errorf("%s is unchanged since the release, which has passed it", name)
	}
	return nil
}

// tierDeclaration also matches the form of 0.5.0. A test that has only moved to another job is unchanged.
var tierDeclaration = regexp.MustCompile(`\s*(tier\.In|long\.Test)\(.*\)`)

// functionSource returns the code of a function without its comments and its tier, or "" if the file has no such function.
func functionSource(tree fs.FS, file, name string) (string, error) {
	source, err := fs.ReadFile(tree, file)
	if err != nil {
		return "", err
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
	if err != nil {
		return "", err
	}
	for _, declaration := range parsed.Decls {
		if function, ok := declaration.(*ast.FuncDecl); ok && function.Name.Name == name {
			var code strings.Builder
			err := printer.Fprint(&code, token.NewFileSet(), function)
			return tierDeclaration.ReplaceAllString(code.String(), ""), err
		}
	}
	return "", nil
}

// With these entries 0.5.0 changed defaults. They passed because its upgrade page had gained their words.
func TestCorrection_NewDefaultsAreRefused(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for _, line := range []string{
		"corrected | server/xds/*/hide_grpc_status | The status of a gRPC call ejects no instance",
		"corrected | server/xds/*/local_app~~first_attempt | A request leaves a frozen application after 5 s",
		"corrected | server/xds/*/upload_budget | Concurrent uploads have a budget of memory",
	} {
		words := strings.Split(line, " | ")[2]
		tr := trees{released: fstest.MapFS{upgradePage: {}}, current: fstest.MapFS{upgradePage: {Data: []byte(words)}}}

		for _, attempt := range []string{line, line + " | manual " + upgradePage + ": " + words} {
			e, err := parseEntry(attempt)
			if err == nil {
				err = tr.checkCorrection(e)
			}
			if err == nil || !strings.Contains(err.Error(), "Anything else is a setting") {
				t.Errorf("%s: got %v, want an error that requires a setting", attempt, err)
			}
		}
	}
}

func TestCorrection_Evidence(t *testing.T) {
	tier.In(t, "ci:upgrade")
	const (
		page = "# Calls\n\n- **No call is lost.** With Envoy, a call\n  is retried.\n\n" +
			"| name | what it is |\n| --- | --- |\n| `wait` | 5 s by default |\n"
		oldTest = "package a\n" + `func TestOld(t *testing.T) { t.Error("a key is lost") }` + "\n"
		newTest = oldTest + `func TestNew(t *testing.T) { t.Error("a row is lost") /* it is nicer */ }`
	)
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	tr := trees{
		released: fstest.MapFS{upgradePage: file("old"), "docs/a.md": file(page), "docs/decisions/a.md": file(page), "a_test.go": file(oldTest)},
		current:  fstest.MapFS{upgradePage: file("old new"), "docs/b.md": file(page), "a_test.go": file(newTest), "b_test.go": file(newTest)},
	}

	for columns, wantError := range map[string]string{
		"new | manual docs/a.md: No call is lost.":                 "",
		"new | manual docs/a.md: With Envoy, a call is retried.":   "",
		"new | manual docs/a.md: 5 s by default":                   "",
		"old | manual docs/a.md: No call is lost.":                 "has not gained",
		"new | manual docs/a.md: a call is retried.":               "lacks the whole sentence",
		"new | manual docs/a.md: what it is":                       "lacks the whole sentence",
		"new | test a_test.go TestNew loses data: it is nicer":     "has no TestNew with",
		"new | manual docs/b.md: No call is lost.":                 "read the released manual",
		"new | manual docs/decisions/a.md: No call is lost.":       "not part of the manual",
		"new | protocol RFC 1 section 2.3: A proxy MUST wait.":     "",
		"new | protocol https://example.com/a: A proxy MUST wait.": "",
		"new | protocol HTTP: A proxy MUST wait.":                  "is no evidence",
		"new | test a_test.go TestNew loses data: a row is lost":   "",
		"new | test b_test.go TestNew loses data: a row is lost":   "",
		"new | test a_test.go TestNew is slower: a row is lost":    "is no evidence",
		"new | test a_test.go TestNew loses data: a key is lost":   "has no TestNew with",
		"new | test a_test.go TestNone loses data: a row is lost":  "has no TestNone",
		"new | test a_test.go TestOld loses data: a key is lost":   "is unchanged",
	} {
		e, err := parseEntry("corrected | mesh/vpc/echo | consul config write - | " + columns)
		must(t, err)
		err = tr.checkCorrection(e)
		if (err == nil) != (wantError == "") || !strings.Contains(fmt.Sprint(err), wantError) {
			t.Errorf("checkCorrection(%s) = %v, want the error %q", columns, err, wantError)
		}
	}
}
