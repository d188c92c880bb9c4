package configentry

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Patterns for what normalization leaves in a path, and common servers resolve.
const (
	anySlash = `(?:/|%2[fF]|%5[cC])`
	// anySeparator is what stands for one slash if a server unescapes a path, merges slashes and removes the segment ".". For the
	// segment "..", see HiddenDotSegment.
	anySeparator = `(?:` + anySlash + `(?:\.?` + anySlash + `)*)`
	// anyAuthority is the start of "//host/admin", which a parser of URLs does not count as a part of the path.
	anyAuthority = `(?://+[^/]+)?`
	// anyAmbiguousPath matches the other spellings of all paths.
	anyAmbiguousPath = `.*(?://|%).*`
)

// PathSpellings returns a regular expression for the paths of a rule, of which one condition is set, in all spellings that common
// servers read as the same: with repeated slashes, and with escapes of slashes and other reserved characters. It returns "" for a
// regular expression with a syntax error.
func PathSpellings(exact, prefix, regex string) string {
	var pattern string
	switch {
	case exact != "":
		pattern = LiteralSpellings(exact)
	case prefix != "":
		pattern = LiteralSpellings(prefix) + ".*"
	default:
		tree, err := syntax.Parse(regex, syntax.Perl)
		if err != nil {
			return ""
		}
		pattern = regexSpellings(tree)
	}

	pattern = anyAuthority + pattern
	if _, err := envoyconfig.RE2Pattern(pattern); err != nil { // it has become too large for Envoy
		return anyAmbiguousPath
	}
	return pattern
}

// LiteralSpellings returns a regular expression for the spellings of a part of a path.
func LiteralSpellings(text string) string {
	var out strings.Builder
	for i := 0; i < len(text); i++ {
		c, escaped := text[i], false
		if c == '%' && i+2 < len(text) {
			if code, err := strconv.ParseUint(text[i+1:i+3], 16, 8); err == nil {
				c, escaped = byte(code), true
				i += 2
			}
		}
		switch {
		case c == '/' && !escaped:
			out.WriteString(anySeparator)
		case unreserved(c): // normalization has unescaped it
			out.WriteString(regexp.QuoteMeta(string(c)))
		case c == '/' || c > '~':
			out.WriteString(escapePattern(c))
		default:
			fmt.Fprintf(&out, `(?:\x%02x|%s)`, c, escapePattern(c))
		}
	}
	return out.String()
}

func escapePattern(c byte) string { return fmt.Sprintf("(?i:%%%02x)", c) }

// regexSpellings writes an expression with the spellings of each character. Its result needs no parentheses in a sequence.
func regexSpellings(re *syntax.Regexp) string {
	var parts []string
	for _, sub := range re.Sub {
		parts = append(parts, regexSpellings(sub))
	}
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase != 0 {
			return "(?i:" + LiteralSpellings(string(re.Rune)) + ")"
		}
		return LiteralSpellings(string(re.Rune))
	case syntax.OpCharClass:
		return classSpellings(re.Rune)
	case syntax.OpBeginText, syntax.OpBeginLine: // anyAuthority comes first
		return ""
	case syntax.OpConcat, syntax.OpCapture:
		return strings.Join(parts, "")
	case syntax.OpAlternate:
		return "(?:" + strings.Join(parts, "|") + ")"
	case syntax.OpStar:
		return "(?:" + parts[0] + ")*"
	case syntax.OpPlus:
		return "(?:" + parts[0] + ")+"
	case syntax.OpQuest:
		return "(?:" + parts[0] + ")?"
	case syntax.OpRepeat:
		if re.Max < 0 {
			return fmt.Sprintf("(?:%s){%d,}", parts[0], re.Min)
		}
		return fmt.Sprintf("(?:%s){%d,%d}", parts[0], re.Min, re.Max)
	}
	return re.String()
}

// classSpellings is regexSpellings for a character class, given as pairs of a first and a last character.
func classSpellings(ranges []rune) string {
	if len(ranges) == 0 {
		return `[^\s\S]`
	}
	var class strings.Builder
	var others []string
	for i := 0; i < len(ranges); i += 2 {
		first, last := ranges[i], ranges[i+1]
		fmt.Fprintf(&class, `\x{%x}-\x{%x}`, first, last)
		for c := max(first, ' '); c <= min(last, '~'); c++ {
			if c == '/' {
				others = append(others, anySeparator)
			} else if !unreserved(byte(c)) {
				others = append(others, escapePattern(byte(c)))
			}
		}
	}
	return "(?:" + strings.Join(append(others, "["+class.String()+"]"), "|") + ")"
}
