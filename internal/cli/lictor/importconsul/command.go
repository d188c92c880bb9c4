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
	fs.StringVar(&s.address, "from", "", "`URL` of an agent of the old cluster (required)")
	fs.StringVar(&s.tokenFile, "from-token-file", "", "`file` with a management token of the old cluster")
	fs.StringVar(&s.caFile, "from-ca-file", "", "`file` with the CA certificate of the old cluster's API")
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

func importCommand() *command.Command {
	var conn lictor.Conn
	var from source
	var o options
	return &command.Command{
		Name: "consul", Short: "Import a running Consul cluster, keeping its IDs",
		Long: "Compares the old cluster with the new one, and applies the changes after confirmation: partitions, namespaces, ACLs\n" +
			"with secrets, config entries, intentions, prepared queries, keys and external nodes. It is idempotent, and resumes\n" +
			"an interrupted import. It needs a management token of the old cluster, and an admin's login to the new one.\n" +
			"The old cluster is changed only with -mesh.",
		Flags: func(fs *flag.FlagSet) {
			conn.Register(fs)
			from.register(fs)
			fs.BoolVar(&o.planOnly, "plan", false, "only show the plan; exit with 2 if there are changes")
			fs.BoolVar(&o.yes, "yes", false, "apply the plan without confirmation")
			fs.BoolVar(&o.watch, "watch", false, "keep syncing changes and deletions from the old cluster until interrupted")
			fs.BoolVar(&o.mesh, "mesh", false,
				"also copy service instances and their health between the clusters, so that services can call each other; implies -watch")
			fs.DurationVar(&o.ttl, "mesh-ttl", 30*time.Second,
				"`time` after which the service instances copied by -mesh become critical if the import stops")
			fs.StringVar(&o.state, "state", "lictor-import.state", "optional `file` that also records the imported objects")
			fs.BoolVar(&o.restored, "restored", false, "follow the old cluster's snapshot restore")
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
			to, err := openNew(&conn)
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
		Name: "shared-ca", Args: "FILE", Short: "Write a CA configuration for the old and the new cluster to share",
		Long: "Writes the old cluster's CA settings with a new root and its private key to FILE, and changes nothing else.\n" +
			"Apply FILE to both clusters with consul connect ca set-config before you run lictor import consul -mesh,\n" +
			"so that the proxies of the two clusters trust each other.",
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
