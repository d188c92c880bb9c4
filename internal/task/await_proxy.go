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

// awaitProxy exits as soon as the proxy's ready port is open. The application depends on the end of its container, since
// ECS runs the first health check of the proxy only after an interval of at least 5 s.
func awaitProxy(ctx context.Context, env *command.Env, args []string) error {
	if len(args) != 1 {
		return errors.New("exactly one argument is required: host:port")
	}
	if _, _, err := net.SplitHostPort(args[0]); err != nil {
		return fmt.Errorf("%q is not host:port", args[0])
	}
	ctx, stop := taskenv.UntilTerminated(ctx, env)
	defer stop()
	select {
	case <-probe.WhenOpen(ctx, func(ctx context.Context) bool { return probe.Accepts(ctx, args[0]) }):
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stopped before the proxy was ready at %s", args[0])
	}
}
