package appport

import (
	"context"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
)

// stalledContext delays a dial after its timeout has begun, as CPU throttling does.
type stalledContext struct{ context.Context }

func (c stalledContext) Value(key any) any {
	time.Sleep(2 * portPollInterval)
	return c.Context.Value(key)
}

func TestClosedPort_StalledPoll(t *testing.T) {
	t.Parallel()
	closed := Address{Network: "tcp", Addr: sockettest.UnusedAddress(t)}
	if !refusesConnections(stalledContext{t.Context()}, closed) {
		t.Error("refusesConnections() = false for a closed port, want true")
	}
}
