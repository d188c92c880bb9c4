package lictor

import (
	"flag"
	"slices"

	"github.com/lictor/lictor/internal/lib/command"
)

// ConnectVariable is set for a lictor command that lictor connect runs directly. It has the command line of lictor connect, which must
// precede a command that is printed for the user to paste, since the tunnel is closed by then.
const ConnectVariable = "LICTOR_CONNECT_COMMAND"

// FlagWords returns the words that set the flags of a command line again, except for the omitted ones.
func FlagWords(fs *flag.FlagSet, omitted ...string) (words []string) {
	fs.Visit(func(f *flag.Flag) {
		name, value := "-"+f.Name, f.Value.String()
		list, isList := f.Value.(*command.ListFlag)
		boolean, canBeBool := f.Value.(interface{ IsBoolFlag() bool })
		switch isBool := canBeBool && boolean.IsBoolFlag(); {
		case slices.Contains(omitted, f.Name):
		case isList:
			for _, element := range *list {
				words = append(words, name, element)
			}
		case isBool && value == "true":
			words = append(words, name)
		case isBool:
			words = append(words, name+"="+value)
		default:
			words = append(words, name, value)
		}
	})
	return words
}
