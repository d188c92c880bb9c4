package shellquote_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/shellquote"
)

// specialWords are words that have to be quoted.
var specialWords = []string{
	"team-a; echo made > made", "$(touch made)", "`touch made`", "it's", "'; touch made; '", "a\ntouch made\n", "-n", "",
	"*", "~", "=ls", "a=~", "{a,b}", `back\slash`, `\`, "!!", "a\x1b[2Jb", "\x03touch made\r", "right\u202eleft", "\xff", `'\'' "`, "#a", "日本 語",
}

func TestCommand_SpecialWords(t *testing.T) {
	for _, name := range []string{"sh", "bash", "zsh"} {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Logf("%s is not installed", name)
			continue
		}
		dir := t.TempDir()
		for _, word := range specialWords {
			line := shellquote.Command("printf", `%s|`, word, "end")
			if strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r == 0x7f || r == '\u202e' }) {
				t.Errorf("%q has characters that a terminal interprets", line)
			}
			cmd := exec.Command(path, "-c", line)
			cmd.Dir = dir
			out, err := cmd.Output()
			exact := name != "sh" || !strings.HasPrefix(line, "printf '%s|' $'") // dash does not support $'…'
			if want := word + "|end|"; err != nil || exact && string(out) != want {
				t.Errorf("%s -c %q printed %q, %v; want %q", name, line, out, err, want)
			}
		}
		if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
			t.Errorf("%s made %q: it ran part of a word", name, left)
		}
	}
}

func TestQuote_SpecialWords(t *testing.T) {
	for _, word := range specialWords {
		out, err := exec.Command("/bin/sh", "-c", "printf %s "+shellquote.Quote(word)).Output()
		if err != nil || string(out) != word {
			t.Errorf("sh printed %q for %q, %v", out, word, err)
		}
	}
}

func TestCommand_PlainWords(t *testing.T) {
	const want = "consul intention create -allow web default/api-v1.2_x"
	if got := shellquote.Command(strings.Fields(want)...); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPositional(t *testing.T) {
	if got := shellquote.Positional("web", "-replace"); !slices.Equal(got, []string{"--", "web", "-replace"}) {
		t.Errorf("got %q", got)
	}
	if got := shellquote.Positional("web", "api"); !slices.Equal(got, []string{"web", "api"}) {
		t.Errorf("got %q", got)
	}
}
