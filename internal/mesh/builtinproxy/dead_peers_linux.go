package builtinproxy

import (
	"cmp"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// peerSilence returns the time since the last packet of the peer if it has left several unanswered, and otherwise 0.
func peerSilence(conn *net.TCPConn) (time.Duration, error) {
	socket, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var info *unix.TCPInfo
	var infoErr error
	err = socket.Control(func(fd uintptr) {
		info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) //nolint:gosec // a descriptor fits an int
	})
	if err := cmp.Or(err, infoErr); err != nil {
		return 0, err
	}
	const roundTrip = 500 // ms, as the times of info
	silence := min(info.Last_ack_recv, info.Last_data_recv)
	// A live peer without buffer space also causes retransmissions, but it responds to each.
	lostData := info.Retransmits >= 2 && info.Last_data_sent >= roundTrip && info.Last_data_sent < silence
	if lostData || info.Probes >= 2 { // of the keepalive, or of a zero window
		return time.Duration(silence) * time.Millisecond, nil
	}
	return 0, nil
}

// peerClosed reports whether the peer has closed its side of a connection, even if its data has not been read.
func peerClosed(conn net.Conn) (closed bool) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err == nil && raw.Control(func(fd uintptr) {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0) // -1 after an error
		closed = n > 0
	}) == nil && closed
}
