package catalog

import (
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

func TestWatch_Handlers(t *testing.T) {
	env := &command.Env{Getenv: func(string) string { return "" }}
	for _, tc := range []struct {
		args  []string
		shell bool
		want  string
	}{
		{[]string{"echo", "a b"}, true, `[echo a b] "/bin/sh" ""`},
		{[]string{"echo", "a b"}, false, `[echo a b] "" ""`},
		{[]string{"https://x/y"}, true, `[] "" "https://x/y"`},
	} {
		h := newHandler(env, tc.args, tc.shell)
		if got := fmt.Sprintf("%v %q %q", h.Args, h.Shell, h.URL); got != tc.want || tc.shell && len(h.Args) > 1 {
			t.Errorf("%q: %s", tc.args, got)
		}
	}
}
