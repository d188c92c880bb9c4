package task

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/probe"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// netDial checks whether an address accepts TCP connections. It is a health check for images without nc.
func netDial(ctx context.Context, env *command.Env, args []string) error {
	if len(args) != 1 {
		return errors.New("exactly one argument is required: host:port")
	}
	if !probe.Accepts(ctx, args[0]) && !applicationListens(ctx, env, args[0]) {
		if _, _, err := net.SplitHostPort(args[0]); err != nil {
			fmt.Fprintf(env.Err, "%v: the argument must be host:port\n", err)
		}
		return command.ExitCode(2)
	}
	return nil
}

// applicationListens reports whether addr has the service's port in the container's configuration, and the
// application listens in another way: with UDP, or on another address of the task.
func applicationListens(ctx context.Context, env *command.Env, addr string) bool {
	in, err := taskenv.Load(env)
	if err != nil || in.Config.Service.Port == 0 || addr != probe.Local(in.Config.Service.Port) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return in.ReadTask(ctx) == nil && probe.New(&in).Open(ctx)
}
