package sockettest

import (
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// DropPackets makes a socket drop all packets, as a host that has vanished.
func DropPackets(t *testing.T, conn net.Conn) {
	t.Helper()
	socket, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.(*net.TCPConn).SetKeepAlive(false)
	filter := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	var filterErr error
	err = socket.Control(func(fd uintptr) {
		filterErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter)
	})
	if err := errors.Join(err, filterErr); err != nil {
		t.Fatal(err)
	}
}
