// Package procgroup runs commands, and terminates them together with all child processes.
package procgroup

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// Context returns a context that ends with any signal for the termination of this process. The terminal sends signals
// only to the process group in the foreground, so commands in other groups depend on this context.
func Context(ctx context.Context) (context.Context, context.CancelFunc) {
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP
		ends = append(ends, syscall.SIGHUP)
	}
	return signal.NotifyContext(ctx, ends...)
}
