// Package taskdefinition implements lictor task-definition, which writes ECS task definitions and adds the mesh's
// containers to existing ones.
package taskdefinition

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/containerimage"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// maxTaskDefinition is the size limit of the input in bytes. ECS accepts 64 KiB without white space.
const maxTaskDefinition = 1 << 20

// Command returns lictor task-definition.
func Command() *command.Command { return newCommand(containerimage.ReadConfig) }

const details = `FILE is the input of aws ecs register-task-definition, or the output of describe-task-definition. Use - to
read standard input.

You can pass settings as options, or in a file for -config such as this one. Options override the file.

  server_addr      = "https://server.lictor.internal:8501"
  server_id        = "SERVER-ID"
  https_ca_secret  = "arn:aws:secretsmanager:…:secret:lictor-ca-cert"
  consul_ecs_image = "123456789012.dkr.ecr.us-east-1.amazonaws.com/consul-ecs:VERSION"

These are the values of -kind:

  sidecar     adds consul-ecs-sidecar and consul-ecs-drain, and makes the application wait for the sidecar.
              This is the default
  client      runs a Consul client agent in the task, as in Consul's guide for ECS.
              This is the default with -retry-join, or if FILE has such an agent
  controller  needs no FILE, and defines the task that cleans up after stopped tasks without a client agent.
              Each ECS cluster needs one, unless Lictor's control plane does that work

If FILE already has the mesh's containers, the command replaces them. It keeps their settings,
except -harden, -agents-wait and -mesh-cpu. It also removes App Mesh. Notes on standard error tell you
what else was removed, changed or assumed.

For a service in a peered cluster, write -upstream name[.namespace].PEER.peer:port. To call a named port,
append its name, as in -upstream api:9191/grpc. To remove all upstreams, write -upstream none.`

func newCommand(readImage imageReader) *command.Command {
	flags := flagValues{}
	var config, out string
	var credentials awscreds.Options
	return &command.Command{
		Name: "task-definition", Args: "FILE|-", Short: "Add the mesh to an ECS task definition",
		Long: `It reads a task definition in JSON, and adds the sidecar: a container with a proxy that carries the task's
calls. It changes nothing in AWS, so you register and deploy the result as usual.`,
		Usual:   []string{"config", "o", "service", "services-file", "name-port", "upstream", "rollback"},
		Details: details,
		Flags: func(fs *flag.FlagSet) {
			fs.StringVar(&config, "config", "",
				"Read settings, such as the servers' address, from this HCL or JSON `file`. The details below show one")
			fs.StringVar(&out, "o", "-", "Write the result to this `file`. Use - for standard output")
			flags.register(fs)
			credentials.RegisterProfile(fs, "profile")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			settings, err := flags.settings(config)
			if err != nil {
				return err
			}
			settings.ReadImagesWith(ctx, readImage, credentials.Loader(env))
			made, notes, err := define(env, args, *settings)
			for _, note := range notes {
				command.Fprintf(env.Err, "Note: %s\n", command.Lines(note))
			}
			if err != nil {
				return err
			}
			if out != "-" {
				return os.WriteFile(out, made, 0o644)
			}
			_, err = env.Out.Write(made)
			return err
		},
	}
}

// define returns the controller's task definition, or the decorated definition from args.
func define(env *command.Env, args []string, s taskSettings) (out []byte, notes []string, err error) {
	s.Region = cmp.Or(s.Region, env.Getenv("AWS_REGION"), env.Getenv("AWS_DEFAULT_REGION"))
	switch {
	case s.Kind == controllerKind && len(args) > 0:
		return nil, nil, errors.New("-kind controller does not accept a FILE")
	case s.Kind == controllerKind:
		return controller(s)
	case len(args) != 1:
		return nil, nil, command.UsageErrorf("exactly one FILE is required, or - for the standard input")
	case s.TokenSecret != "" || s.RolePath != "":
		return nil, nil, errors.New("-token-secret and -role-path require -kind controller")
	}
	text, err := readInput(env, args[0])
	if err != nil {
		return nil, nil, err
	}
	return decorate(text, s)
}

func readInput(env *command.Env, name string) ([]byte, error) {
	var raw []byte
	var err error
	if name == "-" {
		name = "the standard input"
		raw, err = lictor.ReadAtMost(env.In, name, maxTaskDefinition)
	} else {
		raw, err = lictor.ReadBounded(name, maxTaskDefinition)
	}
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// decorate adds the mesh's containers and settings to a task definition. Notes are for the operator.
func decorate(text []byte, s taskSettings) (out []byte, notes []string, err error) {
	d := decorator{taskSettings: s}
	if err := d.read(text); err != nil {
		return nil, nil, err
	}
	for _, step := range []func() error{
		d.normalize, d.undecorate, d.chooseKind, d.findFileSettings, d.inherit, d.fill, d.check, d.allowLowPorts, d.addLogs, d.decorateTask,
		d.completeContainers, d.pinCommands, d.decorateAgents, d.decorateApps, d.traceContainers, d.moveCPU, d.addContainers,
		d.checkLimits, d.noteReadiness, d.noteLoadBalancer, d.notePortName, d.noteMetrics,
	} {
		if err := step(); err != nil {
			return nil, nil, err
		}
	}
	out, err = indented(d.def)
	return out, d.notes, err
}

func indented(def object) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	err := enc.Encode(def)
	return b.Bytes(), err
}
