package textlines

import (
	"strings"
	"testing"
)

func TestWrap(t *testing.T) {
	for text, want := range map[string]string{"": "", "a b c": "a b c", "a b cd": "a b|cd", "a toolong b": "a|toolong|b"} {
		if got := strings.Join(Wrap(strings.Fields(text), " ", 5), "|"); got != want {
			t.Errorf("Wrap(%q) = %q, want %q", text, got, want)
		}
	}
}
