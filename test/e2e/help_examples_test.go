package e2e

import (
	"errors"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lictor/lictor/internal/lib/command"
)

// cmdExample runs an example from the help of a command with bash, and checks its exit code: example COMMAND NUMBER EXIT [OLD NEW]...
// The first example has the number 1. Each OLD in it is replaced by NEW.
func cmdExample(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	if len(args) < 3 || len(args)%2 == 0 {
		ts.Fatalf("usage: example COMMAND NUMBER EXIT [OLD NEW]...")
	}
	lines := strings.Split(command.Examples()[args[0]], "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" || strings.HasPrefix(line, "# ") })
	number, err := strconv.Atoi(args[1])
	if err != nil || number < 1 || number > len(lines) {
		ts.Fatalf("%s has no example %s", args[0], args[1])
	}
	line := strings.NewReplacer(args[3:]...).Replace(lines[number-1])

	code := 0
	err = ts.Exec("bash", "-ec", line)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if strconv.Itoa(code) != args[2] {
		ts.Fatalf("%s exits with %d, want %s", line, code, args[2])
	}
}
