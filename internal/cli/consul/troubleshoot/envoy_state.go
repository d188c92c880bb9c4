package troubleshoot

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/mesh/envoystate"
)

func envoyCommand() *command.Command {
	var c apiconn.Conn
	var admin adminAddr
	var format string
	return &command.Command{
		Name: "envoy", Args: "[SERVICE [TASK]]", Short: "Show the clusters, rejected resources and counters of a running Envoy",
		Long: "Reads Envoy through the servers, so its admin port stays closed. TASK is the ARN of a task or the start of its ID, and " +
			"defaults to the newest task. The token needs operator:read, service:read and node:read.\n\n" +
			"Without arguments, reads the Envoy at -envoy-admin-endpoint. No keys, tokens or configuration are shown.",
		Flags: func(fs *flag.FlagSet) {
			c.Scoped(fs)
			admin.flag(fs)
			fs.StringVar(&format, "format", "pretty", "output `format`: pretty or json")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			var found proxyapi.TaskEnvoy
			switch {
			case format != "pretty" && format != "json":
				return command.UsageErrorf("Unknown format: %s (use pretty or json)", format)
			case len(args) > 2 || len(args) == 2 && strings.HasPrefix(args[1], "-"):
				return command.UsageErrorf("Expected a service and at most one task, after all flags")
			case len(args) > 0 && admin != defaultAdmin:
				return command.UsageErrorf("Use either a service or -envoy-admin-endpoint")
			case len(args) > 0:
				call := apiconn.Call{Method: http.MethodGet, Path: "/v1/connect/envoy/" + args[0], Query: url.Values{"task": args[1:]}}
				if _, err := c.Raw(ctx, env, call, &found); err != nil {
					return command.Errorf("Error querying Envoy: %w", err)
				}
			default:
				if found.State = envoystate.Read(ctx, strings.TrimPrefix(string(admin), "http://")); found.Error != "" {
					return command.Errorf("Error querying %s\nFor the Envoy of a task, name its service: consul troubleshoot envoy web", found.Error)
				}
			}
			if format == "json" {
				encoder := json.NewEncoder(env.Out)
				encoder.SetIndent("", "  ")
				return encoder.Encode(found)
			}
			printEnvoy(env.Out, &found)
			return nil
		},
	}
}

// trustDomain matches the end that the names of all mesh clusters have in common.
var trustDomain = regexp.MustCompile(`\.internal(-v1)?\.[0-9a-f-]{36}\.consul$`)

func printEnvoy(w io.Writer, e *proxyapi.TaskEnvoy) {
	where, connection := "", "connected"
	if e.Task != "" {
		where = " in task " + e.Task
	}
	if !e.Connected {
		connection = "not connected"
	}
	command.Fprintf(w, "Envoy %s%s: up for %v, %s to its xDS server\n", e.Version, where, time.Duration(e.Uptime)*time.Second, connection)
	if len(e.Others) > 0 {
		command.Fprintf(w, "Other tasks: %s\n", strings.Join(e.Others, ", "))
	}
	var clusters []string
	for _, c := range e.Clusters {
		clusters = append(clusters, trustDomain.ReplaceAllString(c.Name, ""))
		if len(c.Counters) > 0 {
			clusters = append(clusters, "  "+strings.ReplaceAll(strings.Join(pairs(c.Counters), " "), "upstream_", ""))
		}
		if len(c.Endpoints) == 0 {
			clusters = append(clusters, "  no endpoints")
		}
		for _, p := range c.Endpoints {
			clusters = append(clusters, fmt.Sprintf("  %-21s  %-9s  %s", p.Address, p.Health, strings.Join(pairs(p.Counters), " ")))
		}
	}
	if e.Truncated {
		clusters = append(clusters, "further clusters are left out: run this command inside the task to see all")
	}
	for name := range e.Counters {
		if len(e.Rejected) == 0 && strings.HasSuffix(name, ".update_rejected") {
			e.Rejected = []string{"none is known now, but see update_rejected below; Envoy's log has the reasons"}
		}
	}
	printSection(w, "Rejected resources", e.Rejected)
	printSection(w, "Listeners", e.Listeners)
	printSection(w, "Clusters", clusters)
	printSection(w, "Counters since the start", pairs(e.Counters))
}

func printSection(w io.Writer, title string, lines []string) {
	command.Fprintf(w, "\n==> %s\n", title)
	if len(lines) == 0 {
		lines = []string{"none"}
	}
	for _, line := range lines {
		command.Fprintf(w, "%s\n", strings.TrimRight(line, " "))
	}
}

func pairs(counters map[string]uint64) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(counters)) {
		all = append(all, fmt.Sprintf("%s=%d", name, counters[name]))
	}
	return all
}
