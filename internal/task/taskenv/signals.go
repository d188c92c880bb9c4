package taskenv

import (
	"context"
	"syscall"

	"github.com/lictor/lictor/internal/lib/command"
)

// UntilTerminated returns a context that is canceled by the first SIGTERM or SIGINT.
func UntilTerminated(ctx context.Context, env *command.Env) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		for {
			select {
			case sig := <-env.Signals:
				if sig == syscall.SIGTERM || sig == syscall.SIGINT {
					cancel()
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}
