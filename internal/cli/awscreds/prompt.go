package awscreds

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/term"

	"github.com/lictor/lictor/internal/lib/command"
)

var (
	codePattern = regexp.MustCompile(`^\d{6}$`)
	codeStart   = regexp.MustCompile(`^[ \t]*(\d{0,5}|\d{6}[ \t\r]*)$`)

	errNoTerminal = errors.New("it needs an MFA code, and there is no terminal: run the command in one, " +
		"or pass the code as the first line of standard input")
)

// pipedCode returns the code that is the first line of standard input, or "". Other input is the command's, and stays in env.In.
func pipedCode(env *command.Env) (string, error) {
	if env.In == nil || isTerminal(env.In) {
		return "", nil
	}
	fmt.Fprintln(env.Err, "Looking for the MFA code on standard input.") // the read can block

	var line []byte
	for next := make([]byte, 1); codeStart.Match(line); line = append(line, next[0]) {
		if _, err := io.ReadFull(env.In, next); err != nil {
			break
		}
	}
	if code := strings.TrimSpace(string(line)); codePattern.MatchString(code) {
		return code, nil
	}
	return "", unread(env, line)
}

func isTerminal(in io.Reader) bool {
	file, ok := in.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// unread puts data back in front of env.In. A file stays a file: os/exec would wait for the end of any other reader, even after its
// command has exited.
func unread(env *command.Env, data []byte) error {
	if len(data) == 0 {
		return nil
	}
	complete := io.MultiReader(bytes.NewReader(data), env.In)
	if _, isFile := env.In.(*os.File); !isFile {
		env.In = complete
		return nil
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	go func() { // until the input or the process ends
		_, _ = io.Copy(writer, complete)
		_ = writer.Close()
	}()
	env.In = reader
	return nil
}

// typedCode prompts at the process's terminal, wherever its streams lead.
func typedCode(env *command.Env) (string, error) {
	if _, isFile := env.In.(*os.File); !isFile { // the command does not have the streams of this process
		return "", errNoTerminal
	}
	terminal, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return "", errNoTerminal
	}
	defer terminal.Close()

	for {
		fmt.Fprint(terminal, "MFA code: ")
		line, err := bufio.NewReader(terminal).ReadString('\n') // a terminal returns one line at a time
		if code := strings.TrimSpace(line); codePattern.MatchString(code) {
			return code, nil
		}
		if err != nil {
			return "", fmt.Errorf("it needs an MFA code, and none was typed: %w", err)
		}
		fmt.Fprintln(terminal, "A code has six digits.")
	}
}
