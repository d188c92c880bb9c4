package filter

import (
	"regexp"
	"regexp/syntax"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
)

// costly are patterns of a few bytes that expand to millions of steps.
var costly = map[string]string{
	"many optional letters, often": "(?:" + strings.Repeat("a?", 1300) + "){1000}",
	"a repetition of repetitions":  "((a{10}){10}){10}" + strings.Repeat("c{1000}", 20),
	"at most so many":              "(?:" + strings.Repeat("a|bc", 20) + "){0,1000}",
	"at least so many":             "(?:" + strings.Repeat("a+b", 20) + "){1000,}",
	"wide classes":                 strings.Repeat(`\pL{9}`, 600),
}

func TestAttack_RepetitionInPatterns(t *testing.T) {
	for name, text := range costly {
		if _, err := Pattern(text); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "too large") {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := Parse("Service.Kind matches `"+text+"`", entry{}); errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), "too large") {
			t.Errorf("%s, in an expression: %v", name, err)
		}
	}
	one := "Service.Kind matches `[a-z]{1000}`"
	if _, err := Parse(one, entry{}); err != nil {
		t.Error(err)
	}
	if _, err := Parse(one+strings.Repeat(" or "+one, 20), entry{}); errs.KindOf(err) != errs.Invalid {
		t.Errorf("many in one expression: %v", err)
	}
	if _, err := Pattern(strings.Repeat("a", maxBytes+1)); errs.KindOf(err) != errs.Invalid {
		t.Errorf("a long one: %v", err)
	}
}

// Patterns without counted repetitions are accepted up to the length limit of an expression, and so are common
// repetitions.
func TestPattern_Valid(t *testing.T) {
	for _, text := range []string{
		"", `^web-[0-9]+$`, `^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`, `^[\pL\pN_-]{1,128}$`, `(?i)^(a|b|c){2,}$`,
		strings.Repeat("a", maxBytes), strings.Repeat("a?", maxBytes/2), "(" + strings.Repeat("ab|", maxBytes/3-1) + ")", strings.Repeat("()", maxBytes/2),
	} {
		if _, err := Pattern(text); err != nil {
			t.Errorf("%.40s: %v", text, err)
		}
	}
}

// FuzzPattern compares the estimate with the size of the compiled pattern.
func FuzzPattern(f *testing.F) {
	for _, text := range []string{"", "a", "(a|b)*", "a{3,7}", "(ab?){2,}", "[a-f]{0}", `\b^$\z`, "(?i)k{9}", "((a{3}){3}|){3}", "a??b*?", "(", `\pL`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := Pattern(text); err != nil {
			return
		}
		tree, err := syntax.Parse(text, syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		most := 2*size(tree) + 4
		program, err := syntax.Compile(tree.Simplify())
		if err != nil || len(program.Inst) > most {
			t.Errorf("%q has %d steps, more than %d: %v", text, len(program.Inst), most, err)
		}
		regexp.MustCompile(text)
	})
}
