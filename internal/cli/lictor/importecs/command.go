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
	owner                         string                  // of mesh/; see directoryOwner
	settings                      taskdefinition.Settings // for all services
	loadAWS                       containerimage.LoadAWS
}

// rejectedFlags are the flags of lictor task-definition whose settings checkSettings rejects.
var rejectedFlags = []string{
	"service", "port", "named-port", "app", "task-role", "token-secret", "script", "follow-secrets", "transparent", "load-balancer-port",
	"kind", "envoy-image", "services-file",
}

const details = `The command writes these files:

  README.md          the steps of the move, what each service needs, and how to replace your alarms
  services/          the code that adds the sidecar to each service, written for your -tool
  shared.*           the security group and the permissions that all services share
  roles.hcl          the task roles that must be allowed to log in (also roles.json for CDK, CloudFormation)
  mesh/, names/      the mesh's configuration and the services' host names, for lictor apply. Each has
                     a file lictor-owner, with an owner that no other directory has
  task-definitions/  with -tool pipeline, the task definitions with the sidecar
  check.sh           with -tool pipeline, a check that a service has not changed since the import
  import.json        a record of what was imported, for -add

Most of the other options are settings of lictor task-definition, and apply to all services.
lictor task-definition -h shows a file for -config.`

// Command returns lictor import ecs.
func Command() *command.Command {
	opts := options{serviceListen: map[string]string{}, renames: map[string]string{}}
	var credentials awscreds.Options
	var readSettings func() (*taskdefinition.Settings, error)
	return &command.Command{
		Name: "ecs", Short: "Prepare the move of ECS services from Service Connect or Cloud Map",
		Long: `It reads the services of an ECS cluster, and writes the files that add them to the mesh. It changes nothing
in AWS. Afterwards, follow the steps in the README.md that it writes.`,
		Usual:   []string{"cluster", "config", "tool", "o", "security-group", "only", "add"},
		Details: details,
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&opts.cluster, "cluster", "", "The `name` or ARN of the ECS cluster whose services you want to move")
			fs.StringVar(&opts.from, "from", "",
				"Read the services from this `directory` in place of AWS. It holds the saved output of aws ecs describe-services "+
					"and describe-task-definition, under any file names")
			fs.StringVar(&opts.out, "o", "", "Write the files to this `directory`. It must be new or empty, except with -add")
			fs.Func("only", "Import only the ECS services with these `names`, separated by commas. Can be repeated", opts.addOnly)
			fs.BoolVar(&opts.add, "add", false,
				"Add services to the earlier import in -o, and keep your edits there. Repeat that import's other options")
			fs.StringVar(&opts.namespace, "discovery-namespace", "",
				"Import only the services in this Service Connect or Cloud Map `namespace`")
			fs.StringVar(&opts.tool, "tool", pipeline, "The `name` of the tool that deploys your services: "+join(toolNames()))
			fs.StringVar(&opts.securityGroup, "security-group", "",
				"The `ID` of the security group that all tasks of the mesh share, such as task_security_group of the Terraform "+
					"module control-plane (default: a new group)")
			fs.StringVar(&opts.boundary, "permissions-boundary", "",
				"A service without a task role gets a new role. Give that role the permissions boundary with this `ARN`")
			fs.Func("rename",
				"Give a service another name in the mesh, as `SERVICE=NAME`. Its host names stay the same. Can be "+
					"repeated. Example: -rename stock=inventory", opts.addRename)
			readSettings = taskdefinition.SettingsFlags(fs)
			credentials.RegisterProfile(fs, "profile")
			for _, name := range rejectedFlags {
				fs.Lookup(name).Usage = "" // hidden: it can only clear the setting of -config
			}
			proxy := fs.Lookup("proxy")
			proxy.Usage = strings.Replace(proxy.Usage, ", or envoy with -envoy-image", "", 1)
			listen := fs.Lookup("listen")
			listen.Value, listen.Usage = listenFlag{listen.Value, opts.serviceListen}, listenUsage
			fs.Lookup("region").Usage = "The AWS `region` of the cluster and of -log-group (default: AWS_REGION)"
			fs.Lookup("role-path").Usage = "A service without a task role gets a new role. Create that role at this IAM `path` " +
				"(default: /)"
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
	if opts.owner, err = directoryOwner(opts); err != nil {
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
