package logging

import (
	"log/slog"
	"sync"
	"time"
)

// maxPerSecond is the maximum number of lines of a Throttle per second.
const maxPerSecond = 10

// Throttle limits log lines caused by untrusted clients. The zero value works.
type Throttle struct {
	mu      sync.Mutex
	second  time.Time // start of the current second
	logged  int
	dropped int
}

// Warn logs a warning, or counts it as dropped above the limit. The next line reports the number of dropped lines.
func (t *Throttle) Warn(log *slog.Logger, text string, args ...any) {
	now := time.Now()
	t.mu.Lock()
	if now.Sub(t.second) >= time.Second {
		t.second, t.logged = now, 0
	}
	if t.logged >= maxPerSecond {
		t.dropped++
		t.mu.Unlock()
		return
	}
	t.logged++
	dropped := t.dropped
	t.dropped = 0
	t.mu.Unlock()
	if dropped > 0 {
		args = append(args, "not_logged", dropped)
	}
	log.Warn(text, args...)
}
