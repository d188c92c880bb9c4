package serverchoice

import (
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/test/support/testkit"
)

// unresponsive returns the address of a listener with a full queue, where connections time out like on a lost machine.
func unresponsive(t *testing.T) string {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	at, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	address := (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: at.(*syscall.SockaddrInet4).Port}).String()
	conn, err := net.Dial("tcp", address) // fills the queue
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	for { // the last packet of the handshake may still be on its way
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			t.Fatal(err)
		}
		if queued, limit := info.Unacked, info.Sacked; queued > limit {
			return address
		}
	}
}

func TestFirstReachable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	closed := (&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: ports[0]}).String()
	live := l.Addr().String()
	began := time.Now()
	addrs := []string{unresponsive(t), unresponsive(t), unresponsive(t), closed, live}
	testkit.Eventually(t, "a connection to the only server", func() bool { // each attempt has two seconds
		got, err := FirstReachable(t.Context(), addrs)
		return err == nil && got == live
	})
	t.Logf("after three silent addresses: %v", time.Since(began).Round(time.Millisecond))
	if got, err := FirstReachable(t.Context(), []string{closed, closed}); err == nil {
		t.Errorf("reached %q", got)
	}
}
