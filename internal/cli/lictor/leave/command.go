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

const details = `The command starts from the task definitions that the services run now. It protects the old tasks from
scale-in until all new tasks are healthy. Then it lets the old tasks stop, callers first. If the command is
interrupted, run it again in the same directory.

Each DIR holds your files for lictor apply, such as services.yaml, or the output of lictor export. From these
files the command learns which service calls which, and checks that each host name will still reach the same
service. Without DIR, all services that both make and receive calls stop their old tasks at the same time.`

func newCommand(pollInterval time.Duration) *command.Command {
	o := options{pollInterval: pollInterval}
	return &command.Command{
		Name: "leave", Args: "[DIR...]", Short: "Take all services of an ECS cluster out of the mesh",
		Long: `It shows a plan, asks, and then deploys each service without the mesh's containers. It works even if the
Lictor servers are down. First let the tasks reach each other's application ports, because the command
neither checks nor changes security groups.`,
		Usual:   []string{"cluster", "plan", "service-connect", "now"},
		Details: details,
		Flags: func(fs *flag.FlagSet) {
			fs.Var(&o.clusters, "cluster", "The `name` of the ECS cluster. Repeat it for all clusters whose services call each other")
			o.aws.Register(fs)
			fs.StringVar(&o.dir, "o", "leave",
				"Write the new task definitions to this `directory`. If you edit a file there, the command uses your version")
			fs.StringVar(&o.namespace, "service-connect", "",
				"Turn on Service Connect in this `namespace` for the services that lack it, with the host names from DIR")
			fs.Var(&o.revisions, "revision",
				"If a service is in the middle of a deployment, start from this task definition, given as `family:number`. Can be "+
					"repeated. Example: -revision api:7")
			fs.BoolVar(&o.now, "now", false, "Do not keep the old tasks running. Use it when their calls already fail")
			fs.BoolVar(&o.force, "force", false, "Deploy even if the plan reports problems")
			fs.BoolVar(&o.planOnly, "plan", false, "Only write the task definitions and show the plan")
			fs.BoolVar(&o.yes, "yes", false, "Do not ask for confirmation")
			fs.DurationVar(&o.timeout, "timeout", 30*time.Minute,
				"Wait at most this long for new tasks to become healthy, or for old tasks to stop")
		},
		Run: o.run,
	}
}

func (o *options) run(ctx context.Context, env *command.Env, paths []string) error {
	if len(o.clusters) == 0 {
		return command.UsageErrorf("-cluster is required")
	}
	dirs, err := openDirs(paths)
	if err != nil {
		return err
	}
	entries, err := readEntries(dirs, nil) // so that an invalid file fails before the requests to AWS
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

	p, err := newPlan(ctx, account, all, dirs, o)
	if err != nil {
		return err
	}
	p.print(env.Out)
	switch {
	case p.hasProblems() && !o.force:
		return errors.New("nothing was changed: the plan has problems, which are marked with ! (-force ignores them, but calls can then fail)")
	case o.planOnly:
		return nil
	case !o.yes && !lictor.Confirmed(env):
		return errors.New("nothing was changed")
	}
	r := &rollout{plan: p, account: account, out: env.Out, began: time.Now()}
	return r.run(ctx)
}
