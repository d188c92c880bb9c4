//go:build !linux

package sockets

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

// Acknowledged is not known on this system.
func Acknowledged(net.Conn) bool { return false }

// PeerClosed is not known on this system.
func PeerClosed(net.Conn) bool { return false }

// ClientStateOf is not known on this system.
func ClientStateOf(net.Conn) ClientState { return ClientOpen }
