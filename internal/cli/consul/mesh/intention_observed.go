package mesh

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	meshintention "github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/observed"
)

func intentionObserved() *command.Command {
	var b apiconn.Base
	return &command.Command{
		Name: "observed", Args: "[SERVICE]", Short: "List the observed calls between services",
		Long: "Lists the calls to SERVICE, or to all services of the namespace whose intentions the token may read. " +
			"For a service in audit mode, the last column tells what its current intentions would do with these calls. " +
			"A second table has the callers and destinations without a sidecar, which tasks report during a move into the mesh.",
		Flags: func(fs *flag.FlagSet) {
			b.Scoped(fs)
			b.FormatFlag(fs)
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			var list observed.List
			raw, _, err := readObserved(ctx, env, &b, "observed", args, url.Values{}, &list)
			if err != nil {
				return err
			}
			return b.Print(env.Out, raw, command.JSONIndent, func(w io.Writer) {
				printCoverage(env.Err, list.Coverage, list.Sockets)
				printCalls(w, list.Calls)
				separator := ""
				if len(list.Calls) > 0 {
					separator = "\n"
				}
				printOutsiders(w, separator, list.Sockets)
			})
		},
	}
}

// readObserved decodes the response of a route about observed calls into out, and also returns it unchanged.
func readObserved(ctx context.Context, env *command.Env, b *apiconn.Base, route string, args []string, query url.Values, out any) (
	raw json.RawMessage, hidden bool, err error,
) {
	if len(args) > 1 {
		return nil, false, command.Errorf("Error: command accepts at most one argument: a service, or '*' in quotes")
	}
	query["destination"] = args
	header, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/intentions/" + route, Query: query}, &raw)
	if err != nil {
		return nil, false, command.Errorf("Error reading the observed calls: %w", err)
	}
	if hidden = header.Get("X-Consul-Results-Filtered-By-ACLs") == "true"; hidden {
		fmt.Fprintln(env.Err, "Some calls are hidden: the token cannot read the intentions of their destinations.")
	}
	return raw, hidden, json.Unmarshal(raw, out)
}

func printCoverage(w io.Writer, c observed.Coverage, sockets []observed.Sockets) {
	const day = 24 * time.Hour
	age := max(0, time.Since(c.Since)).Round(time.Second)
	length := age.String()
	if age >= 2*day {
		length = fmt.Sprintf("%d days", age/day)
	}
	pastMesh := slices.ContainsFunc(sockets, func(s observed.Sockets) bool { return len(s.Calls)+len(s.Callers)+len(s.Destinations) > 0 })
	switch {
	case c.Since.IsZero() && (pastMesh || len(c.Bypasses) > 0):
		fmt.Fprintln(w, "No calls through the mesh have been observed.")
	case c.Since.IsZero():
		fmt.Fprintln(w, "No calls have been observed.")
	default:
		fmt.Fprintf(w, "Calls have been observed for %s, since %s.\n", length, c.Since.Format(time.RFC3339))
	}
	for _, warning := range slices.Concat(c.Warnings(), c.PastMesh(sockets)) {
		command.Fprintf(w, "%s\n", warning)
	}
}

func printCalls(w io.Writer, calls []observed.Call) {
	if len(calls) == 0 {
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "Source\tDestination\tDecision\tCalls\tWould be denied\tDenied\tFirst\tLast\tIf enforced")
	for _, c := range calls {
		denied, forecast := strconv.FormatUint(c.Denied, 10), "-"
		if c.Decision == observed.ByRequest && !c.Forecast.Lifted() {
			denied = "unknown" // Envoy counts requests by caller only in audit mode
		}
		if c.Forecast.Lifted() {
			forecast = c.Forecast.String()
		}
		command.Fprintf(table, "%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\n", callerOf(&c), c.Destination.String(), string(c.Decision),
			c.Count, c.WouldDenyText(), denied, c.First.Format(time.RFC3339), c.Last.Format(time.RFC3339), forecast)
	}
	_ = table.Flush() // like the other output of a command
}

func callerOf(c *observed.Call) string {
	s := c.AsSource()
	return meshintention.Origin{Peer: s.Peer}.Label(s.Service().String())
}
