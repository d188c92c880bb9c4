package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/mesh/callstats"
	meshintention "github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// explanation is the response of /v1/connect/explain: the path of a request through the mesh.
type explanation struct {
	Source, Destination, Protocol string
	Arrives, Unknown              bool
	Unregistered, SameName        []string
	Result, Reason, Change        string
	Code                          finding.Code
	Stages                        []explanationStage
	Routes                        []struct {
		Route         int
		Matches       bool
		Why, To, Path string
	}
	Ends []struct {
		Share   float32
		Targets []explanationTarget
	}
	Order     []callOrder
	Problems  []finding.CallProblem
	Advice    []finding.Finding
	Upstreams []callstats.Listener

	Missing  *struct{} // Change has advice about an address
	Changes  []finding.Change
	Measured *struct {
		Succeeded, Requests, Connections uint64
		What, Note                       string
	}
	Bypass *struct {
		Runs bool
		What string
	}

	Statuses      []requesttable.StatusRow
	StatusesNotes []string
}

// explanationStage is a step on the path of the request.
type explanationStage struct {
	Name, Result, Note string
	Finding            *finding.Finding
}

// callOrder has the instances in the order in which calls reach them.
type callOrder struct {
	Calls string // which ones
	Steps []struct {
		Service, Subset, Why string
		Instances            []explainedInstance
		Serves               bool
	}
}

type explainedInstance struct {
	Address      string
	Port, Weight int
	Healthy      bool
	Standby      int
	Part         string
	Share        float64
}

func (i explainedInstance) String() string {
	state := "critical"
	switch {
	case i.Healthy && i.Standby > 0:
		state = "standby"
	case i.Share > 0 && i.Part != "":
		state = fmt.Sprintf("healthy (%.3g %%, revision %s)", i.Share, i.Part)
	case i.Share > 0:
		state = fmt.Sprintf("healthy (%.3g %%)", i.Share)
	case i.Healthy:
		state = "healthy"
	}
	return fmt.Sprintf("%s:%d %s", i.Address, i.Port, state)
}

type explanationTarget struct {
	Service, Subset, Filter          string
	Instances                        []explainedInstance
	Hidden, Serves, Allowed, Unknown bool
	Reason, Change, Path             string
}

const explainDetails = `The exit code is:

  0  The request would arrive.
  1  The request would not arrive.
  2  The result is unknown, for example because some such calls fail, or either service has an error.

The output also has the failover targets, and the status codes of the requests to DST in the last minute. It
says "arrives" only if calls have succeeded in that minute. If no calls were measured, it says so, and the
exit code depends on the configuration alone. No proxy notices a response that hangs after its headers.

From outside the VPC, run lictor connect first. Your token needs service:read on both services, and you see
only what it may read.`

// connectExplain returns the explain command with the help layout of the other consul commands.
func connectExplain() *command.Command {
	c := Explain()
	c.Long += "\n\n" + c.Details
	c.Usual, c.Details = nil, ""
	return c
}

// Explain returns the explain command, which consul connect and lictor share.
func Explain() *command.Command {
	var b apiconn.Base
	var method, query, peer, destinationPeer string
	var headers command.ListFlag
	var jwt bool
	return &command.Command{
		Name: "explain", Args: "SRC DST [PATH]", Short: "Show whether one service can call another, and why",
		Long: `It follows a request from the service SRC to the service DST, without sending it. You see which route
matches, which tasks can get the request, and which intention (access rule) allows or denies it.`,
		Usual:   []string{"method", "header"},
		Details: explainDetails,
		Flags: func(fs *flag.FlagSet) {
			b.Scoped(fs)
			b.FormatFlag(fs)
			fs.Lookup("format").Usage = "The output `format`: pretty or json"
			fs.StringVar(&method, "method", "", "The HTTP `method` of the request (default: POST for a gRPC service, otherwise GET)")
			fs.StringVar(&query, "query", "", "The `query` string of the request, unless PATH has it. Example: -query 'a=1&b=2'")
			fs.Var(&headers, "header", "A header of the request, as `Name:value`. Can be repeated")
			fs.StringVar(&peer, "source-peer", "", "If SRC runs in a peered cluster, the `name` of that peer")
			fs.StringVar(&destinationPeer, "destination-peer", "", "If DST runs in a peered cluster, the `name` of that peer")
			fs.BoolVar(&jwt, "jwt", false, "Assume that the request has every JSON Web Token that the intentions require")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) != 2 && len(args) != 3 {
				return checkFailed(env, command.Errorf("Error: command requires two or three arguments: SRC DST [PATH]"))
			}
			if err := b.Check(); err != nil {
				return checkFailed(env, err)
			}
			asked := url.Values{"source": args[:1], "destination": args[1:2], "path": args[2:], "header": headers}
			if method != "" {
				asked.Set("method", method)
			}
			if query != "" {
				asked["query"] = []string{query}
			}
			if peer != "" {
				asked["source-peer"] = []string{peer}
			}
			asked.Set("destination", meshintention.Origin{Peer: destinationPeer}.Join(args[1]))
			if jwt {
				asked["jwt"] = []string{""}
			}
			var answer json.RawMessage
			var x explanation
			_, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/explain", Query: asked}, &answer)
			if err == nil {
				err = json.Unmarshal(answer, &x)
			}
			if err != nil {
				return checkFailed(env, command.Errorf("Error explaining the request: %w", err))
			}
			if err := b.Print(env.Out, answer, command.JSONIndent, func(w io.Writer) {
				if x.write(w); !x.Arrives && hasServicesFile(ctx, env, &b) {
					fmt.Fprintln(w, servicesFileHint)
				}
			}); err != nil {
				return err
			}
			switch {
			case x.Unknown:
				return command.ExitCode(exitCheckFailed)
			case !x.Arrives:
				return command.ExitCode(command.ExitFailure)
			}
			return nil
		},
	}
}

// servicesFileHint completes the advice of the servers, which do not know the file.
const servicesFileHint = "This mesh has a " + servicesfile.Name + `. Add a call or change a protocol there, in place of an intention, ` +
	`a name or name_ports:
the next lictor apply undoes such a change by hand.`

// hasServicesFile reports whether a services.yaml has written the name table. An error only costs the hint.
func hasServicesFile(ctx context.Context, env *command.Env, b *apiconn.Base) bool {
	var table struct{ Meta map[string]string }
	_, err := b.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: "/v1/config/proxy-defaults/global"}, &table)
	_, marked := servicesfile.Owner(table.Meta[configentry.OwnerKey])
	return err == nil && marked
}

// checkFailed prints err and returns exit code 2, since exit code 1 means that the request is denied.
func checkFailed(env *command.Env, err error) error {
	command.Fprintf(env.Err, "%v\n", err)
	return errors.Join(command.ExitCode(exitCheckFailed), err) // the cause selects a hint
}

// writeStatuses writes nothing without any row, since the line Measured covers that.
func (x *explanation) writeStatuses(w io.Writer) {
	if len(x.Statuses) > 0 {
		tables := requesttable.Tables{Statuses: x.Statuses, StatusesNotes: x.StatusesNotes}
		fmt.Fprint(w, tables.StatusesText())
	}
}

// writeUpstreams lists the addresses that the source's application has to call.
func (x *explanation) writeUpstreams(w io.Writer) {
	if len(x.Upstreams) == 0 {
		return
	}
	command.Fprintf(w, "Upstreams of %s, with the addresses that its application has to call:\n", x.Source)
	listed := false
	for _, u := range x.Upstreams {
		command.Fprintf(w, "   %s  %s\n", u.Address, u.Service)
		listed = listed || strings.EqualFold(u.Service.String(), x.Destination)
	}
	if !listed {
		command.Fprintf(w, "   %s is not an upstream: add it to the proxy's upstreams, "+
			"unless the application calls it by a host name listed in proxy-defaults (docs/ecs/names.md)\n", x.Destination)
	}
}

func (x *explanation) write(w io.Writer) {
	x.writeAnswer(w)
	x.writeStatuses(w)
	x.writeStages(w)
	x.writeUpstreams(w)
	if len(x.Routes) > 0 {
		fmt.Fprintln(w, "Routes (the first match wins):")
	}
	for _, r := range x.Routes {
		if r.Matches {
			command.Fprintf(w, "   route %d matches, and sends the request to %s\n", r.Route+1, r.To)
			if r.Path != "" {
				command.Fprintf(w, "      PrefixRewrite changes the path to %s\n", r.Path)
			}
		} else {
			command.Fprintf(w, "   route %d does not match: %s\n", r.Route+1, r.Why)
		}
	}
	for _, end := range x.Ends {
		share := "All matching requests"
		if end.Share < 100 {
			share = fmt.Sprintf("%v %% of matching requests", end.Share)
		}
		command.Fprintf(w, "%s go to the first of these services with a healthy instance:\n", share)
		for i, t := range end.Targets {
			t.write(w, i, x)
		}
	}
	for _, o := range x.Order {
		o.write(w)
	}
}

func (o *callOrder) write(w io.Writer) {
	command.Fprintf(w, "%s go to the first of these with a healthy instance:\n", o.Calls)
	for _, s := range o.Steps {
		mark, at := " ", "no instance"
		if s.Serves {
			mark = ">"
		}
		if len(s.Instances) > 0 {
			var all []string
			for _, i := range s.Instances {
				all = append(all, i.String())
			}
			at = strings.Join(all, ", ")
		}
		command.Fprintf(w, " %s %s: %s\n      %s\n", mark, subsetOf(s.Service, s.Subset), at, s.Why)
	}
}

func subsetOf(service, subset string) string {
	if subset != "" {
		service += " subset " + subset
	}
	return service
}

func (t *explanationTarget) write(w io.Writer, place int, x *explanation) {
	name, healthy := subsetOf(t.Service, t.Subset), 0
	if t.Filter != "" {
		name += " (" + t.Filter + ")"
	}
	if place > 0 {
		name = "failover: " + name
	}
	var all []string
	for _, i := range t.Instances {
		if i.Healthy {
			healthy++
		}
		all = append(all, i.String())
	}
	mark := " "
	if t.Serves {
		mark = ">"
	}
	command.Fprintf(w, " %s %s\n", mark, name)
	command.Fprintf(w, "      %d of %d instances healthy", healthy, len(all))
	if len(all) > 0 {
		command.Fprintf(w, ": %s", strings.Join(all, ", "))
	}
	if slices.ContainsFunc(t.Instances, func(i explainedInstance) bool { return i.Standby > 0 }) {
		fmt.Fprint(w, "; those on standby are stopping, or wait for a deployment or a load balancer")
	}
	if t.Hidden {
		fmt.Fprint(w, "; more instances are hidden by ACLs")
	}
	decision := "denied"
	switch {
	case t.Allowed:
		decision = "allowed"
	case t.Unknown:
		decision = "not known"
	}
	command.Fprintf(w, "\n      %s: %s\n", decision, x.once(t.Reason))
	if t.Path != "" {
		command.Fprintf(w, "      the application gets %s\n", t.Path)
	}
	if !strings.Contains(x.Change, t.Change) {
		command.Fprintf(w, "      to change it: %s\n", t.Change)
	}
}
