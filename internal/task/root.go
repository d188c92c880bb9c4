// Package task is the consul-ecs command, which runs in ECS tasks beside the application. Its subcommands compose the packages
// below. Every task has the binary, so it has to be small. Servers and agents are used through the published API client.
package task

import (
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"slices"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/memlimit"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/task/clientagent"
	"github.com/lictor/lictor/internal/task/controller"
	"github.com/lictor/lictor/internal/task/dataplane"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/entrypoint"
	"github.com/lictor/lictor/internal/task/logqueue"
	"github.com/lictor/lictor/internal/task/stopbudget"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// longRunning are the commands that must keep working while their log is blocked. The command client becomes the agent.
var longRunning = []string{
	"acl-controller", "app-entrypoint", "await-proxy", "controller", "dataplane", "drain", "envoy-entrypoint", "health-sync", "mesh-init",
	"sidecar",
}

// Main runs consul-ecs as the program of this process, with all its signals, and returns the exit code.
func Main(ctx context.Context, args []string) int {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals)
	env := command.OSEnv()
	env.Signals = signals
	if len(args) == 0 || !slices.Contains(longRunning, args[0]) {
		return command.Run(ctx, env, Root(), args)
	}

	if args[0] == "dataplane" || args[0] == "sidecar" { // its memory grows with the connections of the task (decision 42)
		memlimit.TuneSidecarGC()
	}
	stdout, stderr := logqueue.New(env.Out), logqueue.New(env.Err)
	env.Out, env.Err = stdout, stderr
	log.SetOutput(stderr) // for net/http
	defer func() {
		ctx, cancel := context.WithTimeout(ctx, stopbudget.LastLines)
		defer cancel()
		stdout.Flush(ctx)
		stderr.Flush(ctx)
	}()
	return command.Run(ctx, env, Root(), args)
}

// Root returns the consul-ecs command with all subcommands.
func Root() *command.Command {
	return &command.Command{
		Name:  "consul-ecs",
		Short: "Connect an ECS task to the service mesh",
		// consul-ecs 0.7 had both in one command.
		Mistaken: map[string]string{"control-plane": "mesh-init and health-sync"},
		Hint:     caHint,
		Sub: []*command.Command{
			controller.ACLCommand(),
			entrypoint.AppCommand(),
			{Name: "await-proxy", Args: "host:port", Short: "Wait until the proxy's ready port accepts connections", Run: awaitProxy},
			clientagent.Command(),
			command.Completion("consul-ecs", Root, nil),
			controller.Command(),
			dataplane.Command(taskenv.UntilApplicationStopped),
			drainCommand(),
			entrypoint.EnvoyCommand(),
			healthCommand(),
			{Name: "health-sync", Short: "Sync container health to Consul, and log out when the task stops", Run: healthSync},
			{Name: "mesh-init", Short: "Log in, register the service and its proxy, and write the proxy's bootstrap file", Run: meshInit},
			{Name: "net-dial", Args: "host:port", Short: "Exit with 0 if an address accepts a TCP connection", Run: netDial},
			sidecarCommand(),
			{Name: "version", Short: "Print the version", Run: printVersion},
		},
	}
}

// caHint follows the general hint about CONSUL_CACERT, which names a file.
func caHint(_ *command.Env, _ *flag.FlagSet, err error) string {
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); !unknown {
		return ""
	}
	return "A task has no such file: set " + ecsconfig.CAVariable + " to the certificate itself, from a secret."
}

func printVersion(_ context.Context, env *command.Env, _ []string) error {
	_, err := fmt.Fprintf(env.Out, "consul-ecs v%s\n", version.Lictor)
	return err
}
