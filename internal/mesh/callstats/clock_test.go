package callstats

import (
	"testing"
	"time"
)

// After the clock was set back, calls are still counted once and for an hour.
func TestHistory_ClockSetBack(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	b := &History{Now: func() time.Time { return now }}
	b.Add(call("web", "api", 1, 0))
	now = now.Add(-5 * time.Hour)
	want(t, b.Counts(), "web=>api 1 0")
	b.Add(call("web", "api", 1, 0))
	want(t, b.Counts(), "web=>api 2 0")
	now = now.Add(Retention + interval)
	want(t, b.Counts())
}
