package main

import (
	"flag"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

// TestExamples_Parse checks the examples in the help: every command with arguments has at least two, and its flags accept
// them.
func TestExamples_Parse(t *testing.T) {
	left := command.Examples()
	check := func(path string, c *command.Command) {
		lines := strings.Split(left[path], "\n")
		if left[path] == "" && c.Args == "" {
			return
		}
		if len(lines) < 2 {
			t.Errorf("%s has no two examples in internal/lib/command/examples.go", path)
		}
		for _, line := range lines {
			if strings.HasPrefix(line, "# ") {
				continue
			}
			args, found := exampleArgs(line, path)
			fs := flag.NewFlagSet(path, flag.ContinueOnError)
			fs.SetOutput(io.Discard)
			if c.Flags != nil {
				c.Flags(fs)
			}
			if err := fs.Parse(args); err != nil || !found {
				t.Errorf("%s: %v", line, err)
			}
			if c.Args != "" && !strings.HasPrefix(c.Args, "[") && fs.NArg() == 0 {
				t.Errorf("%s: there is no argument for %s", line, c.Args)
			}
		}
		delete(left, path)
	}
	var walk func(path string, c *command.Command)
	walk = func(path string, c *command.Command) {
		if c.Run != nil {
			check(path, c)
		}
		for _, sub := range c.Sub {
			walk(path+" "+sub.Name, sub)
		}
	}
	for _, sub := range root().Sub {
		switch sub.Name {
		case "consul", "consul-ecs":
			walk(sub.Name, sub)
		default:
			walk("lictor "+sub.Name, sub)
		}
	}
	for path := range left {
		t.Errorf("there is no command %s for its examples", path)
	}
}

var word = regexp.MustCompile(`(?:'[^']*'|[^\s'])+`)

// exampleArgs returns the arguments of the command with a path in a line for the shell.
func exampleArgs(line, path string) (args []string, found bool) {
	_, rest, found := strings.Cut(line, path)
	for _, w := range word.FindAllString(strings.TrimSuffix(rest, ")"), -1) {
		if strings.ContainsAny(w[:1], "|<>") {
			break
		}
		args = append(args, strings.ReplaceAll(w, "'", ""))
	}
	return args, found
}
