package main

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
)

// eachOwnCommand visits the commands of lictor, without those of consul and consul-ecs.
func eachOwnCommand(path string, c *command.Command, visit func(path string, c *command.Command)) {
	if path == "lictor consul" || path == "lictor consul-ecs" {
		return
	}
	if c.Run != nil {
		visit(path, c)
	}
	for _, sub := range c.Sub {
		eachOwnCommand(path+" "+sub.Name, sub, visit)
	}
}

func helpOf(t *testing.T, path string) string {
	var out strings.Builder
	command.Run(t.Context(), &command.Env{Out: &out, Err: &out}, root(), append(strings.Fields(path)[1:], "-h"))
	return out.String()
}

func TestHelp_BeginsWithExamples(t *testing.T) {
	beginning := regexp.MustCompile(`^Usage: (.*\n){4,10}Examples:\n\n(  # .+\n  [^#].+\n){2,3}(\n|$)`)
	eachOwnCommand("lictor", root(), func(path string, _ *command.Command) {
		if help := helpOf(t, path); !beginning.MatchString(help) {
			t.Errorf("%s -h does not begin with a short purpose and two or three examples with comments:\n%s", path, help)
		}
	})
}

func TestHelp_UsualFlagsFirst(t *testing.T) {
	const fewFlags = 7
	listedFlag := regexp.MustCompile(`(?m)^  -(\S+).*\n {8}\S`)
	eachOwnCommand("lictor", root(), func(path string, c *command.Command) {
		var listed []string
		for _, match := range listedFlag.FindAllStringSubmatch(helpOf(t, path), -1) {
			listed = append(listed, match[1])
		}
		if len(listed) > fewFlags && (len(c.Usual) == 0 || len(c.Usual) > fewFlags) {
			t.Errorf("%s has %d flags and %d usual ones, want 1 to %d usual ones", path, len(listed), len(c.Usual), fewFlags)
		}
		if first := listed[:min(len(listed), len(c.Usual))]; !slices.Equal(first, c.Usual) {
			t.Errorf("%s -h lists %q first, want %q", path, first, c.Usual)
		}
	})
}

// Grouping and wrapping must lose no flag and no word.
func TestHelp_CompleteDescriptions(t *testing.T) {
	eachOwnCommand("lictor", root(), func(path string, c *command.Command) {
		if c.Flags == nil {
			return
		}
		help := strings.Join(strings.Fields(helpOf(t, path)), " ")
		fs := flag.NewFlagSet(path, flag.ContinueOnError)
		c.Flags(fs)
		fs.VisitAll(func(f *flag.Flag) {
			if _, usage := flag.UnquoteUsage(f); !strings.Contains(help, usage) {
				t.Errorf("%s -h lacks the description of -%s: %s", path, f.Name, usage)
			}
		})
	})
}
