package appport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
)

// The times after which a SYN counts as dropped. Both end before the kernel repeats it, after 1 s.
const (
	loopbackSYNTimeout = 10 * time.Millisecond
	networkSYNTimeout  = 500 * time.Millisecond
)

var errBacklogFull = errors.New("the application's backlog is full")

// Backlogs lets connections wait for room in the backlog of an application. The kernel would repeat the SYNs of a burst together,
// and the application's kernel would accept more than it has room for, with SYN cookies. Such a connection looks established, but
// is unknown at the other end, which resets it at its second segment. The zero value is ready to use.
type Backlogs struct {
	all sync.Map // *backlog by Address
}

// At returns the backlog at an address.
func (b *Backlogs) At(address Address) *Backlog {
	stored, found := b.all.Load(address)
	if !found {
		stored, _ = b.all.LoadOrStore(address, &Backlog{turn: make(chan struct{}, 1)})
	}
	return stored.(*Backlog)
}

// Dial connects to a port of the application. from is the source address, unless it is invalid. It calls waits if a TCP
// connection has to wait.
func (b *Backlogs) Dial(ctx context.Context, from netip.Addr, to Address, timeout time.Duration, waits func()) (*relay.Conn, error) {
	if to.Network != "tcp" {
		return sockets.Dial(ctx, to.Network, to.Addr, timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := dialHost(ctx, from, to)
	queue := b.At(to)
	if errors.Is(err, errBacklogFull) {
		defer queue.wait()()
		waits()
		select {
		case queue.turn <- struct{}{}:
			defer func() { <-queue.turn }()
		case <-ctx.Done(): // the next attempt returns the error
		}
	}
	for errors.Is(err, errBacklogFull) {
		conn, err = dialHost(ctx, from, to)
	}
	if err == nil {
		queue.accepted()
	}
	return conn, err
}

// dialHost is dialOneSYN that also tries the IPv6 addresses of a host name, which Go leaves out for an IPv4 source.
func dialHost(ctx context.Context, from netip.Addr, to Address) (*relay.Conn, error) {
	conn, err := dialOneSYN(ctx, from, to)
	_, lacksIPv4 := errors.AsType[*net.AddrError](err)
	if !from.Is4() || !lacksIPv4 && !errors.Is(err, syscall.ECONNREFUSED) {
		return conn, err
	}

	conn, ipv6Err := dialOneSYN(ctx, netip.Addr{}, Address{Network: "tcp6", Addr: to.Addr})
	if ipv6Err == nil || errors.Is(ipv6Err, errBacklogFull) {
		return conn, ipv6Err
	}
	return nil, err
}

// dialOneSYN returns errBacklogFull instead of repeating a SYN. from is the source address, unless it is invalid.
func dialOneSYN(ctx context.Context, from netip.Addr, to Address) (*relay.Conn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	d := net.Dialer{FallbackDelay: -1} // the addresses of a host name are tried in turn, so there is one timer at a time
	if from.IsValid() {
		d.LocalAddr = &net.TCPAddr{IP: from.AsSlice()}
	}
	var timer *time.Timer
	d.Control = func(network, address string, socket syscall.RawConn) error {
		timer = time.AfterFunc(synTimeout(address), func() {
			if sockets.IsConnecting(socket) { // after a stall of the proxy, the application may already have the connection
				cancel(errBacklogFull)
			}
		})
		if !from.IsValid() {
			return nil
		}
		return relay.DelayPortChoice(network, address, socket)
	}
	conn, err := d.DialContext(ctx, to.Network, to.Addr)
	if timer != nil {
		timer.Stop()
	}
	switch {
	case err == nil:
		return relay.NewConn(conn).ResetAtExit(), nil
	case errors.Is(context.Cause(ctx), errBacklogFull):
		return nil, errBacklogFull
	}
	return nil, err
}

func synTimeout(address string) time.Duration {
	if at, err := netip.ParseAddrPort(address); err == nil && at.Addr().IsLoopback() {
		return loopbackSYNTimeout
	}
	return networkSYNTimeout
}
