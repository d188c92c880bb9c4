package mesh

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func intention() *command.Command {
	return &command.Command{
		Name: "intention", Short: "Manage intentions, which authorize connections between services",
		Mistaken: map[string]string{"allow": "create", "deny": "create -deny", "update": "create -replace"},
		Sub: []*command.Command{
			intentionAudit(), intentionCheck(), intentionCreate(), intentionDelete(), intentionEnforce(), intentionGet(), intentionList(),
			intentionMatch(), intentionObserved(), intentionStatus(), intentionSuggest(),
		},
	}
}

// exitCheckFailed is the exit code of a check that failed; 1 means denied.
const exitCheckFailed = 2

// serviceRef is a service in an argument: name, namespace/name or partition/namespace/name.
type serviceRef struct{ partition, namespace, name string }

func parseEnd(arg string) (serviceRef, error) {
	parts := strings.Split(arg, "/")
	if len(parts) > 3 {
		return serviceRef{}, command.Errorf("%q must be name, namespace/name or partition/namespace/name", arg)
	}
	parts = append(make([]string, 3-len(parts)), parts...)
	return serviceRef{parts[0], parts[1], parts[2]}, nil
}

func intentionCheck() *command.Command {
	var c apiconn.Conn
	var peer string
	return &command.Command{
		Name: "check", Args: "SRC DST", Short: "Check whether a connection between two services is allowed",
		Long: "The exit code is 0 if the connection is allowed, 1 if it is denied, and 2 if the check fails. An intention with L7 " +
			"permissions decides per request, and counts as denied here.",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			fs.StringVar(&peer, "source-peer", "", "`name` of the peered cluster that SRC is in")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			result, err := mayConnect(ctx, env, &c, peer, args)
			if err != nil {
				return checkFailed(env, err)
			}
			if !result.Allowed {
				fmt.Fprintln(env.Out, "Denied")
				return command.ExitCode(command.ExitFailure)
			}
			fmt.Fprintln(env.Out, "Allowed")
			if result.WouldDeny {
				command.Fprintf(env.Out,
					"Would be denied: %s is in audit mode, which allows this connection although the intentions deny it.\n", args[1])
			} else if result.Audit {
				command.Fprintf(env.Out, "%s is in audit mode. This connection would also be allowed if intentions were enforced.\n", args[1])
			}
			return nil
		},
	}
}

type checkResult struct{ Allowed, Audit, WouldDeny bool }

func mayConnect(ctx context.Context, env *command.Env, c *apiconn.Conn, peer string, args []string) (checkResult, error) {
	if len(args) != 2 {
		return checkResult{}, command.Errorf("Error: command requires exactly two arguments: src and dst")
	}
	asked := url.Values{"source": args[:1], "destination": args[1:], "source-type": {string(api.IntentionSourceConsul)}}
	if peer != "" { // the client's IntentionCheck has no field for it
		asked.Set("source-peer", peer)
	}
	var answer checkResult
	call := apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/intentions/check", Query: asked}
	if _, err := c.Raw(ctx, env, call, &answer); err != nil {
		return answer, command.Errorf("Error checking the connection: %w", err)
	}
	return answer, nil
}

func intentionList() *command.Command {
	var c apiconn.Base
	return &command.Command{
		Name: "list", Short: "List intentions in order of precedence",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			c.FormatFlag(fs)
		},
		Run: c.RunWithClientNoArguments(func(ctx context.Context, env *command.Env, client *api.Client) error {
			list, _, err := client.Connect().Intentions(c.Read(ctx))
			if err != nil {
				return command.Errorf("Failed to retrieve the intentions list: %w", err)
			}
			if c.JSON() {
				return command.PrintList(env, list)
			}
			if len(list) == 0 {
				fmt.Fprintln(env.Err, "There are no intentions.")
				return nil
			}
			table := tabwriter.NewWriter(env.Out, 0, 0, 2, ' ', 0)
			fmt.Fprintln(table, "ID\tSource\tAction\tDestination\tPrecedence")
			for _, i := range list {
				command.Fprintf(table, "%s\t%s\t%s\t%s\t%d\n", i.ID, sourceOf(i), intentionAction(i), destinationOf(i), i.Precedence)
			}
			return table.Flush()
		}),
	}
}

// sourceOf and destinationOf return the services of an intention, without default partition and namespace.
func sourceOf(i *api.Intention) string {
	return originOf(i).Label(endOf(i.SourcePartition, i.SourceNS, i.SourceName))
}

func destinationOf(i *api.Intention) string {
	return endOf(i.DestinationPartition, i.DestinationNS, i.DestinationName)
}

func endOf(partition, namespace, name string) string {
	namespace = cmp.Or(namespace, api.IntentionDefaultNamespace)
	switch {
	case partition != "" && partition != tenancy.DefaultName:
		return partition + "/" + namespace + "/" + name
	case namespace != api.IntentionDefaultNamespace:
		return namespace + "/" + name
	}
	return name
}

// describe returns an intention on one line.
func describe(i *api.Intention) string {
	return fmt.Sprintf("%s => %s (%s)", sourceOf(i), destinationOf(i), intentionAction(i))
}

// intentionAction returns the action of an intention in one word.
func intentionAction(i *api.Intention) string {
	if len(i.Permissions) == 0 {
		return string(i.Action)
	}
	return plural.Count(len(i.Permissions), "permission")
}

func intentionMatch() *command.Command {
	var c apiconn.Conn
	var source, destination bool
	var from originFlags
	return &command.Command{
		Name: "match", Args: "NAME", Short: "List the intentions that match a service, in order of precedence",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			fs.BoolVar(&source, "source", false, "match intentions with the service as the source")
			fs.StringVar(&from.Peer, "source-peer", "", "`name` of the peered cluster that the service is in; implies -source")
			fs.BoolVar(&destination, "destination", false, "match intentions with the service as the destination (default)")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			source := source || from.Peer != ""
			switch {
			case len(args) != 1:
				return command.Errorf("Error: command requires exactly one argument: src or dst")
			case source && destination:
				return command.Errorf("Error: only one of -source or -destination may be specified")
			}
			name, err := from.source(args[0])
			if err != nil {
				return err
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			by := api.IntentionMatchDestination
			if source {
				by = api.IntentionMatchSource
			}
			found, _, err := client.Connect().IntentionMatch(&api.IntentionMatch{By: by, Names: []string{name}}, c.Read(ctx))
			if err != nil {
				return command.Errorf("Error matching the connection: %w", err)
			}
			for _, i := range found[name] {
				command.Fprintf(env.Out, "%s\n", describe(i))
			}
			return nil
		},
	}
}

func intentionGet() *command.Command {
	var c apiconn.Conn
	var from originFlags
	return &command.Command{
		Name: "get", Args: "SRC DST | ID", Short: "Show an intention",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			from.register(fs)
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			args, err := from.arguments(args)
			if err != nil {
				return err
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			i, err := findIntention(client, args, c.Read(ctx))
			if err != nil {
				return err
			}
			showIntention(env.Out, i)
			return nil
		},
	}
}

// missingIntention is the error of findIntention if there is no such intention.
type missingIntention struct {
	key    string // the ID, or the source and the destination
	others string // from otherOrigins
}

func (e *missingIntention) Error() string { return "Intention not found with " + e.key + e.others }

// findIntention returns the intention with a source and a destination, or with an ID.
func findIntention(client *api.Client, args []string, q *api.QueryOptions) (i *api.Intention, err error) {
	missing := ""
	switch len(args) {
	case 1:
		//nolint:staticcheck // an intention with an ID is reached by that alone
		i, _, err = client.Connect().IntentionGet(args[0], q)
		missing = fmt.Sprintf("ID %q", args[0])
	case 2:
		i, _, err = client.Connect().IntentionGetExact(args[0], args[1], q)
		missing = fmt.Sprintf("source %q and destination %q", args[0], args[1])
	default:
		return nil, command.Errorf("Error: command requires exactly 1 or 2 arguments: the ID, or the source and the destination")
	}
	switch {
	case err != nil:
		return nil, command.Errorf("Error: %w", err)
	case i == nil && len(args) == 2:
		return nil, command.Errorf("%w", &missingIntention{missing, otherOrigins(client, args[0], args[1], q)})
	case i == nil:
		return nil, command.Errorf("%w", &missingIntention{key: missing})
	}
	return i, nil
}

func showIntention(w io.Writer, i *api.Intention) {
	line := func(label string, value any) { command.Fprintf(w, "%-13s %v\n", label+":", value) }
	line("Source", sourceOf(i))
	line("Destination", destinationOf(i))
	line("Action", intentionAction(i))
	if i.ID != "" {
		line("ID", i.ID)
	}
	if i.Description != "" {
		line("Description", i.Description)
	}
	for _, key := range slices.Sorted(maps.Keys(i.Meta)) {
		line("Meta["+key+"]", i.Meta[key])
	}
	if !i.CreatedAt.IsZero() {
		line("Created At", i.CreatedAt.UTC().Format(time.RFC850))
	}
}

func intentionDelete() *command.Command {
	var c apiconn.Conn
	var from originFlags
	return &command.Command{
		Name: "delete", Args: "SRC DST | ID", Short: "Delete an intention",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			from.register(fs)
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			args, err := from.arguments(args)
			if err != nil {
				return err
			}
			client, err := c.Open(env)
			if err != nil {
				return err
			}
			// A missing intention is no error, so that scripts can repeat a deletion. The deletion reports the lookup's other errors.
			_, err = findIntention(client, args, c.Read(ctx))
			missing, _ := errors.AsType[*missingIntention](err)
			switch {
			case missing != nil && missing.others != "":
				return command.Errorf("Nothing was deleted: there is no intention with %s%s", missing.key, missing.others)
			case len(args) == 1:
				//nolint:staticcheck // an intention with an ID is reached by that alone
				_, err = client.Connect().IntentionDelete(args[0], c.Write(ctx))
			case len(args) == 2:
				_, err = client.Connect().IntentionDeleteExact(args[0], args[1], c.Write(ctx))
			default:
				return err
			}
			switch {
			case err != nil:
				return command.Errorf("Error deleting the intention: %w", err)
			case missing != nil:
				command.Fprintf(env.Out, "Nothing was deleted: there is no intention with %s.\n", missing.key)
			default:
				fmt.Fprintln(env.Out, "Intention deleted.")
			}
			return nil
		},
	}
}
