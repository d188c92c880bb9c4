package task

import (
	"context"
	"flag"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// drainCommand exits some time after SIGTERM. Its container depends on the application, so ECS stops the application
// only then, and callers have removed the instance meanwhile. Unlike app-entrypoint it needs no change of the application.
func drainCommand() *command.Command {
	var delay time.Duration
	return &command.Command{
		Name: "drain", Short: "Delay the application's shutdown after SIGTERM while traffic drains",
		Flags: func(fs *flag.FlagSet) {
			fs.DurationVar(&delay, "delay", 3*time.Second, "`time` to wait after SIGTERM before exiting")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if err := taskenv.NoArguments(args); err != nil {
				return err
			}
			running, stop := taskenv.UntilTerminated(ctx, env)
			defer stop()
			<-running.Done()
			ctx, cancel := context.WithTimeout(ctx, delay)
			defer cancel()
			// A sidecar gets its SIGTERM after the application. Tasks of other kinds have none, and health-sync gets it now.
			_, _ = callSidecar(ctx, env.Getenv, http.MethodPost, drainPath)
			<-ctx.Done()
			return nil
		},
	}
}
