package agent

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"
)

func TestRunWatchdog(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("NOTIFY_SOCKET", socket)
	t.Setenv("WATCHDOG_USEC", "2000")
	t.Setenv("WATCHDOG_PID", "1")
	if err := runWatchdog(t.Context()); err != nil { // returns at once, since the watchdog is that of another process
		t.Errorf("runWatchdog() = %v for another process, want nil", err)
	}

	t.Setenv("WATCHDOG_PID", "")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- runWatchdog(ctx) }()
	_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
	for range 3 {
		text := make([]byte, 256)
		n, err := conn.Read(text)
		if got := string(text[:n]); err != nil || got != "WATCHDOG=1" {
			t.Errorf("systemd received %q, %v, want WATCHDOG=1", got, err)
		}
	}

	cancel()
	conn.Close() // a full socket would block the sender
	if err := <-done; err != nil {
		t.Errorf("runWatchdog() = %v, want nil", err)
	}
}
