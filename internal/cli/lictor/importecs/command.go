// Package importecs implements lictor import ecs, which translates ECS services with Service Connect or Cloud Map into lines
// for the tool that deploys them, and config entries for the mesh.
package importecs

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/containerimage"
)

type options struct {
	cluster, from, out, namespace string
	tool, securityGroup           string
	boundary                      string            // ARN of the permissions boundary of new roles
	serviceListen                 map[string]string // by the name of the service
	renames                       map[string]string // the new names, by the old ones
	only                          []string          // names of ECS services; empty for all
	add                           bool
	earlier                       *record                 // empty without add
	settings                      taskdefinition.Settings // for all services
	loadAWS                       containerimage.LoadAWS
}

// rejectedFlags are the flags of lictor task-definition whose settings checkSettings rejects.
var rejectedFlags = []string{
	"service", "port", "named-port", "app", "task-role", "token-secret", "script", "follow-secrets", "transparent", "load-balancer-port",
}

// Command returns lictor import ecs.
func Command() *command.Command {
	opts := options{serviceListen: map[string]string{}, renames: map[string]string{}}
	var credentials awscreds.Options
	var readSettings func() (*taskdefinition.Settings, error)
	return &command.Command{
		Name: "ecs", Short: "Prepare the migration of ECS services from Service Connect or Cloud Map",
		Long: "Reads the services of a cluster, or the saved output of aws ecs describe-services and describe-task-definition, and\n" +
			"changes nothing. It writes these files:\n\n" +
			"  README.md          what each service needs, what replaces alarms on Service Connect, and the steps of the move\n" +
			"  services/          the lines that add the sidecar to each service, for -tool\n" +
			"  shared.*           what -tool needs once: one security group, and permissions\n" +
			"  roles.hcl          the existing task roles, for the servers' list; also roles.json for cdk and cloudformation\n" +
			"  mesh/, names/      config entries and the services' host names, for lictor apply\n" +
			"  task-definitions/  for -tool pipeline, the task definitions with the sidecar\n" +
			"  check.sh           for -tool pipeline, stops a script in services/ if its service has changed since the import\n" +
			"  import.json        what was imported, for -add\n\n" +
			"For a pilot, select services with -only. Later, repeat the command with -add, which keeps your edits in these files.\n" +
			"The other flags and the -config file are settings of lictor task-definition, applied to all services.",
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&opts.cluster, "cluster", "", "`name` or ARN of the ECS cluster to read, or to select in -from")
			fs.StringVar(&opts.from, "from", "", "`directory` with saved AWS CLI output; file names do not matter")
			fs.StringVar(&opts.out, "o", "", "output `directory`; must be new or empty, except with -add")
			fs.Func("only", "import only the ECS services with these `names`, separated by commas; can be repeated", opts.addOnly)
			fs.BoolVar(&opts.add, "add", false, "add services to the earlier import in -o, whose other flags have to be repeated")
			fs.StringVar(&opts.namespace, "discovery-namespace", "", "import only the services in this `namespace` of Service Connect or Cloud Map")
			fs.StringVar(&opts.tool, "tool", pipeline, "`name` of the tool that deploys the services: "+join(toolNames()))
			fs.StringVar(&opts.securityGroup, "security-group", "",
				"`ID` of the group that all tasks share, such as task_security_group of the module control-plane (default: a new group)")
			fs.StringVar(&opts.boundary, "permissions-boundary", "",
				"`ARN` of the IAM policy that is the permissions boundary of the new role for a service that has no task role")
			fs.Func("rename", "`SERVICE=NAME` gives a service another name in the mesh, and leaves its host names; can be repeated", opts.addRename)
			readSettings = taskdefinition.SettingsFlags(fs)
			credentials.RegisterProfile(fs, "profile")
			for _, name := range rejectedFlags {
				fs.Lookup(name).Usage = "" // hidden: it can only clear the setting of -config
			}
			listen := fs.Lookup("listen")
			listen.Value, listen.Usage = listenFlag{listen.Value, opts.serviceListen}, listenUsage
			fs.Lookup("kind").Usage = "`kind` of task: sidecar or dataplane (default: sidecar, or dataplane with -envoy-image)"
			fs.Lookup("region").Usage = "AWS `region` of the cluster and of -log-group (default: AWS_REGION)"
			fs.Lookup("role-path").Usage = "IAM `path` of the new role for a service that has no task role (default: /)"
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			switch {
			case len(args) > 0:
				return command.NoArguments(args)
			case opts.cluster == "" && opts.from == "":
				return command.UsageErrorf("-cluster or -from is required")
			case opts.out == "":
				return command.UsageErrorf("-o is required")
			case opts.securityGroup != "" && !securityGroupID.MatchString(opts.securityGroup):
				return command.UsageErrorf("-security-group: %q is not an ID such as sg-0123456789abcdef0", opts.securityGroup)
			case opts.boundary != "" && !policyARN.MatchString(opts.boundary):
				return command.UsageErrorf("-permissions-boundary: %q is not an ARN such as arn:aws:iam::ACCOUNT:policy/NAME", opts.boundary)
			}
			settings, err := readSettings()
			if err != nil {
				return err
			}
			if settings.EnvoyImage != "" { // only this kind runs Envoy's own image
				settings.Kind = cmp.Or(settings.Kind, dataplaneKind)
			}
			settings.Kind = cmp.Or(settings.Kind, sidecarKind)
			settings.Region = cmp.Or(settings.Region, env.Getenv("AWS_REGION"), env.Getenv("AWS_DEFAULT_REGION"))
			opts.loadAWS = credentials.Loader(env)
			settings.ReadImagesWith(ctx, containerimage.ReadConfig, opts.loadAWS)
			opts.settings, opts.tool = *settings, strings.ToLower(opts.tool)
			return run(ctx, env, opts)
		},
	}
}

var (
	securityGroupID = regexp.MustCompile(`^sg-[0-9a-f]+$`)
	policyARN       = regexp.MustCompile(`^arn:aws[a-z-]*:iam::([0-9]{12}|aws):policy/[!-~]+$`)
)

func run(ctx context.Context, env *command.Env, opts options) error {
	err := errors.Join(checkTool(opts.tool, opts.settings), checkSettings(opts.settings))
	if err != nil {
		return err
	}
	if opts.earlier, err = openDirectory(opts); err != nil {
		return err
	}
	var in *input
	if opts.from != "" {
		in, err = readFiles(opts.from)
	} else {
		in, err = readCluster(ctx, env, opts)
	}
	if err != nil {
		return err
	}
	m, err := newMove(in, opts)
	if err != nil {
		return err
	}
	if opts.add {
		return m.addToDirectory(env.Out)
	}
	files, err := m.files()
	if err != nil {
		return err
	}
	if err := write(opts.out, files); err != nil {
		return err
	}
	m.summarize(env.Out)
	return nil
}

// openDirectory returns what the output directory has.
func openDirectory(opts options) (*record, error) {
	if opts.add {
		return readRecord(opts.out)
	}
	existing, err := os.ReadDir(opts.out)
	if len(existing) > 0 {
		return nil, fmt.Errorf("%s is not empty: choose a new directory, or pass -add to add services to an earlier import", opts.out)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return &record{}, nil
}
