package taskenv_test

import (
	"log/slog"
	"testing"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/ecsconfig"
	"github.com/lictor/lictor/internal/task/taskenv"
	"github.com/lictor/lictor/internal/task/tasktest"
)

func TestUntilApplicationStopped_NamesInEnvironment(t *testing.T) {
	w := tasktest.New(t)
	w.Set("app", "")
	w.Set("shipper", "") // runs on
	w.Stopped = true
	vars := map[string]string{taskmeta.EnvironmentVariable: w.Metadata().URI, ecsconfig.ApplicationVariable: "cron, app"}
	env := &command.Env{Getenv: func(name string) string { return vars[name] }}
	taskenv.UntilApplicationStopped(t.Context(), env, slog.New(slog.DiscardHandler))
}
