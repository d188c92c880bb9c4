package dataplane

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"syscall"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/task/stopbudget"
)

// Command returns consul-ecs dataplane. After SIGTERM the command calls stopped, then shuts down; stopped may be nil.
func Command(stopped func(context.Context, *command.Env, *slog.Logger)) *command.Command {
	var flags flagValues
	return &command.Command{
		Name: "dataplane", Args: "[-- Envoy argument...]", Short: "Run the task's proxy without a client agent",
		Long: "Logs in to the servers and receives the proxy's configuration from them. Accepts the flags, environment variables\n" +
			"(DP_…) and -config-file format of consul-dataplane. Exits with 1 if the proxy cannot serve traffic.",
		Flags: flags.register,
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			config, err := flags.config(env.Getenv)
			if err != nil {
				return err
			}
			log, _, _, err := logging.New(logging.Config{Level: config.Logging.LogLevel, JSON: config.Logging.LogJSON, OneLine: true}, env.Err)
			if err != nil {
				return err
			}
			log = logging.Named(log, "dataplane")
			d, err := newStandalone(config, env, log)
			if err != nil {
				return err
			}
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			go awaitSignal(ctx, env, log, stopped, stop)
			if err := d.run(ctx, args); err != nil {
				log.Error("dataplane exiting after a fatal error", logging.Err, err)
				return command.ExitCode(1)
			}
			log.Info("dataplane stopped")
			return nil
		},
	}
}

// awaitSignal calls stop after SIGTERM or an interrupt.
func awaitSignal(ctx context.Context, env *command.Env, log *slog.Logger, stopped awaitFunc, stop func()) {
	defer stop()
	for {
		select {
		case sig := <-env.Signals:
			switch sig {
			case syscall.SIGTERM:
				if stopped != nil {
					stopped(ctx, env, log)
				}
				return
			case os.Interrupt:
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// awaitFunc waits until the application no longer needs the proxy.
type awaitFunc = func(context.Context, *command.Env, *slog.Logger)

// newStandalone returns a dataplane in a container of its own, with its own link and token.
func newStandalone(config *Config, env *command.Env, log *slog.Logger) (*dataplane, error) {
	d := newDataplane(config, env, log)
	d.hooks = hooks{
		addRoutes:        func(*http.ServeMux) {},
		readinessChanged: func() {},
		trapped:          d.closePortAfterTrap,
		beforeDisconnect: d.logout,
	}
	return d, d.openLink(nil, nil)
}

// closePortAfterTrap fails the container's health check, which only connects to the ready port.
func (d *dataplane) closePortAfterTrap(ctx context.Context) {
	select {
	case <-d.ready:
		if backoff.For(ctx, trapReportTime) {
			d.closeReadyPort()
		}
	case <-ctx.Done():
	}
}

// logout logs out the tokens that no other container uses, if a server can be reached.
func (d *dataplane) logout(ctx context.Context) {
	if err := d.token.Close(ctx, stopbudget.DataplaneLogout); err != nil {
		d.log.Warn("failed to log out at shutdown; the ACL token may stay valid until it expires or the controller deletes it", logging.Err, err)
	}
}
