// Command lictor combines all programs in one binary: lictor dev runs a complete system on one machine, and lictor
// consul and lictor consul-ecs run these commands. A binary with the name consul or consul-ecs runs the command of this
// name.
package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/consul"
	"github.com/lictor/lictor/internal/cli/consul/mesh"
	"github.com/lictor/lictor/internal/cli/lictor/configdir"
	"github.com/lictor/lictor/internal/cli/lictor/connect"
	"github.com/lictor/lictor/internal/cli/lictor/deployments"
	"github.com/lictor/lictor/internal/cli/lictor/doctor"
	"github.com/lictor/lictor/internal/cli/lictor/importconsul"
	"github.com/lictor/lictor/internal/cli/lictor/importecs"
	"github.com/lictor/lictor/internal/cli/lictor/leave"
	"github.com/lictor/lictor/internal/cli/lictor/publish"
	"github.com/lictor/lictor/internal/cli/lictor/revoke"
	runcmd "github.com/lictor/lictor/internal/cli/lictor/run"
	"github.com/lictor/lictor/internal/cli/lictor/setup"
	"github.com/lictor/lictor/internal/cli/lictor/silence"
	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/dev"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/memlimit"
	"github.com/lictor/lictor/internal/task"
	"github.com/lictor/lictor/internal/task/ecsserver"
)

func main() {
	memlimit.SetFromCgroup()
	name, args := filepath.Base(os.Args[0]), os.Args[1:]
	if name != "consul" && name != "consul-ecs" {
		name = "lictor"
		if len(args) > 0 && (args[0] == "consul" || args[0] == "consul-ecs") {
			name, args = args[0], args[1:]
		}
	}
	os.Exit(run(name, args))
}

func run(name string, args []string) int {
	switch name {
	case "consul":
		return consul.Main(context.Background(), args)
	case "consul-ecs":
		return task.Main(context.Background(), args)
	default:
		return command.Run(context.Background(), command.OSEnv(), root(), args)
	}
}

// root returns lictor's commands, including consul and consul-ecs for help, completion and the manual. These two have
// separate roots, since their exit codes and signals differ.
func root() *command.Command {
	return &command.Command{
		Name:  "lictor",
		Short: "A secure service mesh for AWS ECS",
		Long: `Lictor adds a proxy to each of your ECS tasks. The proxies encrypt the calls between your services, allow
only the calls that you permit, and show why calls fail. Begin with one of these commands:

  lictor dev             Try Lictor on this machine, without an AWS account.
  lictor connect         Open a shell in which the other commands reach your Lictor servers in AWS.
  lictor doctor SERVICE  Find out why the calls of a service fail.
  lictor COMMAND -h      See what a command is for, with examples.`,
		Hint: apiconn.Hint,

		Mistaken: map[string]string{"plan": "apply -plan", "diff": "apply -plan"},
		Sub: slices.Concat(
			command.InSection("Get started",
				dev.Command(task.Root),
				publish.Command(),
				setup.Command(),
			),
			command.InSection("Log in",
				connect.Command(),
				connect.Login(),
				connect.Logout(),
				runcmd.Command(),
			),
			command.InSection("Add and configure services",
				taskdefinition.Command(),
				&command.Command{
					Name: "import", Short: "Move to Lictor from Service Connect, Cloud Map or Consul",
					Long: "From Service Connect or Cloud Map, you need only lictor import ecs. The other commands are for Consul.",
					Sub:  append(importconsul.Commands(), importecs.Command()),
				},
				configdir.Apply(),
				configdir.Export(),
			),
			command.InSection("Operate",
				doctor.Command(),
				mesh.Explain(),
				deployments.Command(),
				silence.Command(),
				revoke.Command(),
				leave.Command(),
				consul.Root(),
			),
			command.InSection("Help",
				command.Completion("lictor", root, apiconn.Complete),
				command.Manual(func() []*command.Command { return []*command.Command{root(), consul.Root(), task.Root()} }),
				command.VersionCommand(),
			),
			command.InSection("Run by tasks and the demo",
				task.Root(),
				ecsserver.PlaneCommand(),
				dev.Service(),
				dev.Proxy(),
			),
		),
	}
}
