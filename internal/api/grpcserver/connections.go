package grpcserver

import (
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lictor/lictor/internal/lib/limit"
)

// Limits for connections before authentication.
const (
	connsPerSource = 200  // applies above connsShared connections in total
	connsShared    = 2048 // large deployments behind a NAT address log in at the same time
	connsTotal     = 16384
)

// NewListener returns a listener with limits on the connections of l: perSource per address, where 0 means the default
// and a negative value no limit. Connections above a limit are closed at once, and refused, unless nil, is called with
// the address.
func NewListener(l net.Listener, perSource int, refused func(net.Addr)) *Listener {
	open := &limit.Quota{Total: connsTotal}
	bounded := &Listener{Listener: limit.NewListener(l, open, refused), open: open}
	bounded.SetMaxConnsPerClient(perSource)
	return bounded
}

// Listener limits the open connections per IP address and in total.
type Listener struct {
	net.Listener
	open *limit.Quota
}

// SetMaxConnsPerClient replaces the limit per address. Open connections are not affected.
func (l *Listener) SetMaxConnsPerClient(n int) {
	switch n {
	case 0, connsPerSource:
		l.open.SetLimits(connsPerSource, connsShared)
	default:
		l.open.SetLimits(int64(max(0, n)), 0)
	}
}

// connSet has the open connections of a server.
type connSet struct {
	mu   sync.Mutex
	open map[net.Conn]bool // guarded by mu
}

func (c *connSet) add(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[net.Conn]bool{}
	}
	c.open[conn] = true
}

func (c *connSet) remove(conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.open, conn)
}

// closeAll closes all open connections.
func (c *connSet) closeAll() {
	c.mu.Lock()
	all := slices.Collect(maps.Keys(c.open))
	c.mu.Unlock()
	for _, conn := range all {
		_ = conn.Close()
	}
}

// trackedListener adds its connections to a set while they are open.
type trackedListener struct {
	net.Listener
	open *connSet
	api  *API
}

func (l *trackedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	tracked := &trackedConn{Conn: conn, open: l.open, onClose: sync.OnceFunc(func() { l.api.conns.Add(-1) })}
	l.open.add(tracked)
	l.api.conns.Add(1)
	l.api.Metrics.Count("grpc.server.connection.count", 1, external)
	return tracked, nil
}

type trackedConn struct {
	net.Conn
	open          *connSet
	onClose       func()      // called on close
	authenticated atomic.Bool // a call has authenticated with a token
}

// RemoteAddr implements net.Conn. Calls find their connection through the address.
func (c *trackedConn) RemoteAddr() net.Addr { return connAddr{c.Conn.RemoteAddr(), c} }

type connAddr struct {
	net.Addr
	conn *trackedConn
}

// setAuthenticated marks a connection as authenticated and releases its connection quota.
func (c *trackedConn) setAuthenticated() {
	if c == nil || c.authenticated.Swap(true) {
		return
	}
	if bounded, ok := c.Conn.(interface{ Authenticated() }); ok {
		bounded.Authenticated()
	}
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.open.remove(c)
	c.onClose()
	return c.Conn.Close()
}
