package command

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"strings"
	"testing"
)

func TestRun_EmptyTokenFile(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.WriteFile("blank", []byte("\uFEFF\r\n"), 0o600), os.WriteFile("token", []byte("a"), 0o600)); err != nil {
		t.Fatal(err)
	}
	denied := errors.New("403")
	for _, c := range []struct {
		args, variable string
		result         error
		noted          bool
	}{
		{"-token-file=blank", "", denied, true},
		{"-from-token-file=blank", "token", denied, true},
		{"", "blank", ExitCode(1), true},
		{"-token-file=token", "blank", denied, false},
		{"-token-file=blank", "", nil, false},
	} {
		var stderr strings.Builder
		Run(t.Context(), &Env{Out: io.Discard, Err: &stderr, Getenv: func(string) string { return c.variable }}, &Command{
			Flags: func(fs *flag.FlagSet) {
				fs.String("token-file", "", "")
				fs.String("from-token-file", "", "")
			},
			Run: func(context.Context, *Env, []string) error { return c.result },
		}, strings.Fields(c.args))
		if got := strings.Contains(stderr.String(), "token file blank is empty"); got != c.noted {
			t.Errorf("%+v: stderr = %q", c, &stderr)
		}
	}
}
