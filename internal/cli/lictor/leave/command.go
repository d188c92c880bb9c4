// Package leave implements lictor leave, which takes the services of ECS clusters out of the mesh. It needs only AWS and files, so
// it also works without servers (decision 0134).
package leave

import (
	"context"
	"errors"
	"flag"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
)

type options struct {
	clusters, revisions       command.ListFlag
	aws                       awscreds.Options
	dir                       string // for the new task definitions
	namespace                 string // of Service Connect
	planOnly, yes, now, force bool
	timeout                   time.Duration // of each wait
	pollInterval              time.Duration
}

// Command returns lictor leave.
func Command() *command.Command { return newCommand(3 * time.Second) }

func newCommand(pollInterval time.Duration) *command.Command {
	o := options{pollInterval: pollInterval}
	return &command.Command{
		Name: "leave", Args: "[DIR...]", Short: "Deploy all services of an ECS cluster without the mesh",
		Long: "The command needs no servers. It removes the mesh's containers from the task definitions that the services run now,\n" +
			"shows its plan, and asks for confirmation. It protects the old tasks from scale-in, deploys the services, and\n" +
			"releases the old tasks when all new ones are healthy, callers first. If it is interrupted, run it again.\n\n" +
			"Each DIR has config entries, as for lictor apply or from lictor export. Their intentions and names give the order,\n" +
			"and the plan checks that each name leads to the same service afterwards.\n" +
			"Without them, all services that both call and serve stop their old tasks together.\n\n" +
			"First let the tasks reach each other's application ports: the command does not read or change security groups.",
		Flags: func(fs *flag.FlagSet) {
			fs.Var(&o.clusters, "cluster", "`name` of the ECS cluster; repeat it for all clusters whose services call each other")
			o.aws.Register(fs)
			fs.StringVar(&o.dir, "o", "leave", "`directory` for the new task definitions; a file that you have edited there is used as it is")
			fs.StringVar(&o.namespace, "service-connect", "",
				"give Service Connect in this `namespace` to services without it, with the names in DIR")
			fs.Var(&o.revisions, "revision",
				"`family:number` of the task definition that a service with an unfinished deployment leaves with; can be repeated")
			fs.BoolVar(&o.now, "now", false, "do not keep the old tasks, because their calls fail already")
			fs.BoolVar(&o.force, "force", false, "deploy although the plan has problems")
			fs.BoolVar(&o.planOnly, "plan", false, "only write the task definitions and show the plan")
			fs.BoolVar(&o.yes, "yes", false, "apply the plan without confirmation")
			fs.DurationVar(&o.timeout, "timeout", 30*time.Minute, "how long to wait for new tasks to be healthy, or for old ones to stop")
		},
		Run: o.run,
	}
}

func (o *options) run(ctx context.Context, env *command.Env, dirs []string) error {
	if len(o.clusters) == 0 {
		return command.UsageErrorf("-cluster is required")
	}
	entries, err := readEntries(dirs)
	if err != nil {
		return err
	}
	if o.namespace != "" && len(entries.names) == 0 {
		return command.UsageErrorf("-service-connect needs a DIR with the name table, as it was before you emptied it")
	}
	config, err := o.aws.Load(ctx, env)
	if err != nil {
		return err
	}
	account, err := openAccount(ctx, config)
	if err != nil {
		return err
	}
	all, err := account.readServices(ctx, slices.Compact(slices.Sorted(slices.Values(o.clusters))))
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, (*service).inMesh) {
		command.Fprintf(env.Out, "No service of %s in %s has the mesh's containers.\n", o.clusters.String(), config.Region)
		return nil
	}

	p, err := newPlan(ctx, account, all, entries, o)
	if err != nil {
		return err
	}
	p.print(env.Out)
	switch {
	case p.hasProblems() && !o.force:
		return errors.New("nothing was changed: the plan has problems, which are marked with !")
	case o.planOnly:
		return nil
	case !o.yes && !lictor.Confirmed(env):
		return errors.New("nothing was changed")
	}
	r := &rollout{plan: p, account: account, out: env.Out, began: time.Now()}
	return r.run(ctx)
}
