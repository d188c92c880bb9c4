package frame

import (
	"html/template"
	"regexp"
)

// rightToLeft matches names with right-to-left letters or bidirectional control characters.
var rightToLeft = regexp.MustCompile(`[^\s“”"',:;()]*[\p{Arabic}\p{Hebrew}\p{Syriac}\p{Thaana}\p{Nko}\x{202A}-\x{202E}\x{2066}-\x{2069}][^\s“”"',:;()]*`)

// EscapeText escapes text and isolates right-to-left names with <bdi>, so that they do not reorder the words around them.
func EscapeText(text string) template.HTML {
	out, done := "", 0
	for _, at := range rightToLeft.FindAllStringIndex(text, -1) {
		out += template.HTMLEscapeString(text[done:at[0]]) + "<bdi>" + template.HTMLEscapeString(text[at[0]:at[1]]) + "</bdi>"
		done = at[1]
	}
	return template.HTML(out + template.HTMLEscapeString(text[done:])) //nolint:gosec // all of it is escaped
}

// EscapeText is the function EscapeText, for templates.
func (r *Request) EscapeText(text string) template.HTML { return EscapeText(text) }
