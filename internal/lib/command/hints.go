package command

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/uuid"
)

// Hints are lines after a command's own output. They change neither its texts nor its exit code, and repeat no value, which
// may be a secret.

// flagOf returns the flag that an argument such as -name or --name=value names, or nil.
func flagOf(flags *flag.FlagSet, arg string) *flag.Flag {
	if !strings.HasPrefix(arg, "-") {
		return nil
	}
	name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	return flags.Lookup(name)
}

func isBool(v flag.Value) bool {
	b, ok := v.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

// runsProgram reports whether the arguments of c are for another program, which has its own options.
func (c *Command) runsProgram() bool {
	args := strings.ToUpper(c.Args)
	return strings.Contains(args, "COMMAND") || strings.Contains(args, "HANDLER") || strings.Contains(args, "--")
}

// misreadOptions describes the options in args that package flag has read as a value or an argument. Weaker signs count
// only if the command has failed.
func (c *Command) misreadOptions(flags *flag.FlagSet, args []string, failed bool) (hints []string) {
	options := args[:len(args)-flags.NArg()]
	for i, option := range options {
		f := flagOf(flags, option)
		if f == nil || strings.Contains(option, "=") || i+1 == len(args) {
			continue
		}
		next := strings.ToLower(args[i+1])
		if other := flagOf(flags, args[i+1]); other != nil && !isBool(f.Value) {
			hints = append(hints, fmt.Sprintf("-%s was read as the value of -%s. Is that value missing, or an empty variable?", other.Name, f.Name))
		} else if isBool(f.Value) && (next == "true" || next == "false") && !c.runsProgram() {
			hints = append(hints, fmt.Sprintf("-%s was set, and %s was read as an argument: write -%[1]s=%[2]s.", f.Name, next))
		}
	}
	if c.runsProgram() || slices.Contains(options, "--") {
		return hints
	}
	if strings.Contains(c.Long, "@file") && strings.HasPrefix(flags.Arg(flags.NArg()-1), "file://") {
		hints = append(hints, "The text file://… itself was used. To read a file, write @ instead of file://.")
	}
	var late []string
	for _, arg := range flags.Args() {
		if f := flagOf(flags, arg); f != nil {
			late = append(late, "-"+f.Name)
		} else if name, _, _ := strings.Cut(arg, "="); name == "-h" || name == "--help" || failed && optionName.MatchString(name) {
			late = append(late, name)
		}
	}
	if len(late) == 0 {
		if failed && c.Args == "" && len(hints) == 0 && len(options) > 0 && flags.NArg() > 0 {
			return []string{noArgumentsHint}
		}
		return hints
	}
	fix := "Put all options before the arguments."
	if c.Args == "" {
		fix = noArgumentsHint
	} else if names := strings.Fields(c.Args); !failed && len(names) == flags.NArg() && flagOf(flags, args[len(args)-1]) != nil {
		fix = "Its text was used as " + strings.Trim(names[len(names)-1], "[].") + ". " + fix
	}
	return append(hints, strings.Join(late, ", ")+" had no effect, because options end at the first argument. "+fix)
}

var optionName = regexp.MustCompile(`^--?[a-z][a-z-]*$`)

const noArgumentsHint = "This command accepts only options; a value with spaces needs quotes."

// valueHints describes the values of flags that are a likely cause of err.
func valueHints(flags *flag.FlagSet, err error) (hints []string) {
	flags.Visit(func(f *flag.Flag) {
		if list, ok := f.Value.(*ListFlag); ok && slices.ContainsFunc(*list, func(value string) bool {
			return strings.Contains(value, ",") && strings.Contains(err.Error(), strconv.Quote(value))
		}) {
			hints = append(hints, fmt.Sprintf("Commas do not separate values: repeat -%s for each.", f.Name))
		}
		if strings.Contains(f.Usage, "@file") && namesFile(f.Value.String()) {
			hints = append(hints, fmt.Sprintf("To read -%s from a file, put @ before the file's path, without file://.", f.Name))
		}
	})
	return hints
}

var fileName = regexp.MustCompile(`^fileb?://|^[^@\s"]+\.(hcl|json|pem|crt|txt)$`)

// namesFile reports whether a value looks like the name of a file instead of its content.
func namesFile(value string) bool { return isFile(value) || fileName.MatchString(value) }

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// pathHint describes why the path in err names no file; "" if the path looks right.
func pathHint(err error) string {
	failed, ok := errors.AsType[*fs.PathError](err)
	switch {
	case !ok || isFile(failed.Path):
	case strings.HasPrefix(failed.Path, "~"):
		return "The shell did not expand ~ in the path: write $HOME instead."
	case strings.HasPrefix(failed.Path, "@"), strings.HasPrefix(failed.Path, "file://"):
		return "Pass only the path, without @ or file://."
	case strings.Contains(failed.Path, "://"), strings.HasPrefix(failed.Path, "arn:"):
		return "The path must name a local file, not a URL or an ARN."
	case strings.ContainsAny(failed.Path, "\n\""), uuid.Valid(failed.Path):
		return "Pass the path of a file, not its content."
	}
	return ""
}
