package systemd

import (
	"context"
	"net"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

// manager receives notifications like systemd.
func manager(t *testing.T) (socket string, next func() string) {
	t.Helper()
	socket = filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return socket, func() string {
		text := make([]byte, 256)
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		n, err := conn.Read(text)
		if err != nil {
			t.Fatal(err)
		}
		return string(text[:n])
	}
}

func environment(pairs map[string]string) func(string) string {
	return func(name string) string { return pairs[name] }
}

func TestService_Notifications(t *testing.T) {
	socket, next := manager(t)
	s := FromEnv(environment(map[string]string{"NOTIFY_SOCKET": socket, "WATCHDOG_USEC": "2000"}))
	for _, step := range []struct {
		say  func() error
		want string
	}{{s.Ready, `^READY=1$`}, {s.Reloading, `^RELOADING=1\nMONOTONIC_USEC=\d+$`}, {s.Stopping, `^STOPPING=1$`}} {
		if err := step.say(); err != nil {
			t.Fatal(err)
		}
		if got := next(); !regexp.MustCompile(step.want).MatchString(got) {
			t.Errorf("got %q, want %s", got, step.want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	for range 3 {
		if got := next(); got != "WATCHDOG=1" {
			t.Errorf("got %q", got)
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestNotify_WithoutSystemd(t *testing.T) {
	for _, env := range []map[string]string{nil, {"NOTIFY_SOCKET": "/nowhere", "WATCHDOG_USEC": "2000", "WATCHDOG_PID": "1"}} {
		s := FromEnv(environment(env))
		if err := s.Ready(); (err != nil) != (env != nil) {
			t.Errorf("%v: got %v", env, err)
		}
		if err := s.Run(t.Context()); err != nil { // returns at once without a watchdog
			t.Error(err)
		}
	}
}
