package servicesfile

import (
	"regexp"
	"strings"
)

// The tokens that all readers split alike. A value stays on one line, and a word within brackets has neither a colon nor a question mark.
const (
	anywhere  = `:?[ \t]+(#.*)?|:$|"([^"\\]|\\.)*":?|'([^']|'')*'|[\[\]{},]`
	wordStart = `[^\s\-?:,\[\]{}#&*!|>'"%@` + "`]"
)

var (
	blockToken = regexp.MustCompile(`^(` + anywhere + `|-( +(#.*)?|$)|` + wordStart + `([^\s:]|:+[^\s:]| +[^\s:#])*)`)
	flowToken  = regexp.MustCompile(`^(` + anywhere + `|` + wordStart + `([^\s:?,\[\]{}]| +[^\s:?,\[\]{}#])*)`)
	marker     = regexp.MustCompile(`^(---|\.\.\.)( +#.*| *)$`)
)

// checkLayout refuses what our library of YAML tolerates, but that of Terraform or of the CDK does not. It expects a text without other
// problems, whose messages are more specific.
func (r *reader) checkLayout(text string) {
	depth := 0   // of brackets
	parent := -1 // the indentation of the key whose value they are
	begun, ended := false, false
	for i, line := range strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n") {
		rest := strings.TrimLeft(line, " ")
		indent := len(line) - len(rest)
		closes := depth == 1 && indent == parent && strings.IndexAny(rest, "]}") == 0
		switch {
		case strings.ContainsAny(line, "\r\ufeff"):
			r.fail(i+1, "the line has a carriage return without a line feed, or a byte order mark: remove it")
			return
		case depth > 0 && strings.HasPrefix(line, "#"):
			r.fail(i+1, "some readers of YAML need a comment within brackets to be indented: indent it")
			return
		case rest == "" || rest[0] == '#':
			continue
		case strings.HasPrefix(strings.TrimLeft(rest, "- "), "\t"):
			r.fail(i+1, "the line is indented with a tab: use spaces")
			return
		case rest[0] == ':':
			r.fail(i+1, "some readers of YAML need a key and its colon on one line: move the colon up")
			return
		case ended || !begun && strings.HasPrefix(line, "..."):
			r.fail(i+1, "readers of YAML take this for a second document: remove the ...")
			return
		case marker.MatchString(line):
			begun, ended = true, line[0] == '.'
			continue
		case depth > 0 && indent <= parent && !closes:
			r.fail(i+1, "some readers of YAML need a line within brackets to be indented further than their key: indent it")
			return
		}

		for begun = true; rest != ""; {
			pattern := blockToken
			if depth > 0 {
				pattern = flowToken
			}
			token := pattern.FindString(rest)
			switch {
			case token == "":
				r.fail(i+1, "readers of YAML take %+.20q differently: keep a value on one line, quote it, and put a space after : and before #",
					rest)
				return
			case token == "[" || token == "{":
				depth++
			case token == "]" || token == "}":
				depth--
			case depth == 0 && (token[0] == ':' || strings.HasSuffix(token, `":`)):
				parent = indent
			}
			rest = rest[len(token):]
		}
	}
}
