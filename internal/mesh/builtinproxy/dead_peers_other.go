//go:build !linux

package builtinproxy

import (
	"net"
	"time"
)

// peerSilence returns an error for a closed connection. Only keepalives find dead peers on this system.
func peerSilence(conn *net.TCPConn) (time.Duration, error) {
	socket, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	return 0, socket.Control(func(uintptr) {})
}

// peerClosed is not known on this system.
func peerClosed(net.Conn) bool { return false }

// clientStateOf is not known on this system.
func clientStateOf(net.Conn) clientState { return clientOpen }
