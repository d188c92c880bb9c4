package pathrules

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
)

const (
	maxExamples = 16  // of a regular expression
	compileWork = 100 // for each byte of a regular expression
	matchWork   = 4   // for each byte of a path that is matched with one
)

// paths is the set of paths that a rule matches. Two sets are compared by examples. That finds no overlap where there is none, but can
// miss one with a regular expression.
type paths struct {
	source   string // equal for the same match
	all      bool
	start    string // of each path
	exact    bool
	regex    *regexp.Regexp
	examples []string
}

var allPaths = &paths{all: true, start: "/", examples: []string{"/"}}

func (c *checker) newPaths(exact, prefix, regex string) *paths {
	switch {
	case exact != "":
		return &paths{source: "path " + exact, start: exact, exact: true, examples: []string{exact}}
	case regex != "":
		return c.newRegexPaths(regex)
	case len(prefix) > len("/"):
		return &paths{source: "prefix " + prefix, start: prefix, examples: []string{prefix}}
	}
	return allPaths
}

func (c *checker) newRegexPaths(regex string) *paths {
	if slices.Contains([]string{".*", ".+", "/.*"}, strings.Trim(regex, "^$")) {
		return allPaths
	}
	if !c.spend(compileWork * len(regex)) {
		return &paths{source: "regex " + regex} // may overlap with all others
	}
	none := &paths{exact: true} // earlier releases have stored invalid patterns
	compiled, err := regexp.Compile("^(?:" + regex + ")$")
	if err != nil {
		return none
	}
	tree, err := syntax.Parse(regex, syntax.Perl)
	if err != nil {
		return none
	}
	return &paths{source: "regex " + regex, start: literalStart(tree), regex: compiled, examples: examplesOf(tree.Simplify())}
}

// literalStart returns a text with which all matches begin. Regexp.LiteralPrefix has none for many anchored expressions.
func literalStart(re *syntax.Regexp) string {
	switch {
	case re.Op == syntax.OpLiteral && re.Flags&syntax.FoldCase == 0:
		return string(re.Rune)
	case re.Op != syntax.OpConcat:
		return ""
	case re.Sub[0].Op == syntax.OpBeginText:
		return literalStart(re.Sub[1])
	}
	return literalStart(re.Sub[0])
}

// examplesOf returns short texts that a simplified expression matches.
func examplesOf(re *syntax.Regexp) (examples []string) {
	switch re.Op {
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase != 0 {
			return []string{strings.ToLower(string(re.Rune))}
		}
		return []string{string(re.Rune)}
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return []string{"x"}
	case syntax.OpCharClass:
		for _, bound := range slices.Compact(slices.Clone(re.Rune)) {
			examples = append(examples, string(bound))
		}
	case syntax.OpCapture, syntax.OpPlus, syntax.OpAlternate:
		for _, sub := range re.Sub {
			examples = append(examples, examplesOf(sub)...)
		}
	case syntax.OpQuest:
		examples = append([]string{""}, examplesOf(re.Sub[0])...)
	case syntax.OpConcat:
		examples = []string{""}
		for _, sub := range re.Sub {
			examples = joinAll(examples, examplesOf(sub))
			examples = examples[:min(len(examples), maxExamples)]
		}
	default:
		return []string{""}
	}
	return examples[:min(len(examples), maxExamples)]
}

// joinAll returns each start with each end. All starts are among the first results, since prefixes are compared with them.
func joinAll(starts, ends []string) (joined []string) {
	for _, end := range ends {
		for _, start := range starts {
			joined = append(joined, start+end)
		}
	}
	return joined
}

func (p *paths) mayOverlap(other *paths) bool {
	return strings.HasPrefix(p.start, other.start) || strings.HasPrefix(other.start, p.start)
}

// candidates returns paths that are likely to be in both sets, or only in that of allow.
func candidates(allow, restriction *paths) []string {
	found := joinAll(slices.Concat(allow.examples, restriction.examples), []string{"", "~", "/~"})
	for _, example := range restriction.examples {
		// The prefix /api/v1/ shares /api/v1/.php with the regex /api/.*\.php.
		found = append(found, allow.start+strings.TrimPrefix(example, restriction.start))
		if last := strings.LastIndexByte(example, '/'); last >= 0 {
			found = append(found, strings.TrimSuffix(allow.start, "/")+example[last:])
		}
	}
	for _, example := range allow.examples {
		found = append(found, restriction.start+strings.TrimPrefix(example, allow.start))
	}
	return found
}

func (c *checker) matches(p *paths, path string) bool {
	switch {
	case !c.spend(1 + len(path)/8):
		return false
	case p.regex != nil:
		return c.spend(matchWork*len(path)) && p.regex.MatchString(path)
	case p.exact:
		return path == p.start
	}
	return strings.HasPrefix(path, p.start)
}
