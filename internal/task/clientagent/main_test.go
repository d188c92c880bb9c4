package clientagent

import (
	"os"
	"os/signal"
	"syscall"
	"testing"
)

// TestMain resets SIGHUP if it is ignored, as after nohup: a shell cannot trap a signal that was ignored at its start.
func TestMain(m *testing.M) {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	os.Exit(m.Run())
}
