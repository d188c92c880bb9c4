package sockets

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// The layout of inet_diag_req_v2 and inet_diag_msg: see sock_diag(7).
const (
	diagRequestSize = 56
	diagSocketID    = 8 // offsets in a request
	diagCookie      = 48
	diagPort        = 4 // offsets in a response
	diagAddress     = 8
)

// HasListener reports whether a TCP socket listens at an address or at the wildcard address, without a connection that the
// application would see. /proc/net/tcp has the same, but takes milliseconds of CPU time to read.
func HasListener(at netip.AddrPort) (bool, error) {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		if found, err := hasListenerOf(family, at); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

func hasListenerOf(family byte, at netip.AddrPort) (bool, error) {
	fd, err := openDiag()
	if err != nil {
		return false, err
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, diagRequest(family, unix.NLM_F_DUMP, at.Port())); err != nil {
		return false, err
	}
	for buffer := make([]byte, 8<<10); ; { // the largest message for a reader with such a buffer
		n, err := unix.Read(fd, buffer)
		if err != nil {
			return false, err
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return false, err
		}
		for _, m := range messages {
			switch {
			case m.Header.Type == unix.NLMSG_DONE && len(m.Data) >= 4 && binary.NativeEndian.Uint32(m.Data) == 0:
				return false, nil
			case m.Header.Type != unix.SOCK_DIAG_BY_FAMILY || len(m.Data) < diagAddress+16:
				return false, errors.ErrUnsupported
			case diagMatches(m.Data, at):
				return true, nil
			}
		}
	}
}

func openDiag() (fd int, err error) {
	return unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
}

// diagRequest returns a request for the TCP listeners at a port.
func diagRequest(family byte, flags, port uint16) []byte {
	request := make([]byte, unix.SizeofNlMsghdr+diagRequestSize)
	binary.NativeEndian.PutUint32(request, uint32(len(request)))
	binary.NativeEndian.PutUint16(request[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|flags)
	body := request[unix.SizeofNlMsghdr:]
	body[0], body[1] = family, unix.IPPROTO_TCP
	binary.NativeEndian.PutUint32(body[4:], 1<<Listening)
	binary.BigEndian.PutUint16(body[diagSocketID:], port)
	return request
}

func diagMatches(socket []byte, at netip.AddrPort) bool {
	addr := netip.AddrFrom16([16]byte(socket[diagAddress:])).Unmap()
	if socket[0] == unix.AF_INET {
		addr = netip.AddrFrom4([4]byte(socket[diagAddress:]))
	}
	return binary.BigEndian.Uint16(socket[diagPort:]) == at.Port() && (addr == at.Addr() || addr.IsUnspecified())
}

// Lookup finds the listener that a connection would reach. That takes a tenth of the time of HasListener, so it can precede each
// connection. The zero value is ready to use, by any number of goroutines.
type Lookup struct {
	mu   sync.Mutex // guards the fields below, and is held from a request to its response, neither of which blocks
	fd   int
	open bool
}

// HasListener is false also where the kernel lacks the request: Linux returns the same error for both.
func (l *Lookup) HasListener(at netip.AddrPort) bool {
	family := byte(unix.AF_INET6)
	if at.Addr().Is4() {
		family = unix.AF_INET // also finds an IPv6 socket that accepts IPv4
	}
	request := diagRequest(family, 0, at.Port())
	body := request[unix.SizeofNlMsghdr:]
	copy(body[diagSocketID+4:], at.Addr().AsSlice())             // after the two ports
	binary.NativeEndian.PutUint64(body[diagCookie:], ^uint64(0)) // INET_DIAG_NOCOOKIE

	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open {
		fd, err := openDiag()
		if err != nil {
			return false
		}
		l.fd = fd
		l.open = true
	}
	if _, err := unix.Write(l.fd, request); err != nil {
		return false
	}
	var header [unix.SizeofNlMsghdr]byte // the kernel discards the rest of the message
	n, err := unix.Read(l.fd, header[:])
	return err == nil && n == len(header) && binary.NativeEndian.Uint16(header[4:]) == unix.SOCK_DIAG_BY_FAMILY
}

// Close releases the socket for the requests.
func (l *Lookup) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open {
		_ = unix.Close(l.fd)
		l.open = false
	}
}
