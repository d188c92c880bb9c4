package taskrun

import (
	"testing"
	"time"
)

// TestBackoff_HealthUnchanged checks that a container in a stable state costs little.
func TestBackoff_HealthUnchanged(t *testing.T) {
	const first, last = 100 * time.Millisecond, 30 * time.Second
	for unchanged, want := range map[time.Duration]time.Duration{
		0: first, 400 * time.Millisecond: first, 4 * time.Second: time.Second, time.Hour: last,
	} {
		if got := backoff(first, last, unchanged); got != want {
			t.Errorf("after %v: %v, want %v", unchanged, got, want)
		}
	}
}
