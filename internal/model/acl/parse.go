package acl

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/strict"
)

// Limits of a rule document, checked before or during parsing.
const (
	MaxRulesBytes   = 64 << 10 // of text
	MaxRulesNesting = 8        // nesting depth of objects
	MaxRules        = 2048     // rules and blocks in a document
)

const space = " \t\r\n"

// position is a place in the text: line and column from 1, in characters.
type position struct{ line, col int }

// value is the value of a key: a string, an object, or a type that no rule accepts (a number, a boolean).
type value struct {
	at    position
	kind  valueKind
	text  string // content of a string, or the source text of other values
	items []item // of an object
}

type valueKind uint8

const (
	otherValue valueKind = iota
	stringValue
	objectValue
)

// item is an entry of an object. HCL allows several keys (service "web" {…}); JSON has a single key. Assigned
// distinguishes key = value from a block.
type item struct {
	keys     []key
	assigned bool
	value    value
}

type key struct {
	at   position
	text string
}

// parseItems returns the entries of an HCL or JSON document. A document with a leading brace is JSON.
func parseItems(text string) ([]item, error) {
	if len(text) > MaxRulesBytes {
		return nil, errs.Errorf(errs.Invalid, "Failed to parse ACL rules: the text has %d bytes, more than %d", len(text), MaxRulesBytes)
	}
	if !utf8.ValidString(text) {
		return nil, errs.New(errs.Invalid, "Failed to parse ACL rules: the text is not valid UTF-8")
	}
	if i := strings.IndexFunc(text, func(r rune) bool { return r < ' ' && !strings.ContainsRune(space, r) }); i >= 0 {
		return nil, errs.Errorf(errs.Invalid, "Failed to parse ACL rules: the text has a control character at byte %d", i)
	}
	c := &cursor{text: text, at: position{1, 1}}
	c.skipSpace()
	if c.is('{') {
		return (&jsonParser{c}).document()
	}
	return (&hclParser{c}).document()
}

var iamPolicy = regexp.MustCompile(`"Statement"\s*:\s*\[|"Effect"\s*:\s*"(Allow|Deny)"`)

// likelyCause replaces the error about a text that is not a rule document at all.
func likelyCause(text string, err error) error {
	if conflict := strict.MergeConflict([]byte(text)); conflict != nil {
		return errs.Errorf(errs.Invalid, "Failed to parse ACL rules: %w", conflict)
	}
	if iamPolicy.MatchString(text) {
		return errs.New(errs.Invalid, `Failed to parse ACL rules: the text is an IAM policy: `+
			`write rules such as service "web" { policy = "read" }`)
	}
	return err
}

// cursor reads a text and tracks the position.
type cursor struct {
	text  string
	off   int
	at    position
	depth int // of the objects entered
}

func (c *cursor) done() bool            { return c.off >= len(c.text) }
func (c *cursor) rest() string          { return c.text[c.off:] }
func (c *cursor) is(b byte) bool        { return !c.done() && c.text[c.off] == b }
func (c *cursor) starts(s string) bool  { return strings.HasPrefix(c.rest(), s) }
func (c *cursor) since(from int) string { return c.text[from:c.off] }

// skip moves n bytes forward.
func (c *cursor) skip(n int) {
	for _, r := range c.text[c.off : c.off+n] {
		if r == '\n' {
			c.at = position{c.at.line + 1, 1}
		} else {
			c.at.col++
		}
	}
	c.off += n
}

// skipWhile skips the bytes that in accepts.
func (c *cursor) skipWhile(in func(byte) bool) {
	n := 0
	for n < len(c.rest()) && in(c.rest()[n]) {
		n++
	}
	c.skip(n)
}

func (c *cursor) skipSpace() {
	c.skipWhile(func(b byte) bool { return strings.IndexByte(space, b) >= 0 })
}

// found describes the text at the cursor, for errors.
func (c *cursor) found() string {
	if c.done() {
		return "EOF"
	}
	r, _ := utf8.DecodeRuneInString(c.rest())
	return string(r)
}

// enter increments the nesting depth and returns an error above the limit.
func (c *cursor) enter() error {
	c.depth++
	if c.depth > MaxRulesNesting {
		return syntaxError(c.at, "objects are nested deeper than %d", MaxRulesNesting)
	}
	return nil
}

func (c *cursor) leave() { c.depth-- }

// quoted reads a string in double quotes and returns the source text, quotes included. A string has a single line and
// no control characters.
func (c *cursor) quoted() (string, error) {
	rest := c.rest()
	for i := 1; i < len(rest); i++ {
		switch b := rest[i]; {
		case b == '"':
			c.skip(i + 1)
			return rest[:i+1], nil
		case b == '\\':
			i++
		case b < ' ' && b != '\t':
			return "", syntaxError(c.at, "string is not terminated")
		}
	}
	return "", syntaxError(c.at, "string is not terminated")
}

// syntaxError returns an error with a position in Consul's format.
func syntaxError(at position, format string, args ...any) error {
	return errs.Errorf(errs.Invalid, "Failed to parse ACL rules: At %d:%d: "+format, append([]any{at.line, at.col}, args...)...)
}
