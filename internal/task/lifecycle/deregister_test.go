package lifecycle

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/lictor/lictor/internal/task/taskenv"
)

// hungOnce is a registry whose first server never responds.
type hungOnce struct {
	registry
	tried bool
}

func (h *hungOnce) Deregister(ctx context.Context) error {
	if !h.tried {
		h.tried = true
		<-ctx.Done()
	}
	return ctx.Err()
}

func TestDeregister_RetriesAfterHungServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		task := &Task{Env: &taskenv.Env{Log: slog.New(slog.DiscardHandler)}, registry: &hungOnce{}, removal: taskenv.RemovalTimeout}
		if err := task.deregister(t.Context()); err != nil {
			t.Errorf("deregister() = %v, want success at the second attempt", err)
		}
	})
}
