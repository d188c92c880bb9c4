// Package sockettest has the listeners and connections that the tests of the built-in proxy share.
package sockettest

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/testkit"
)

// UnusedAddress returns an address that refuses connections, and at which a test can listen later.
func UnusedAddress(t *testing.T) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", testkit.FreePort(t))
}

// ServeAt calls handle for each connection to an address, and returns the address and the number of connections.
func ServeAt(t *testing.T, address string, handle func(net.Conn)) (string, *atomic.Int64) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	accepted := new(atomic.Int64)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			accepted.Add(1)
			go func() {
				defer conn.Close()
				handle(conn)
			}()
		}
	}()
	return l.Addr().String(), accepted
}

// Dial returns a connection that ends with the test, and has a deadline of a minute.
func Dial(t *testing.T, address string) *net.TCPConn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	return conn.(*net.TCPConn)
}

// ListenWithBacklog listens on the loopback until the end of the test.
func ListenWithBacklog(t *testing.T, backlog int) net.Listener {
	t.Helper()
	app, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = app.Close() })
	raw, err := app.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var listenErr error
	if err := raw.Control(func(fd uintptr) { listenErr = syscall.Listen(int(fd), backlog) }); err != nil || listenErr != nil {
		t.Fatal(errors.Join(err, listenErr))
	}
	return app
}

// ReadByte waits for a byte, and discards it.
func ReadByte(conn net.Conn) error {
	_, err := conn.Read(make([]byte, 1))
	return err
}

// Zeros is a reader without an end.
type Zeros struct{}

// Read implements io.Reader.
func (Zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}
