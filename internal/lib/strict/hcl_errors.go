package strict

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/hcl/hcl/scanner"
	"github.com/hashicorp/hcl/hcl/token"
)

// The errors of this file replace those of the HCL library, which name its tokens, and quote text that may be a secret.

const (
	backslashHint = `write a backslash in a string as \\`
	terraformHint = "variables and functions, as in Terraform, are not supported"
)

// scanProblem describes the error msg that the scanner reports at an offset of text.
func scanProblem(text []byte, offset int, msg string) string {
	offset = min(offset, len(text))
	switch r, _ := utf8.DecodeRune(text[offset:]); {
	case msg == "literal not terminated":
		return "a string lacks its closing quote"
	case msg == "illegal char escape":
		return "invalid escape sequence: " + backslashHint
	case msg == "expected '/' for comment":
		return "put double quotes around the value"
	case msg != "illegal char":
		return msg
	case r > unicode.MaxASCII:
		return fmt.Sprintf("%s %q: use ASCII quotes and spaces around keys and values", msg, r)
	case r == ':':
		return colonProblem(text, offset)
	case r == '%':
		return "unexpected '%': write a percentage as a plain number"
	case r == ';':
		return "unexpected ';': separate settings with line breaks"
	case r == '(', r == '$', r == '?':
		return fmt.Sprintf("unexpected %q: %s", r, terraformHint)
	default:
		return fmt.Sprintf("unexpected %q: strings need double quotes", r)
	}
}

// colonProblem describes a colon outside of a string.
func colonProblem(text []byte, offset int) string {
	switch {
	case bytes.ContainsAny(RemoveComments(text[:offset]), "={"):
		return `unexpected ':': write Key = "value", with = and double quotes`
	case bytes.Contains(text, []byte("apiVersion:")):
		return `the file is a Kubernetes resource in YAML, which is not supported: write the fields of its spec in HCL or JSON, ` +
			`with Kind and Name, such as Kind = "service-defaults"`
	}
	return `the file looks like YAML, which is not supported: write HCL (Key = "value"), or convert it with yq -o=json; JSON begins with {`
}

// innermost matches the position and the message of a parser's error, which each enclosing list has wrapped.
var innermost = regexp.MustCompile(`^(?:At [\d:]+ error while trying to parse \w+ within list: )*At (\d+:\d+): (.*)`)

// parseError describes an error of the parser.
func parseError(text []byte, err error) error {
	if err := tokenError(text); err != nil {
		return err
	}
	match := innermost.FindStringSubmatch(err.Error())
	switch {
	case match == nil:
		return err
	case strings.HasPrefix(match[2], "error parsing list"):
		return fmt.Errorf("at %s: a comma is missing before this element of the list", match[1])
	}
	return fmt.Errorf("at %s: expected = or { after a key, and quotes around a string", match[1])
}

// tokenError looks for the mistakes that the parser reports only at a later token, often in another line. It is for text that
// the parser has rejected, and returns nil if it finds none.
func tokenError(text []byte) error {
	s := scanner.New(text)
	s.Error = func(token.Pos, string) {} // scanHCL has reported them
	var last token.Token
	var open []token.Token
	for t := s.Scan(); t.Type != token.EOF; last, t = t, s.Scan() {
		adjacent := t.Pos.Offset == last.Pos.Offset+len(last.Text) && (t.Type.IsIdentifier() || t.Type == token.PERIOD)
		switch {
		case adjacent && last.Type == token.STRING:
			return fmt.Errorf(`at %s: text follows the end of a string: write a quote in a string as \"`, t.Pos)
		case adjacent && (last.Type == token.NUMBER || last.Type == token.FLOAT):
			return fmt.Errorf(`at %s: a value that is not a plain number needs double quotes, such as "5s" or "10.0.0.1"`, last.Pos)
		case t.Type == token.IDENT && last.Type == token.ASSIGN && t.Pos.Line > last.Pos.Line:
			return fmt.Errorf("at %s: a value is missing after =", last.Pos)
		case t.Type == token.IDENT && last.Type == token.ASSIGN:
			return fmt.Errorf("at %s: expected a string in double quotes, a number, true or false; %s", t.Pos, terraformHint)
		case t.Type == token.LBRACE, t.Type == token.LBRACK:
			open = append(open, t)
		case t.Type != token.RBRACE && t.Type != token.RBRACK:
		case len(open) == 0:
			return fmt.Errorf("at %s: this %s closes nothing: remove it", t.Pos, t.Text)
		default:
			opening := open[len(open)-1]
			if (opening.Type == token.LBRACE) != (t.Type == token.RBRACE) {
				return fmt.Errorf("at %s: this %s does not match the %s at %s", t.Pos, t.Text, opening.Text, opening.Pos)
			}
			open = open[:len(open)-1]
		}
	}
	if len(open) > 0 {
		return fmt.Errorf("at %s: this %s is never closed", open[len(open)-1].Pos, open[len(open)-1].Text)
	}
	return nil
}
