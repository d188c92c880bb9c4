package logging

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestThrottle_Warn(t *testing.T) {
	var lines bytes.Buffer
	log := slog.New(slog.NewTextHandler(&lines, nil))
	noise := Throttle{second: time.Now().Add(time.Hour)}
	for range 100 {
		noise.Warn(log, "again")
	}
	if n := strings.Count(lines.String(), "\n"); n != maxPerSecond {
		t.Errorf("%d lines", n)
	}
	noise.second = time.Now().Add(-time.Second)
	noise.Warn(log, "again")
	if !strings.HasSuffix(lines.String(), "not_logged=90\n") {
		t.Errorf("the last lines:\n%s", lines.String())
	}
}
