// Package task is the consul-ecs command, run in ECS tasks next to the application. The binary has to be small, because
// every task copies the binary. Servers and agents are used through the published API client.
package task

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/signal"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/task/dataplane"
)

// OSEnv returns the environment of the process. It handles the signals of the process from then on.
func OSEnv() *command.Env {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals)
	env := command.OSEnv()
	env.Signals = signals
	return env
}

// Root returns the consul-ecs command with all subcommands.
func Root() *command.Command {
	return &command.Command{
		Name:  "consul-ecs",
		Short: "What runs inside an ECS task, beside the application",
		Sub: []*command.Command{
			aclController(),
			appEntrypoint(),
			client(),
			command.Completion("consul-ecs", Root),
			{Name: "controller", Short: "Set up what tasks without a client agent need, and remove what they leave", Run: dataplaneController},
			dataplane.Command(untilApplicationStopped),
			envoyEntrypoint(),
			{Name: "health-sync", Short: "Report the health of containers, and log out at the end", Run: healthSync},
			{Name: "mesh-init", Short: "Log in, register the service and its proxy, and write what the proxy starts with", Run: meshInit},
			{Name: "net-dial", Args: "host:port", Short: "Exit with 0 if an address takes a connection", Run: netDial},
			{Name: "version", Short: "Print the version", Run: printVersion},
		},
	}
}

func printVersion(_ context.Context, env *command.Env, _ []string) error {
	_, err := fmt.Fprintf(env.Out, "consul-ecs v%s\n", version.Lictor)
	return err
}

// noArguments returns an error if there are arguments.
func noArguments(args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument: %s", args[0])
	}
	return nil
}

// newLog returns a logger that writes to stderr.
func newLog(env *command.Env, level string) (*slog.Logger, error) {
	log, _, _, err := logging.New(logging.Config{Level: level}, env.Err)
	return log, err
}
