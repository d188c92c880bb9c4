package relays

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"

	"github.com/lictor/lictor/internal/lib/relay"
)

// The relays' own ports are those above Linux's default range for outgoing connections.
const (
	firstOwnPort = 61000
	ownPorts     = 1<<16 - firstOwnPort
)

// sourcePorts chooses the local ports of connections to the application. The zero value is ready to use.
//
// If a client closes first, so does the relay, whose port then stays in TIME_WAIT for a minute. When Linux chooses a port, it reuses such
// a one only if an end of the connection is a loopback address (tcp_tw_reuse = 2). So its 28,000 ports would last for 470 connections a
// second to the task's address. It does reuse a port that the socket was bound to with SO_REUSEADDR, if TCP timestamps are on, as by
// default. But it then keeps that port from all other outgoing connections, which is why these ports are outside its range.
type sourcePorts struct{ turn atomic.Uint32 }

// dial has no timeout: a full listen queue delays the client for as long as it would without the relay. There is no keep-alive within
// the task.
func (s *sourcePorts) dial(ctx context.Context, to target) (*net.TCPConn, error) {
	dialer := net.Dialer{KeepAlive: -1}
	if !to.source.IsValid() {
		return dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, to.AddrPort)
	}

	port := uint16(firstOwnPort + s.turn.Add(1)%ownPorts) //nolint:gosec // below 1<<16
	if !isLocalhost(to.Addr()) && port != to.Port() {     // at the same port, the socket would connect to itself
		dialer.Control = reuseAddress
		conn, err := dialer.DialTCP(ctx, "tcp", netip.AddrPortFrom(to.source, port), to.AddrPort)
		inUse := errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EADDRNOTAVAIL)
		if !inUse {
			return conn, err
		}
	}
	dialer.Control = relay.DelayPortChoice
	return dialer.DialTCP(ctx, "tcp", netip.AddrPortFrom(to.source, 0), to.AddrPort)
}

func reuseAddress(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		//nolint:gosec // a descriptor fits an int
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) // without it, a waiting port counts as in use
	})
}
