//go:build linux && (ci || release)

package calls

import (
	"sync"
	"testing"
	"time"
)

const (
	attempts = 3 // of a measurement on an overloaded machine

	// From these scheduling delays on, the machine is too busy for the deadlines. A call can be ten times as late, since it also queues
	// behind others in the caller's proxy.
	maxEventDelay   = 250 * time.Millisecond
	maxFiguresDelay = 100 * time.Millisecond
)

// traffic keeps the events, which share it, from running beside the test of figures, whose deadlines are too short for their load.
var traffic sync.RWMutex

// counts reports whether an attempt counts, given its scheduling delay. It must not know the attempt's own result:
// repeating only the bad ones would hide a fault that is not in every attempt.
func counts(t *testing.T, what string, attempt int, delay, limit time.Duration) bool {
	t.Helper()
	switch {
	case delay < limit:
		t.Logf("%s: the scheduling delay is %v", what, delay)
		return true
	case attempt < attempts:
		t.Logf("REPORT: %s: attempt %d of %d is repeated, since the scheduling delay is %v", what, attempt, attempts, delay)
		return false
	default:
		t.Logf("REPORT: %s: the last attempt counts, although the scheduling delay is %v", what, delay)
		return true
	}
}
