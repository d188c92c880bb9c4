package importecs

import (
	"strings"
	"testing"
)

func TestMergeLines(t *testing.T) {
	// Each word is a line, and _ is a space.
	text := func(words string) string { return strings.NewReplacer(" ", "\n", "_", " ").Replace(words) + "\n" }
	for _, c := range []struct{ name, base, wanted, edited, want string }{
		{name: "other lines", base: "a b c", wanted: "a b __C", edited: "x A b c", want: "x A b __C"},
		{name: "formatted", base: "a_=_1 b", wanted: "a_=_1 __c__d b", edited: "a___=_1 b", want: "a___=_1 __c__d b"},
		{name: "already added", base: "a { r } z", wanted: "a { r } { s } z", edited: "A { r } { s } z", want: "A { r } { s } z"},
		{name: "removed lines were edited", base: "a { r } { s } z", wanted: "a { r } z", edited: "A { r } Z z", want: ""},
		{name: "same line", base: "a b c", wanted: "a B c", edited: "a x c", want: ""},
	} {
		got, err := mergeLines(text(c.base), text(c.wanted), text(c.edited))
		if conflict := c.want == ""; (err != nil) != conflict || !conflict && got != text(c.want) {
			t.Errorf("%s: mergeLines() = %q, %v, want %q", c.name, got, err, c.want)
		}
	}
}
