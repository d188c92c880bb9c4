package task

import (
	"context"
	"os"
	"syscall"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/clientagent"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// healthSync continues the life of the task that mesh-init has started.
func healthSync(ctx context.Context, env *command.Env, args []string) error {
	serving, stop := context.WithCancel(ctx)
	defer stop()
	go awaitTerm(serving, env.Signals, stop)
	life, err := loadTask(ctx, env, args, clientagent.Wait)
	if err != nil {
		return err
	}
	if err := life.Resume(ctx, serving); err != nil {
		return err
	}
	return life.Run(ctx, serving, func(ctx context.Context) {
		if life.Config.Dataplane { // a client agent leaves at once
			life.Log.Info("waiting for the dataplane to stop")
			taskenv.UntilStopped(ctx, life.Metadata, life.Log, []string{taskenv.DataplaneContainer})
		}
	})
}

// awaitTerm calls stop at the first SIGTERM. SIGINT ends the process as usual.
func awaitTerm(ctx context.Context, signals <-chan os.Signal, stop func()) {
	for {
		select {
		case sig := <-signals:
			switch sig {
			case syscall.SIGTERM:
				stop()
				return
			case syscall.SIGINT:
				os.Exit(1)
			}
		case <-ctx.Done():
			return
		}
	}
}
