// Package importconsul implements lictor import consul, which moves a running cluster of Consul or Lictor into a new one.
package importconsul

import (
	"bufio"
	"context"
	"flag"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
)

// driftCode is the exit code of -plan if there are differences.
const driftCode = 2

// Commands returns the subcommands of lictor import that belong to a move from Consul.
func Commands() []*command.Command {
	return []*command.Command{importCommand(), sharedCACommand(), finishCommand()}
}

// source holds the flags for the old cluster.
type source struct{ address, tokenFile, caFile string }

func (s *source) register(fs *flag.FlagSet) {
	fs.StringVar(&s.address, "from", "", "The `URL` of an agent or server of the old cluster (required)")
	fs.StringVar(&s.tokenFile, "from-token-file", "", "Read the old cluster's management token from this `file`")
	fs.StringVar(&s.caFile, "from-ca-file", "", "Verify the old cluster's HTTPS certificate with the CA certificate in this `file`")
}

func (s *source) open() (*cluster, error) {
	if s.address == "" {
		return nil, command.UsageErrorf("-from is required")
	}
	return openOld(s.address, s.tokenFile, s.caFile)
}

type options struct {
	planOnly, yes, watch, mesh bool
	restored                   bool
	state                      string
	ttl                        time.Duration
}

const consulDetails = `The command copies partitions, namespaces, ACLs with their secrets, config entries, intentions, prepared
queries, keys and external nodes. They keep their IDs.

You can run it again at any time, and it resumes an interrupted import. It changes the old cluster only
with -mesh.`

func importCommand() *command.Command {
	var conn lictor.Conn
	var from source
	var o options
	return &command.Command{
		Name: "consul", Short: "Copy the data of a running Consul cluster to Lictor",
		Long: `It compares the old cluster with the new one, shows the differences, and asks before it copies. You need a
management token of the old cluster, and an admin's login to the new one.`,
		Usual:   []string{"from", "from-token-file", "from-ca-file", "plan", "watch", "mesh"},
		Details: consulDetails,
		Flags: func(fs *flag.FlagSet) {
			conn.Register(fs)
			from.register(fs)
			fs.BoolVar(&o.planOnly, "plan", false, "Only show what would change. Exit with 2 if there are changes")
			fs.BoolVar(&o.yes, "yes", false, "Do not ask for confirmation")
			fs.BoolVar(&o.watch, "watch", false, "Keep copying changes and deletions until you press Ctrl-C")
			fs.BoolVar(&o.mesh, "mesh", false,
				"As -watch, but also copy service instances and their health in both directions, so that the services of the two "+
					"clusters can call each other")
			fs.DurationVar(&o.ttl, "mesh-ttl", 30*time.Second,
				"If the import stops, the instances that -mesh has copied become unhealthy after this `time`")
			fs.StringVar(&o.state, "state", "lictor-import.state",
				"Keep a second record of what was imported in this `file`. The import also works without it")
			fs.BoolVar(&o.restored, "restored", false,
				"Copy the old cluster's data although a snapshot was restored there. This can bring revoked tokens back")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			switch {
			case len(args) > 0:
				return command.UsageErrorf("unexpected argument %q", args[0])
			case o.planOnly && o.watch:
				return command.UsageErrorf("-plan cannot be combined with -watch")
			case o.ttl < 3*time.Second:
				return command.UsageErrorf("-mesh-ttl must be at least 3s, not %s", o.ttl)
			}
			old, err := from.open()
			if err != nil {
				return err
			}
			to, err := openNew(env, &conn)
			if err != nil {
				return err
			}
			old.target = to
			return o.run(ctx, env, &importer{from: &reader{cluster: old}, to: &reader{cluster: to}})
		},
	}
}

func sharedCACommand() *command.Command {
	var from source
	return &command.Command{
		Name: "shared-ca", Args: "FILE", Short: "Create a certificate authority (CA) for Consul and Lictor to share",
		Long: `Services of the two clusters can call each other only if they trust the same CA. This command only writes
FILE, which has the old cluster's CA settings, a new root certificate and its private key. Apply FILE to
both clusters with consul connect ca set-config, before you run lictor import consul -mesh.`,
		Flags: from.register,
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if len(args) != 1 {
				return command.UsageErrorf("exactly one FILE is required")
			}
			old, err := from.open()
			if err != nil {
				return err
			}
			s, err := old.settings(ctx)
			if err != nil {
				return err
			}
			clusterID, err := writeSharedCA(ctx, old, args[0])
			if err != nil {
				return err
			}
			command.Fprintf(env.Out, "Wrote %s, which contains a private key.\n1. Start the new servers with:\n"+
				"     datacenter = \"%s\"\n     connect { ca_config { cluster_id = \"%s\" } }\n"+
				"2. In both clusters, run consul connect ca set-config with that file as -config-file. Then delete it.\n"+
				"3. Wait until the old proxies have renewed their certificates: about 1 minute, plus 1 second per 50 proxies.\n",
				args[0], s.datacenter, clusterID)
			return nil
		},
	}
}

func confirmed(env *command.Env) bool {
	command.Fprintf(env.Out, "\nType yes to make these changes: ")
	line, _ := bufio.NewReader(env.In).ReadString('\n')
	return strings.TrimSpace(line) == "yes"
}
