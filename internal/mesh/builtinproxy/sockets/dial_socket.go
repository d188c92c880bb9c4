package sockets

import (
	"net"
	"sync/atomic"
	"syscall"
)

// DialSocket shows how far the kernel has come with a dial. In a proxy that is short of CPU, the dial returns much later, and
// the instance must not be blamed for that.
type DialSocket struct {
	connected atomic.Pointer[func() bool]
}

// Set is a net.Dialer.Control.
func (s *DialSocket) Set(_, _ string, raw syscall.RawConn) error {
	s.connected.Store(new(func() (connected bool) {
		_ = raw.Control(func(fd uintptr) { connected = hasPeer(fd) }) // fails if the socket is closed
		return connected
	}))
	return nil
}

// SetReused is Set for an open connection, which counts as accepted once the peer has acknowledged what was written.
func (s *DialSocket) SetReused(conn net.Conn) {
	s.connected.Store(new(func() bool { return Acknowledged(conn) }))
}

// Connected reports whether the peer has accepted the connection.
func (s *DialSocket) Connected() bool {
	connected := s.connected.Load()
	return connected != nil && (*connected)()
}

func hasPeer(fd uintptr) bool {
	_, err := syscall.Getpeername(int(fd)) //nolint:gosec // a descriptor fits an int
	return err == nil
}

// IsConnecting reports whether a socket has a local port and no peer. It has neither if the proxy has stalled before its connect.
func IsConnecting(socket syscall.RawConn) (connecting bool) {
	_ = socket.Control(func(fd uintptr) {
		var port int
		switch local, _ := syscall.Getsockname(int(fd)); local := local.(type) { //nolint:gosec // a descriptor fits an int
		case *syscall.SockaddrInet4:
			port = local.Port
		case *syscall.SockaddrInet6:
			port = local.Port
		}
		connecting = port != 0 && !hasPeer(fd)
	})
	return connecting
}
