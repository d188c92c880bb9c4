// Package procgroup runs commands, and terminates them together with all child processes.
package procgroup

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// Context returns a context that ends with any signal for the termination of this process. The terminal sends signals
// only to the process group in the foreground, so commands in other groups depend on this context.
func Context(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, EndSignals()...)
}

// EndSignals returns the signals for the termination of this process.
func EndSignals() []os.Signal {
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP
		ends = append(ends, syscall.SIGHUP)
	}
	return ends
}

// Forward runs cmd, and sends it what translate returns for each of signals, unless that is nil.
func Forward(cmd *exec.Cmd, signals <-chan os.Signal, translate func(os.Signal) os.Signal) error {
	if err := cmd.Start(); err != nil {
		return err
	}

	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case received := <-signals:
			if sent := translate(received); sent != nil {
				_ = cmd.Process.Signal(sent) // it may have exited
			}
		case err := <-exited:
			return err
		}
	}
}
