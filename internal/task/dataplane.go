package task

import (
	"context"
	"log/slog"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
)

// untilApplicationStopped waits until all containers of the application have stopped and the proxy is no longer needed.
// Outside of a task there is no wait.
func untilApplicationStopped(ctx context.Context, env *command.Env, log *slog.Logger) {
	metadata, err := taskmeta.FromEnv(env.Getenv)
	if err != nil {
		log.Info("nobody is waited for", logging.Err, err)
		return
	}
	log.Info("waiting for application container(s) to stop")
	waits := metadataWaits
	for !applicationStopped(ctx, metadata, log) && waits.Wait(ctx) {
	}
}
