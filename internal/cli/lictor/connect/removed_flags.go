package connect

import (
	"cmp"
	"flag"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/shellquote"
)

// removedFlags are the flags with which 0.7.0 forwarded a port to a service. They are parsed only for the error that replaces them.
type removedFlags struct {
	service string
	port    int
}

func (r *removedFlags) register(fs *flag.FlagSet) {
	fs.StringVar(&r.service, "service", "", "")
	fs.IntVar(&r.port, "service-port", 8080, "")
}

// replacementError returns an error with the command line that makes the same call through the mesh. args is the user's command.
func (o *options) replacementError(args []string) error {
	flags := lictor.FlagWords(o.flags, "service", "service-port", "management-token") // that token has no name to call as
	upstream := fmt.Sprintf("%s:%d", cmp.Or(o.removed.service, "SERVICE"), o.removed.port)
	run := []string{"lictor", "run", "-service", "developers", "-upstream", upstream}
	words := slices.Concat([]string{"lictor", "connect"}, flags, run, args)
	return fmt.Errorf("lictor connect no longer has -service and -service-port, which bypassed the mesh. Run this instead:\n\n  %s\n\n"+
		"In place of developers, write a name that the setting call_as gives your IAM role: see docs/access/laptop.md",
		shellquote.Command(words...))
}
