package limit

import (
	"net"
	"sync"
)

// NewListener returns a listener that limits the open connections per source address and in total. Connections above
// the limit are closed at once, after a call of refused, unless nil, with the client's address.
func NewListener(l net.Listener, open *Quota, refused func(net.Addr)) net.Listener {
	return &limitedListener{Listener: l, open: open, refused: refused}
}

type limitedListener struct {
	net.Listener
	open    *Quota
	refused func(net.Addr)
}

func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		source := SourceOf(conn.RemoteAddr().String())
		if l.open.Acquire(source, 1) {
			return &limitedConn{Conn: conn, release: sync.OnceFunc(func() { l.open.Release(source, 1) })}, nil
		}
		if l.refused != nil {
			l.refused(conn.RemoteAddr())
		}
		_ = conn.Close()
	}
}

// limitedConn releases its quota on Close or Authenticated.
type limitedConn struct {
	net.Conn
	release func()
}

// Authenticated releases the quota of an authenticated connection. Any number of authenticated clients may share an address.
func (c *limitedConn) Authenticated() { c.release() }

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
