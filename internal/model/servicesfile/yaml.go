package servicesfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// maxProblems bounds the message about a file that is something else.
const maxProblems = 20

// reader takes values out of YAML nodes, and collects the problems. It accepts only what Terraform and the CDK read in the same way.
type reader struct {
	path     string
	problems []problem
}

type problem struct {
	line int
	text string
}

func (r *reader) fail(line int, format string, args ...any) {
	r.problems = append(r.problems, problem{line, fmt.Sprintf(format, args...)})
}

func (r *reader) err() error {
	slices.SortStableFunc(r.problems, func(a, b problem) int { return a.line - b.line })
	var all []error
	for _, p := range r.problems[:min(len(r.problems), maxProblems)] {
		all = append(all, fmt.Errorf("%s:%d: %s", r.path, p.line, p.text))
	}
	if more := len(r.problems) - maxProblems; more > 0 {
		all = append(all, fmt.Errorf("%s: %d more problems", r.path, more))
	}
	return errors.Join(all...)
}

// unportable matches a directive, the characters that end a line only for some readers, and those that some refuse.
var unportable = regexp.MustCompile(`(?m)^%.*|[\x{7f}-\x{9f}\x{2028}\x{2029}]`)

// noBreakSpace matches one outside a comment. YAML takes it for a letter.
var noBreakSpace = regexp.MustCompile(`(?m)^[^#\n]*\x{a0}`)

// document returns the top node of a text, or nil after a problem.
func (r *reader) document(raw []byte) *yaml.Node {
	text, err := textfile.Decode(raw)
	if err == nil && !utf8.Valid(raw) {
		err = errors.New("the file is in UTF-16, which Terraform cannot read: save the file as UTF-8")
	}
	if err != nil {
		r.fail(1, "%v", err)
		return nil
	}
	if at := unportable.FindIndex(text); at != nil {
		r.fail(1+bytes.Count(text[:at[0]], []byte("\n")), "readers of YAML take %+.20q differently: remove it", text[at[0]:at[1]])
		return nil
	}
	if at := noBreakSpace.FindIndex(text); at != nil {
		r.fail(1+bytes.Count(text[:at[0]], []byte("\n")), "the line has a no-break space, as from a web page: type its spaces again")
		return nil
	}

	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var first, second yaml.Node
	if err = decoder.Decode(&first); errors.Is(err, io.EOF) {
		r.fail(1, "the file is empty: it needs owner and services")
		return nil
	}
	if err == nil {
		if err = decoder.Decode(&second); errors.Is(err, io.EOF) {
			r.checkPlain(&first)
			return first.Content[0]
		}
	}
	if syntax, ok := errors.AsType[*yaml.LoadError](err); ok {
		r.syntaxError(syntax, text)
	} else if err != nil {
		r.fail(1, "%v", err)
	} else {
		r.fail(second.Line, "a second document begins here, and the file can have only one: remove the ---")
	}
	return nil
}

var keyWithoutSpace = regexp.MustCompile(`^ *[\w-]+:[^\s:]`)

func (r *reader) syntaxError(err *yaml.LoadError, text []byte) {
	line, message := max(1, err.Mark.Line), err.Message
	lines := strings.Split(string(text), "\n")
	switch start := strings.TrimLeft(lines[min(line, len(lines))-1], " "); {
	case strings.HasPrefix(start, "\t"):
		message = "the line is indented with a tab: use spaces"
	case strings.HasPrefix(start, "```"):
		message = "remove the lines with ```, which are Markdown"
	case line > 1 && line <= len(lines) && keyWithoutSpace.MatchString(lines[line-2]): // YAML takes it for the start of a long key
		line, message = line-1, "put a space after the colon"
	case keyWithoutSpace.MatchString(start):
		message = "put a space after the colon"
	case err.ContextMsg != "" && err.ContextMark.Line > 0:
		message += fmt.Sprintf(", %s that begins in line %d", err.ContextMsg, err.ContextMark.Line)
	}
	r.fail(line, "invalid YAML: %s", message)
}

// checkPlain refuses anchors and tags anywhere below n.
func (r *reader) checkPlain(n *yaml.Node) {
	switch {
	case n.Anchor != "" || n.Kind == yaml.AliasNode:
		r.fail(n.Line, "readers of YAML take anchors (& and *) differently: write the value out")
	case n.Style&yaml.TaggedStyle != 0:
		r.fail(n.Line, "readers of YAML take tags such as %.20s differently: remove it", n.Tag)
	}
	for _, child := range n.Content {
		r.checkPlain(child)
	}
}

func isNull(n *yaml.Node) bool {
	return n == nil || n.Kind == yaml.ScalarNode && n.Style == 0 && slices.Contains([]string{"", "~", "null"}, n.Value)
}

// notText matches the unquoted scalars that some version of YAML takes as a boolean, null, a number, a date or a merge.
var notText = regexp.MustCompile(`(?i)^(y|n|yes|no|on|off|true|false|null|~|<<|=|[-+]?\.(inf|nan)|` +
	`[-+.]?[0-9][0-9_.:e+-]*|[-+]?0[_]*[xob][0-9a-f_]+|[0-9]{4}-[0-9]+-[0-9]+[t ].*)$`)

// text returns a string, or "" after a problem.
func (r *reader) text(n *yaml.Node, what string) string {
	switch {
	case n.Kind != yaml.ScalarNode || n.Value == "" || n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		r.fail(n.Line, "%s must be one word", what)
	case n.Style == 0 && notText.MatchString(n.Value):
		r.fail(n.Line, "some readers of YAML do not take %.80s as text: write %.80q with the quotes", n.Value, n.Value)
	default:
		return n.Value
	}
	return ""
}

// port returns a port number, or 0 after a problem.
func (r *reader) port(n *yaml.Node, what string) int {
	number, err := strconv.ParseUint(n.Value, 10, 16)
	if err != nil || n.Kind != yaml.ScalarNode || n.Style != 0 || strings.HasPrefix(n.Value, "0") {
		r.fail(n.Line, "%s must be one number from 1 to 65535, without quotes or leading zeros", what)
		return 0
	}
	return int(number)
}

// item is a key of a map with its value, or a string of a list.
type item struct {
	name  string
	line  int
	value *yaml.Node
}

// list returns the strings of a list, each once. Null is an empty list.
func (r *reader) list(n *yaml.Node, what string) (items []item) {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.SequenceNode {
		r.fail(n.Line, "%s must be a list, such as [a, b]", what)
		return nil
	}
	seen := map[string]bool{}
	for _, element := range n.Content {
		if name := r.text(element, "each element of "+what); name != "" && !seen[name] {
			seen[name], items = true, append(items, item{name: name, line: element.Line})
		}
	}
	return items
}

// mapping returns the keys of a map in the order of the text. Null is an empty map.
func (r *reader) mapping(n *yaml.Node, what string) (items []item) {
	if isNull(n) {
		return nil
	}
	if n.Kind != yaml.MappingNode {
		r.fail(n.Line, "%s must be a map, such as { key: value }", what)
		return nil
	}
	first := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		switch name := r.text(pair[0], "each key of "+what); {
		case name == "":
		case first[name] != 0:
			r.fail(pair[0].Line, "%s has %.80q twice, first in line %d", what, name, first[name])
		default:
			first[name], items = pair[0].Line, append(items, item{name, pair[0].Line, pair[1]})
		}
	}
	return items
}

// fields returns the values of a map that can have only these keys.
func (r *reader) fields(n *yaml.Node, what string, keys ...string) map[string]*yaml.Node {
	values := map[string]*yaml.Node{}
	for _, field := range r.mapping(n, what) {
		if slices.Contains(keys, field.name) {
			values[field.name] = field.value
			continue
		}
		hint := "expected " + strings.Join(keys, ", ")
		if strings.Contains(field.name, ":") {
			hint = "put a space after the colon"
		} else if near := strict.Nearest(field.name, keys...); near != "" {
			hint = fmt.Sprintf("did you mean %q?", near)
		}
		r.fail(field.line, "%s has the unknown key %.80q: %s", what, field.name, hint)
	}
	return values
}
