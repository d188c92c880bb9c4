//go:build ci || release

package integration

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/tier"
)

// TestSystemd_Notifications runs an agent as a unit with Type=notify does. It is not parallel, since other agents would send to
// the same socket.
func TestSystemd_Notifications(t *testing.T) {
	tier.In(t, "ci:race")
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	heard := func(want string) {
		t.Helper()
		text := make([]byte, 256)
		_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
		n, err := conn.Read(text)
		if got := string(text[:n]); err != nil || !strings.HasPrefix(got, want) {
			t.Fatalf("got %q, %v, want %s", got, err, want)
		}
	}
	cfg := testConfig(t)
	t.Setenv("NOTIFY_SOCKET", socket)
	r := launch(t, cfg, agent.Options{Reload: func() (config.Config, error) { return cfg, nil }})
	heard("READY=1")
	r.signals <- syscall.SIGHUP
	heard("RELOADING=1\nMONOTONIC_USEC=")
	heard("READY=1")
	r.signals <- os.Interrupt
	heard("STOPPING=1")
}
