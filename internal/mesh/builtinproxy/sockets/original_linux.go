package sockets

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// OriginalDestination returns the destination of a connection before iptables redirected it.
func OriginalDestination(conn net.Conn) (at netip.AddrPort, err error) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return at, err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		if conn.LocalAddr().(*net.TCPAddr).IP.To4() == nil {
			var response *unix.IPv6MTUInfo // starts with the sockaddr_in6 that the kernel returns
			if response, failed = unix.GetsockoptIPv6MTUInfo(int(fd), unix.IPPROTO_IPV6, unix.SO_ORIGINAL_DST); failed == nil {
				port := binary.NativeEndian.AppendUint16(nil, response.Addr.Port)
				at = netip.AddrPortFrom(netip.AddrFrom16(response.Addr.Addr), binary.BigEndian.Uint16(port))
			}
			return
		}
		// The kernel returns a sockaddr_in: family, port, address. IPv6Mreq is large enough for it.
		var response *unix.IPv6Mreq
		if response, failed = unix.GetsockoptIPv6Mreq(int(fd), unix.IPPROTO_IP, unix.SO_ORIGINAL_DST); failed == nil {
			b := response.Multiaddr
			at = netip.AddrPortFrom(netip.AddrFrom4([4]byte(b[4:8])), binary.BigEndian.Uint16(b[2:4]))
		}
	})
	return at, errors.Join(err, failed)
}
