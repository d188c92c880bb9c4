package command

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	release "github.com/lictor/lictor/internal/lib/version"
)

// Manual returns the command that writes man pages: for each program, and for each top-level command with subcommands.
func Manual(programs func() []*Command) *Command {
	return &Command{
		Name: "manual", Args: "DIR", Short: "Write man pages for all commands to a directory",
		Long: "The pages have the same text as -h. To read a page, run man DIR/lictor-doctor.1.",
		Run: func(_ context.Context, _ *Env, args []string) error {
			dir, err := OneArgument(args, "the directory")
			if err != nil {
				return err
			}
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			for name, page := range manualPages(programs()) {
				if err := os.WriteFile(filepath.Join(dir, name+".1"), page, 0o644); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// manualPages returns the man pages by name, such as consul-acl.
func manualPages(programs []*Command) map[string][]byte {
	pages := map[string][]byte{}
	for _, program := range programs {
		pages[program.Name] = nil
	}
	for _, program := range programs {
		var page bytes.Buffer
		manualHead(&page, program.Name, program)
		fmt.Fprint(&page, ".SH COMMANDS\n")
		section := ""
		for _, sub := range program.Sub {
			if sub.Section != section {
				section = sub.Section
				fmt.Fprintf(&page, ".SS \"%s\"\n", roff(section))
			}
			name := program.Name + "-" + sub.Name
			if _, isProgram := pages[sub.Name]; isProgram {
				name = sub.Name
			} else {
				pages[name] = manualPage(program.Name, sub)
			}
			fmt.Fprintf(&page, ".TP\n.BR %s (1)\n%s.\n", roff(name), roff(sub.Short))
		}
		pages[program.Name] = page.Bytes()
	}
	return pages
}

// manualPage returns the man page of a command, with a section for each subcommand.
func manualPage(program string, c *Command) []byte {
	var page bytes.Buffer
	path := program + " " + c.Name
	manualHead(&page, path, c)
	manualExamples(&page, path)
	common := c.manualOptions(&page)
	c.eachBelow(path, func(path string, sub *Command) {
		if sub.Run == nil {
			return
		}
		fmt.Fprintf(&page, ".SH \"%s\"\n", roff(path))
		sub.manualUse(&page, path)
		fmt.Fprintf(&page, ".PP\n%s.\n", roff(sub.Short))
		manualText(&page, sub.Long)
		manualExamples(&page, path)
		if more := sub.manualOptions(&page); len(more) > len(common) {
			common = more
		}
	})
	if len(common) > 0 {
		fmt.Fprint(&page, ".SH API CONNECTION OPTIONS\n")
		manualFlags(&page, common)
	}
	fmt.Fprintf(&page, ".SH SEE ALSO\n.BR %s (1)\n", roff(program))
	return page.Bytes()
}

func (c *Command) eachBelow(path string, visit func(path string, c *Command)) {
	for _, sub := range c.Sub {
		path := path + " " + sub.Name
		visit(path, sub)
		sub.eachBelow(path, visit)
	}
}

func manualHead(w io.Writer, path string, c *Command) {
	name := strings.ReplaceAll(path, " ", "-")
	date, _, _ := strings.Cut(release.BuildDate, "T")
	fmt.Fprintf(w, ".TH \"%s\" 1 \"%s\" \"%s\"\n", roff(strings.ToUpper(name)), date, "Lictor "+release.Lictor)
	fmt.Fprintf(w, ".SH NAME\n%s \\- %s\n.SH SYNOPSIS\n", roff(name), roff(c.Short))
	c.manualUse(w, path)
	fmt.Fprintf(w, ".SH DESCRIPTION\n%s.\n", roff(c.Short))
	manualText(w, c.Long)
}

// manualUse writes the synopsis of c.
func (c *Command) manualUse(w io.Writer, path string) {
	args := c.Args
	if c.Run == nil {
		args = "command [options] [arguments]"
	} else if own, common := splitFlags(c.flagSet()); len(own)+len(common) > 0 {
		args = strings.TrimSpace("[options] " + args)
	}
	fmt.Fprintf(w, ".B %s\n%s", roff(path), lineOf(roff(args)))
}

// manualOptions writes the flags and the details of c, and returns the common flags for the API connection.
func (c *Command) manualOptions(w io.Writer) (common []*flag.Flag) {
	if c.Run == nil {
		return nil
	}
	own, common := splitFlags(c.flagSet())
	groups := c.GroupFlags(own)
	for _, group := range groups {
		if len(groups) > 1 {
			fmt.Fprintf(w, ".SS \"%s\"\n", group.Title)
		}
		manualFlags(w, group.Flags)
	}
	if c.Details != "" {
		var details strings.Builder
		manualText(&details, c.Details)
		// A heading begins a paragraph by itself, and mandoc warns about a second beginning.
		fmt.Fprint(w, ".SS Details\n", strings.TrimPrefix(details.String(), ".PP\n"))
	}
	return common
}

func manualFlags(w io.Writer, flags []*flag.Flag) {
	for _, f := range flags {
		name := roff("-" + f.Name)
		value, usage := describe(f)
		if value != "" {
			name += ` \fI` + roff(value) + `\fR`
		}
		fmt.Fprintf(w, ".TP\n.B %s\n%s.\n", name, roff(usage))
	}
}

// manualExamples writes the examples of the command with a path.
func manualExamples(w io.Writer, path string) {
	if lines := examples[path]; lines != "" {
		manualText(w, "Examples:\n\n"+Indent("  ", lines))
	}
}

// manualText writes the paragraphs of a description. Indented lines are preformatted.
func manualText(w io.Writer, text string) {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		switch {
		case paragraph == "":
		case strings.HasPrefix(paragraph, " "):
			fmt.Fprintf(w, ".PP\n.EX\n%s.EE\n", lineOf(roff(paragraph)))
		default:
			fmt.Fprintf(w, ".PP\n%s", lineOf(roff(paragraph)))
		}
	}
}

func lineOf(text string) string {
	if text == "" {
		return ""
	}
	return text + "\n"
}

var roffText = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, `"`, `\(dq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`, "\n.", "\n\\&.")

// roff escapes text for a man page.
func roff(text string) string {
	return strings.TrimPrefix(roffText.Replace("\n"+text), "\n")
}
