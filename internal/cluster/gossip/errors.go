package gossip

import (
	"fmt"
	"strings"
)

// Errors is a list of errors in the format of Consul's API: a line with the number of errors, a line for each, and an
// empty line.
type Errors []string

func (e Errors) Error() string {
	var text strings.Builder
	plural := "s"
	if len(e) == 1 {
		plural = ""
	}
	fmt.Fprintf(&text, "%d error%s occurred:", len(e), plural)
	for _, line := range e {
		text.WriteString("\n\t* " + line)
	}
	return text.String() + "\n\n"
}
