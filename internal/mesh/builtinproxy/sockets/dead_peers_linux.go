package sockets

import (
	"cmp"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func tcpInfo(conn syscall.Conn) (*unix.TCPInfo, error) {
	socket, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var info *unix.TCPInfo
	var infoErr error
	err = socket.Control(func(fd uintptr) {
		info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) //nolint:gosec // a descriptor fits an int
	})
	return info, cmp.Or(err, infoErr)
}

// peerSilence returns the time since the last packet of the peer if it has left several unanswered, and otherwise 0.
func peerSilence(conn *net.TCPConn) (time.Duration, error) {
	info, err := tcpInfo(conn)
	if err != nil {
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

// Acknowledged reports whether the peer's kernel has acknowledged all that was written to a TCP connection.
func Acknowledged(conn net.Conn) bool {
	info, err := tcpInfo(conn.(syscall.Conn))
	return err == nil && info.Unacked == 0 && info.Notsent_bytes == 0
}

// PeerClosed reports whether the peer has closed its side of a connection, even if its data has not been read.
func PeerClosed(conn net.Conn) (closed bool) {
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

// ClientStateOf returns the state of a peer that is being sent nothing, so that its close is its last acknowledgement.
func ClientStateOf(conn net.Conn) ClientState {
	if !PeerClosed(conn) {
		return ClientOpen
	}
	info, err := tcpInfo(conn.(syscall.Conn))
	if err != nil { // a Unix socket
		return ClientFinished
	}
	pause := (time.Duration(info.Last_data_recv) - time.Duration(info.Last_ack_recv)) * time.Millisecond
	switch {
	case info.State == unix.BPF_TCP_CLOSE:
		return ClientReset
	case pause >= MinClientTimeout:
		return ClientTimedOut
	}
	return ClientFinished
}
