package command_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

func TestFprintf_EscapesArguments(t *testing.T) {
	for _, c := range []struct {
		format string
		arg    any
		want   string
	}{
		{"%s\n", "web", "web\n"},
		{"%-6s|\n", "日本", "日本    |\n"},
		{"%s\n", "a\nb\t\x1b[2J", `a\nb\t\x1b[2J` + "\n"},
		{"%s\n", "right\u202eleft \xff", `right\u202eleft \xff` + "\n"},
		{"%s\n", "日本\u3000語 10\u00a0% 👩\u200d💻 می\u200cخواهم", "日本\u3000語 10\u00a0% 👩\u200d💻 می\u200cخواهم\n"},
		{"%s\n", "web\u200d \u2066x\u2069 a\u2028b", `web\u200d \u2066x\u2069 a\u2028b` + "\n"},
		{"%v\n", []string{"a\nb"}, `[a\nb]` + "\n"},
		{"%q\n", "a\nb", `"a\nb"` + "\n"},
		{"%v\n", errors.New("one\n\ttwo\x1b"), "one\n\ttwo\\x1b\n"},
		{"%s\n", command.Lines("a {\r\n\tb\x1b\n}"), "a {\n\tb\\x1b\n}\n"},
		{"%d%%\n", uint32(5), "5%\n"},
	} {
		var got strings.Builder
		if _, err := command.Fprintf(&got, c.format, c.arg); err != nil || got.String() != c.want {
			t.Errorf("%q with %#v is %q, want %q, %v", c.format, c.arg, got.String(), c.want, err)
		}
	}
}
