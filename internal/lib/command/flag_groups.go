package command

import (
	"flag"
	"regexp"
	"slices"

	"github.com/lictor/lictor/internal/lib/textlines"
)

// FlagGroup is a list of flags under one heading of the help.
type FlagGroup struct {
	Title string
	Flags []*flag.Flag
}

// GroupFlags divides flags of c into the usual ones and the others. If either group would be empty, it returns one group.
func (c *Command) GroupFlags(flags []*flag.Flag) []FlagGroup {
	var usual []*flag.Flag
	others := slices.Clone(flags)
	for _, name := range c.Usual {
		if i := slices.IndexFunc(others, func(f *flag.Flag) bool { return f.Name == name }); i >= 0 {
			usual = append(usual, others[i])
			others = slices.Delete(others, i, i+1)
		}
	}
	if len(usual) == 0 || len(others) == 0 {
		return []FlagGroup{{Title: "Options", Flags: slices.Concat(usual, others)}}
	}
	return []FlagGroup{{Title: "Usual options", Flags: usual}, {Title: "Other options", Flags: others}}
}

// descriptionWidth is what the indentation of a flag's description leaves of 110 columns.
const descriptionWidth = 102

// wrapDescription breaks the description of a flag into lines.
func wrapDescription(text string) []string {
	// An example stays on one line, so that it can be copied. No line begins with a flag, which would look like the next item.
	unbroken := regexp.MustCompile(`(?:Example: \S+ |\(default:? )?(?:'[^']*'|\S+)(?: -\S+)*`)
	return textlines.Wrap(unbroken.FindAllString(text, -1), " ", descriptionWidth)
}
