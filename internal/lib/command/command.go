// Package command runs the command line: a tree of commands based on package flag. A command parses its flags, and prints
// the result to Env.Out and errors to Env.Err. Texts, layouts and exit codes of consul commands must not change, because
// scripts match them.
package command

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/lictor/lictor/internal/lib/textfile"
)

// Command is a command if Run is set, else a group of the commands in Sub.
type Command struct {
	Name  string
	Args  string // positional arguments in the usage, such as "[FILE|-]"
	Short string // one line without a period
	Long  string // paragraphs before the examples; may be empty

	// Usual names the flags that most users need. The help lists them first, in this order.
	Usual []string
	// Details has the paragraphs that follow the flags, such as the exit codes; may be empty.
	Details string

	Flags     func(*flag.FlagSet)
	FlagError string // prefix of errors about flags
	LateFlags bool   // flags may also follow the arguments
	// Run executes the command with the positional arguments. The text of an error is printed unchanged. The exit code
	// is 1 unless the error is or wraps an ExitCode.
	Run func(ctx context.Context, env *Env, args []string) error

	// Section is the heading under which the usage of its group lists the command; may be empty. See InSection.
	Section string

	Sub []*Command
	// Absent has the Consul commands of this group that do not exist here, each with an alternative.
	Absent map[string]string
	// Mistaken has words that users expect in this group, each with the command to suggest.
	Mistaken map[string]string
	// Hint returns a line to print after the error of any command below the root, or "". Only the root's is used; it may be nil.
	Hint func(env *Env, fs *flag.FlagSet, err error) string
}

// InSection puts commands under a heading of their group's list, and returns them.
func InSection(heading string, commands ...*Command) []*Command {
	for _, c := range commands {
		c.Section = heading
	}
	return commands
}

// Env is the environment of a command: streams, variables and signals.
type Env struct {
	In       io.Reader
	Out, Err io.Writer
	// Getenv reads an environment variable. If the result is empty, the API client reads the environment of the
	// process.
	Getenv func(string) string
	// Signals receives the signals of the process, for commands that forward signals to a child; may be nil.
	Signals <-chan os.Signal

	root *Command
}

// OSEnv returns the environment of the process.
func OSEnv() *Env {
	return &Env{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Getenv: textfile.Getenv}
}

// ExitCode is an error without a message that sets the exit code.
type ExitCode int

func (c ExitCode) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// usageError is an error that is printed together with the command's usage: on Env.Err, or on Env.Out if usageOnOut is
// set.
type usageError struct {
	text       string
	usageOnOut bool
}

func (e *usageError) Error() string { return e.text }

// UsageErrorf returns an error that is printed together with the command's usage.
func UsageErrorf(format string, args ...any) error {
	return &usageError{text: fmt.Sprintf(format, args...)}
}

// UsageErrorOnOutf is UsageErrorf for commands that print the usage to Env.Out.
func UsageErrorOnOutf(format string, args ...any) error {
	return &usageError{text: fmt.Sprintf(format, args...), usageOnOut: true}
}

// Errorf is fmt.Errorf for errors written as sentences, which linters would reject.
func Errorf(format string, args ...any) error {
	return fmt.Errorf(format, args...)
}

const (
	ExitFailure        = 1
	exitUnknownCommand = 127 // for the first word only; an unknown word in a group returns ExitFailure
)

// Run runs the command that args select in root and returns the exit code. An incomplete output is an error.
func Run(ctx context.Context, env *Env, root *Command, args []string) int {
	if len(args) > 0 {
		switch args[0] {
		case "-v", "-version", "--version":
			args = append([]string{"version"}, args[1:]...)
		}
	}
	out := &output{Writer: env.Out}
	checked := *env
	checked.Out, checked.root = out, root
	code := root.dispatch(ctx, &checked, root.Name, exitUnknownCommand, args)
	note, failure, err := out.result()
	if note != "" && (code != 0 || !out.used.Load() || !readTogether(env.Out, env.Err)) {
		fmt.Fprintln(env.Err, note)
	}
	if err != nil && code == 0 {
		_, _ = Fprintf(env.Err, "The output is incomplete because writing it failed: %v\n", err)
		code = ExitFailure
	}
	if failure != "" {
		_, _ = Fprintf(env.Err, "%s\n", Lines(failure))
		code = ExitFailure
	}
	return code
}

// dispatch runs c, the command for the words in path. The exit code for an unknown subcommand is unknown.
func (c *Command) dispatch(ctx context.Context, env *Env, path string, unknown int, args []string) int {
	if c.Run != nil {
		return c.execute(ctx, env, path, args)
	}
	if len(args) == 0 {
		c.usage(env.Err, path, nil)
		return unknown
	}
	switch args[0] {
	case "-h", "-help", "--help":
		c.usage(env.Out, path, nil)
		return 0
	case "help":
		return c.dispatch(ctx, env, path, unknown, append(args[1:len(args):len(args)], "-h"))
	}
	for _, sub := range c.Sub {
		if sub.Name == args[0] {
			return sub.dispatch(ctx, env, path+" "+sub.Name, ExitFailure, args[1:])
		}
	}
	if instead := c.Absent[args[0]]; instead != "" {
		fmt.Fprintf(env.Err, "%s %s is not available: %s\n", path, args[0], instead)
		return ExitFailure
	}
	word, _, _ := strings.Cut(args[0], "=") // the value of a misplaced flag may be a secret
	fmt.Fprintf(env.Err, "%s has no command %q%s\n\n", path, word, c.suggestCommand(path, word))
	fmt.Fprintf(env.Err, "%s\n%s -h lists the commands.\n", groupUsageLine(path), path)
	return unknown
}

// execute parses the flags of c and runs it.
func (c *Command) execute(ctx context.Context, env *Env, path string, args []string) int {
	fs := c.flagSet()
	if c.LateFlags {
		args = flagsFirst(fs, args)
	}
	if err := c.parseFlags(fs, args); errors.Is(err, flag.ErrHelp) {
		c.usage(env.Out, path, fs)
		return 0
	} else if err != nil {
		Fprintf(env.Err, "%s%v\n\n%s", c.FlagError, err, Lines(c.shortUsage(path, fs)))
		return ExitFailure
	}

	for _, warning := range c.singleValueWarnings(fs, args) { // before a command asks for confirmation
		fmt.Fprintln(env.Err, "Warning:", warning)
	}
	err := c.Run(ctx, env, fs.Args())
	hints := c.misreadOptions(fs, args, err != nil)
	if err == nil {
		for _, hint := range hints {
			fmt.Fprintln(env.Err, "Warning:", hint)
		}
		if len(hints) == 0 && c.Args == "" && fs.NArg() > 0 {
			env.Note("Warning: arguments were ignored. " + noArgumentsHint)
		}
		return 0
	}
	code := c.printError(env, path, fs, err)
	hints = append(append(hints, valueHints(fs, err)...), pathHint(err))
	if unknown := (x509.UnknownAuthorityError{}); errors.As(err, &unknown) {
		hints = append(hints, "Set CONSUL_CACERT or -ca-file to the CA certificate that signed the server's certificate.")
	}
	if env.root.Hint != nil {
		hints = append(hints, env.root.Hint(env, fs, err))
	}
	for _, hint := range hints {
		if hint != "" {
			fmt.Fprintln(env.Err, hint)
			env.Note("") // a hint is more specific
		}
	}
	noteEmptyTokenFiles(env, fs)
	return code
}

// printError prints the error of c and returns the exit code.
func (c *Command) printError(env *Env, path string, fs *flag.FlagSet, err error) int {
	var code ExitCode
	var wrong *usageError
	switch {
	case errors.As(err, &code):
		return int(code)
	case errors.As(err, &wrong):
		if wrong.usageOnOut {
			c.usage(env.Out, path, fs)
			Fprintf(env.Err, "%v\n", err)
			return ExitFailure
		}
		Fprintf(env.Err, "%v\n\n%s", err, Lines(c.shortUsage(path, fs)))
		return ExitFailure
	}
	Fprintf(env.Err, "%v\n", err)
	return ExitFailure
}

// flagSet returns the flags of c. Package flag prints no errors or usage by itself.
func (c *Command) flagSet() *flag.FlagSet {
	fs := flag.NewFlagSet(c.Name, flag.ContinueOnError)
	fs.SetOutput(io.Discard)
	if c.Flags != nil {
		c.Flags(fs)
	}
	return fs
}

// usage prints the description and the flags of c. fs is nil for a group.
func (c *Command) usage(w io.Writer, path string, fs *flag.FlagSet) {
	if fs == nil {
		c.groupUsage(w, path)
		return
	}
	own, common := splitFlags(fs)
	fmt.Fprintf(w, "%s\n\n  %s.\n", c.usageLine(path, fs), c.Short)
	if c.Long != "" {
		fmt.Fprintf(w, "\n%s", Indent("  ", strings.TrimSpace(c.Long)+"\n"))
	}
	if lines := examples[path]; lines != "" {
		fmt.Fprintf(w, "\nExamples:\n\n%s", Indent("  ", lines+"\n"))
	}
	// The flags of consul commands keep one line each. Commands with usual flags describe them in sentences, which need more.
	wrap := len(c.Usual) > 0
	for _, group := range c.GroupFlags(own) {
		printFlags(w, group, wrap)
	}
	printFlags(w, FlagGroup{Title: "API connection options", Flags: common}, wrap)
	if c.Details != "" {
		fmt.Fprintf(w, "\nDetails:\n\n%s", Indent("  ", c.Details+"\n"))
	}
}

// usageLine returns the first line of the usage.
func (c *Command) usageLine(path string, fs *flag.FlagSet) string {
	options := ""
	fs.VisitAll(func(*flag.Flag) { options = " [options]" })
	return strings.TrimSpace("Usage: " + path + options + " " + c.Args)
}

// shortUsage is printed after an error, without the flags, since a long list would hide the error.
func (c *Command) shortUsage(path string, fs *flag.FlagSet) string {
	return c.usageLine(path, fs) + "\n" + path + " -h lists the options.\n"
}

// splitFlags separates the flags of a command from the common flags for the API connection. Flags without a usage are
// accepted for compatibility and not shown.
func splitFlags(fs *flag.FlagSet) (own, common []*flag.Flag) {
	fs.VisitAll(func(f *flag.Flag) {
		switch _, shared := f.Value.(sharedValue); {
		case f.Usage == "":
		case shared:
			common = append(common, f)
		default:
			own = append(own, f)
		}
	})
	return own, common
}

func groupUsageLine(path string) string {
	return "Usage: " + path + " <command> [options] [arguments]"
}

func (c *Command) groupUsage(w io.Writer, path string) {
	fmt.Fprintf(w, "%s\n\n  %s.\n", groupUsageLine(path), c.Short)
	if c.Long != "" {
		fmt.Fprintf(w, "\n%s", Indent("  ", strings.TrimSpace(c.Long)+"\n"))
	}
	width := 0
	for _, sub := range c.Sub {
		width = max(width, len(sub.Name))
	}
	for i, sub := range c.Sub {
		if i == 0 || sub.Section != c.Sub[i-1].Section {
			fmt.Fprintf(w, "\n%s:\n\n", cmp.Or(sub.Section, "Commands"))
		}
		fmt.Fprintf(w, "  %-*s  %s\n", width, sub.Name, sub.Short)
	}
}

func printFlags(w io.Writer, group FlagGroup, wrap bool) {
	if len(group.Flags) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s:\n\n", group.Title)
	for _, f := range group.Flags {
		value, usage := describe(f)
		if wrap {
			usage = strings.Join(wrapDescription(usage), "\n        ")
		}
		fmt.Fprintf(w, "  %s\n        %s\n", strings.TrimSpace("-"+f.Name+" "+value), usage)
	}
}

// describe returns the name of f's value, "" for a bool, and the description with the default.
func describe(f *flag.Flag) (value, usage string) {
	value, usage = flag.UnquoteUsage(f)
	switch f.DefValue {
	case "", "0", "0s", "false":
	default:
		usage += " (default " + f.DefValue + ")"
	}
	return value, usage
}
