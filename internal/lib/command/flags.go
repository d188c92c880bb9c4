package command

import (
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
)

// parseFlags parses args. Errors name the type of a flag's value, and the closest flag for a misspelled name.
func (c *Command) parseFlags(fs *flag.FlagSet, args []string) error {
	err := fs.Parse(args)
	if err == nil {
		return checkHyphen(fs)
	}
	text := err.Error()
	if name, unknown := strings.CutPrefix(text, "flag provided but not defined: -"); unknown {
		return Errorf("%s%s", text, c.suggestFlag(fs, name))
	}
	if before, ok := strings.CutSuffix(text, ": parse error"); ok {
		if f := fs.Lookup(before[strings.LastIndex(before, " -")+2:]); f != nil {
			value := args[len(args)-fs.NArg()-1] // the last one that was parsed
			return Errorf("%s%s", text, valueSyntax(f.Value, value[strings.IndexByte(value, '=')+1:]))
		}
	}
	return err
}

// valueSyntax describes the syntax of a flag's values, for the error about an invalid one.
func valueSyntax(v flag.Value, invalid string) string {
	got, _ := v.(flag.Getter)
	if got == nil {
		return ""
	}
	switch got.Get().(type) {
	case time.Duration:
		return ": " + jsontype.DurationHint(invalid)
	case bool:
		return ": expected true or false"
	}
	return ": expected an integer"
}

// checkHyphen returns an error for a flag that begins with a dash such as – instead of a hyphen, as in text copied from
// a web page.
func checkHyphen(fs *flag.FlagSet) error {
	text := strings.TrimLeft(fs.Arg(0), "‐‑‒–—−")
	name, _, _ := strings.Cut(text, "=")
	if text == fs.Arg(0) || fs.Lookup(strings.TrimLeft(name, "-")) == nil {
		return nil
	}
	return fmt.Errorf("%s begins with a typographic dash instead of a hyphen: write -%s", fs.Arg(0), text)
}

// sharedValue is the value of a flag that Share has marked.
type sharedValue struct{ flag.Getter }

// IsBoolFlag lets a boolean flag stand without a value.
func (v sharedValue) IsBoolFlag() bool { return isBool(v.Getter) }

// Share marks flags of package flag's own types that many commands have, which the usage and the manual list apart from a command's own.
func Share(fs *flag.FlagSet, names ...string) {
	for _, name := range names {
		f := fs.Lookup(name)
		f.Value = sharedValue{f.Value.(flag.Getter)}
	}
}
