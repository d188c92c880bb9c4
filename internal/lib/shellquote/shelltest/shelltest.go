// Package shelltest runs the commands that the product offers to copy, with a stand-in for each program.
package shelltest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Names do something else than being a name in a command that does not quote them.
var Names = []string{
	"team-a; echo made > made", "$(touch made)", "`touch made`", "it's", "'; touch made; '", "a\ntouch made\n", "-replace", "a && touch made", "*", "a\x1b[2Jb",
}

// Arguments runs line in a shell and returns the arguments that the program in it got. consul and aws are
// stand-ins that print their arguments. The test fails if the line does anything else.
func Arguments(t testing.TB, line string) []string {
	t.Helper()
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("bash is not installed")
	}
	programs, dir := t.TempDir(), t.TempDir()
	for _, name := range []string{"consul", "aws"} {
		if err := os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/sh\nprintf '%s\\0' \"$@\"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(bash, "-c", line)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH"))
	out, err := cmd.Output() // on stderr bash may complain about this machine's locale
	if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%q ran more than one command: %s, %v, files %v", line, out, err, left)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}
