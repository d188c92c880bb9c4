package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

func TestRun_WriteError(t *testing.T) {
	var complaints strings.Builder
	env := &Env{Out: fullDisk{}, Err: &complaints}
	command := &Command{Name: "export", Run: func(_ context.Context, env *Env, _ []string) error {
		fmt.Fprintln(env.Out, "[]")
		return nil
	}}
	if code := Run(t.Context(), env, command, nil); code != ExitFailure || !strings.Contains(complaints.String(), "no space left on device") {
		t.Errorf("exit code %d, %q", code, &complaints)
	}
}

func TestNote_NotInOutputForPrograms(t *testing.T) {
	command := &Command{Name: "list", Run: func(_ context.Context, env *Env, _ []string) error {
		env.Note("a note")
		fmt.Fprint(env.Out, "[]")
		return nil
	}}
	dir := t.TempDir()
	var files [2]*os.File
	for i := range files {
		file, err := os.Create(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		files[i] = file
	}
	for _, c := range []struct {
		err  *os.File
		want string
	}{{files[0], "[]"}, {files[1], "[][]a note\n"}} {
		if code := Run(t.Context(), &Env{Out: files[0], Err: c.err}, command, nil); code != 0 {
			t.Errorf("exit code %d", code)
		}
		out, _ := os.ReadFile(files[0].Name())
		rest, _ := os.ReadFile(files[1].Name())
		if got := string(out) + string(rest); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestNote_WithoutOutput(t *testing.T) {
	both, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer both.Close()
	Run(t.Context(), &Env{Out: both, Err: both}, &Command{Name: "list", Run: func(_ context.Context, env *Env, _ []string) error {
		env.Note("a note")
		return nil
	}}, nil)
	if got, _ := os.ReadFile(both.Name()); string(got) != "a note\n" {
		t.Errorf("output after 2>&1 = %q, want the note", got)
	}
}
