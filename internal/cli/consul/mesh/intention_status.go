package mesh

import (
	"context"
	"flag"
	"fmt"
	"net/http"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	meshintention "github.com/lictor/lictor/internal/mesh/intention"
)

// exitFindings is the exit code of status if default deny does not hold, and of -plan if the change affects calls.
const exitFindings = 2

func intentionStatus() *command.Command {
	var c apiconn.Base
	return &command.Command{
		Name: "status", Short: "Check whether default deny holds",
		Long: "Default deny holds if the services of the namespace deny every call that no intention allows, from all namespaces, " +
			"partitions and peers. Audit mode, an intention from all services to all services, permissive mutual TLS, and " +
			"outside = \"closed\" in a task with Service Connect are gaps. Security groups are not checked. " +
			"-namespace '*' checks the whole partition. The exit code is 0 if it holds, 2 if it does not, and 1 on an error.",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			c.FormatFlag(fs)
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) > 0 {
				return command.UsageErrorf("Too many arguments (expected 0, got %d)", len(args))
			}
			var status meshintention.DefaultDeny
			if _, err := c.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/intentions/default-deny"}, &status); err != nil {
				return command.Errorf("Error checking default deny: %w", err)
			}
			if !c.JSON() {
				printStatus(env, &status)
			} else if err := command.PrintIndented(env, status); err != nil {
				return err
			}
			if !status.Holds {
				return command.ExitCode(exitFindings)
			}
			return nil
		},
	}
}

func printStatus(env *command.Env, status *meshintention.DefaultDeny) {
	if status.Holds {
		fmt.Fprintln(env.Out, "Default deny holds: a call through the mesh needs an intention that allows it.")
		fmt.Fprintln(env.Out, "Calls to an application's own port bypass the mesh. Check those ports with 'lictor doctor -security'.")
	} else {
		fmt.Fprintln(env.Out, "Default deny does not hold:")
	}
	for _, gap := range status.Gaps {
		command.Fprintf(env.Out, "  - %s\n", gap.What)
		if gap.Fix != "" {
			command.Fprintf(env.Out, "      %s\n", gap.Fix)
		}
	}
	if status.Hidden {
		fmt.Fprintln(env.Out, "  - there are gaps that this token may not read")
	}
	if len(status.Gaps) > 0 {
		fmt.Fprintln(env.Out, "Closing a gap denies the calls that use it. Review them first with 'consul intention suggest'.")
	}
	if len(status.Wildcards) > 0 {
		fmt.Fprintln(env.Out, "These intentions allow calls by a wildcard:")
	}
	for _, i := range status.Wildcards {
		command.Fprintf(env.Out, "  %s\n", i.Summary())
	}
}
