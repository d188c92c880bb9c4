package catalog

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"os"

	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
)

func servicesDeregister() *command.Command {
	var b apiconn.Base
	var id string
	return &command.Command{
		Name: "deregister", Args: "[FILE...]", Short: "Deregister services from the agent",
		Long: "Deregisters the services defined in the files, or the service given by -id. Only services of this agent can be deregistered.",
		Flags: func(fs *flag.FlagSet) {
			b.Server(fs)
			b.Tenancy(fs)
			fs.StringVar(&id, "id", "", "`ID` of the service instance to deregister")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			switch {
			case len(args) == 0 && id == "":
				return command.Errorf("Service deregistration requires at least one argument or -id. Each argument is a service definition file.")
			case len(args) > 0 && id != "":
				return command.Errorf("Service deregistration requires arguments or -id, not both.")
			}
			list, err := serviceFiles(env, args)
			if errors.Is(err, os.ErrNotExist) {
				return command.Errorf("%w\nArguments are files. To name an instance, use -id.", err)
			}
			if err != nil {
				return err
			}
			if id != "" {
				list = []local.ServiceDefinition{{ID: id}}
			}
			client, err := b.Open(env)
			if err != nil {
				return err
			}
			for _, s := range list {
				id := cmp.Or(s.ID, s.Name)
				q := b.Read(ctx)
				q.Namespace, q.Partition, q.Token = s.Namespace, s.Partition, s.Token.Reveal()
				if err := client.Agent().ServiceDeregisterOpts(id, q); err != nil {
					return command.Errorf("Error deregistering service %q: %w", s.Name, err)
				}
				command.Fprintf(env.Out, "Deregistered service: %s\n", id)
			}
			return nil
		},
	}
}
