package mesh

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	meshintention "github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

func intentionAudit() *command.Command {
	return modeCommand{
		mode: configentry.Audit, short: "Enable audit mode: allow and count the calls that intentions deny, except for exact denials",
		long: "The command first lists the denials that it suspends, and those that stay: a denial with an exact source and destination " +
			"always holds. SERVICE may be '*', for all services in the namespace except those " +
			"set to enforce individually, or '*/*' for all namespaces. Mutual TLS is still required.",
		done: "%s is in audit mode: calls without an exact denial are allowed and counted.\n", preview: printDenials,
	}.command()
}

func intentionEnforce() *command.Command {
	return modeCommand{
		mode: configentry.Enforce, short: "End audit mode and enforce intentions",
		long: "The command first lists the observed calls that it denies, and the callers that bypass the mesh, whom it does not affect. " +
			"Open connections that intentions deny are closed. The mode " +
			"stays until it is changed for SERVICE itself. SERVICE may be '*' or '*/*', which also ends audit mode for single services.",
		done: "The intentions of %s are enforced.\n", caveat: observed.OnlyMeshCalls + "\n", preview: printCallsAtRisk,
	}.command()
}

type modeCommand struct {
	mode              configentry.Mode
	short, long, done string
	caveat            string // printed after the preview, even if that has failed
	// preview prints what the mode changes for a destination, and reports whether that may affect calls.
	preview func(ctx context.Context, env *command.Env, c *apiconn.Base, destination string) (bool, error)
}

func (m modeCommand) command() *command.Command {
	var c apiconn.Base
	var plan bool
	return &command.Command{
		Name: string(m.mode), Args: "SERVICE", Short: m.short, Long: m.long,
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			fs.BoolVar(&plan, "plan", false, "print the list and change nothing; exit with 2 if calls may be affected")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) != 1 {
				return command.Errorf("Error: command requires exactly one argument: a service, or '*' in quotes")
			}
			affects, err := m.preview(ctx, env, &c, args[0])
			fmt.Fprint(env.Out, m.caveat)
			switch {
			case plan && err != nil:
				return command.Errorf("Error listing the effects: %w", err)
			case plan && affects:
				return command.ExitCode(exitFindings)
			case plan:
				return nil
			case err != nil: // the mode has to be changeable in an outage
				command.Fprintf(env.Err, "Warning: the effects could not be listed: %v\n", err)
			}
			_, err = c.Raw(ctx, env, apiconn.Call{
				Method: http.MethodPut, Path: "/v1/connect/intentions/mode", Query: url.Values{"destination": args},
				Body: struct{ Mode configentry.Mode }{m.mode},
			}, new(bool))
			if err != nil {
				return command.Errorf("Error switching between audit and enforce mode: %w", err)
			}
			command.Fprintf(env.Out, m.done, args[0])
			return nil
		},
	}
}

func printDenials(ctx context.Context, env *command.Env, c *apiconn.Base, destination string) (bool, error) {
	var denials meshintention.Denials
	call := apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/intentions/denials", Query: url.Values{"destination": {destination}}}
	if _, err := c.Raw(ctx, env, call, &denials); err != nil {
		return false, err
	}
	lines := denials.Lines()
	if len(lines) == 0 {
		fmt.Fprintln(env.Out, "Audit mode suspends no denial that is in effect now.")
	} else {
		fmt.Fprintln(env.Out, "Audit mode suspends these denials:")
	}
	for _, line := range lines {
		command.Fprintf(env.Out, "  %s\n", line)
	}
	if len(denials.Exact) > 0 {
		fmt.Fprintln(env.Out, "These exact denials stay in effect:")
		for _, i := range denials.Exact {
			command.Fprintf(env.Out, "  %s\n", i.Summary())
		}
		fmt.Fprintln(env.Out, "To let such a caller through, remove its denial from your files and apply, or use 'consul intention delete'.")
	}
	for _, s := range denials.Enforced {
		command.Fprintf(env.Out, "%s is set to enforce mode individually, so its intentions are still enforced.\n", s.String())
	}
	return len(lines) > 0, nil
}

func printCallsAtRisk(ctx context.Context, env *command.Env, c *apiconn.Base, destination string) (bool, error) {
	var list observed.List
	_, hidden, err := readObserved(ctx, env, c, "observed", []string{destination}, url.Values{}, &list)
	if err != nil {
		return false, err
	}
	printCoverage(env.Out, list.Coverage, list.Sockets)
	calls := slices.DeleteFunc(slices.Clone(list.Calls), func(c observed.Call) bool { return !c.AtRisk() })
	switch {
	case len(calls) > 0:
		fmt.Fprintln(env.Out, "Enforcing affects these observed calls:")
	case hidden || list.Since.IsZero():
	case len(list.Calls) == 0:
		command.Fprintf(env.Out, "No call to %s through the mesh has been observed, so it is unknown what enforcing denies.\n", destination)
	default:
		fmt.Fprintln(env.Out, "Enforcing denies none of the observed calls that get through now.")
	}
	for _, c := range calls {
		command.Fprintf(env.Out, "  %s => %s: %s (%s, the last at %s)\n", callerOf(&c), c.Destination.String(), c.Forecast.String(),
			plural.Count(c.Count, "call"), c.Last.Format(time.RFC3339))
	}
	return len(calls) > 0 || hidden || len(list.Warnings()) > 0, nil
}

// readIntentions returns a service-intentions entry with its mode, which the published client does not know.
func readIntentions(client *api.Client, name string, q *api.QueryOptions) (any, error) {
	var entry struct {
		api.ServiceIntentionsConfigEntry
		Mode configentry.Mode `json:",omitempty"`
	}
	_, err := client.Raw().Query("/v1/config/"+api.ServiceIntentions+"/"+name, &entry, q)
	return &entry, err
}
