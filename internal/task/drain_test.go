package task

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/lib/command"
)

func TestDrain_ExitsAfterDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signals := make(chan os.Signal, 1)
		time.AfterFunc(time.Minute, func() { signals <- syscall.SIGTERM })
		start := time.Now()
		noSidecar := func(string) string { return "1" }
		code := command.Run(t.Context(), &command.Env{Signals: signals, Getenv: noSidecar}, Root(), []string{"drain"})
		if took, want := time.Since(start), time.Minute+3*time.Second; code != 0 || took != want {
			t.Errorf("drain exits with %d after %v, want 0 after %v", code, took, want)
		}
	})
}
