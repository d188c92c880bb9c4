package telemetry

import (
	"fmt"
	"testing"
	"time"
)

// Metrics continue after the clock is set back, even if it was ahead at the start.
func TestSummary_AfterTheClockWasSetBack(t *testing.T) {
	m, c := newMetrics("")
	for _, n := range []float64{1, 2, 3} {
		m.Count("c", n)
		c.t = c.t.Add(Interval)
		if got, want := lines(m.Summary()), fmt.Sprintf("consul.c=1:%v:%v..%vmap[]", n, n, n); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		c.t = c.t.Add(-time.Hour)
	}
}
