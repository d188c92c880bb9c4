package relay

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// DelayPortChoice is a net.Dialer.Control. It lets a socket that is bound to an address get its port only when it connects. Otherwise it
// has the port to itself for a minute after its end, and 500 connections a second use up all ports of the task.
func DelayPortChoice(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		//nolint:gosec // a descriptor fits an int
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1) // the connection also works without it
	})
}
