package httpconn

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// fallback is the listener of the http.Server: it accepts the connections that continue there.
type fallback struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newFallback() *fallback {
	return &fallback{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// serve passes a connection to the http.Server.
func (f *fallback) serve(c net.Conn) {
	select {
	case f.conns <- c:
	case <-f.closed:
		_ = c.Close()
	}
}

// Accept implements net.Listener.
func (f *fallback) Accept() (net.Conn, error) {
	select {
	case c := <-f.conns:
		return c, nil
	case <-f.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (f *fallback) Close() error {
	f.once.Do(func() { close(f.closed) })
	return nil
}

// Addr implements net.Listener.
func (f *fallback) Addr() net.Addr { return &net.TCPAddr{} }

// replayConn returns data that was already read before it reads more.
type replayConn struct {
	net.Conn
	read string
	tls  *tls.ConnectionState // nil without TLS
}

func (c *replayConn) Read(p []byte) (int, error) {
	if c.read == "" {
		return c.Conn.Read(p)
	}
	n := copy(p, c.read)
	c.read = c.read[n:]
	return n, nil
}

// NetConn returns the connection below TLS, as that of a tls.Conn does.
func (c *replayConn) NetConn() net.Conn {
	if secure, ok := c.Conn.(*tls.Conn); ok {
		return secure.NetConn()
	}
	return c.Conn
}

type tlsKey struct{}

// keepTLS makes h set the field TLS of requests on a replayConn too, where it finds no tls.Conn.
func keepTLS(h *http.Server) {
	before, handler := h.ConnContext, h.Handler
	h.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if before != nil {
			ctx = before(ctx, c)
		}
		if replayed, ok := c.(*replayConn); ok && replayed.tls != nil {
			ctx = context.WithValue(ctx, tlsKey{}, replayed.tls)
		}
		return ctx
	}
	h.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if state, ok := r.Context().Value(tlsKey{}).(*tls.ConnectionState); ok {
			r.TLS = state
		}
		handler.ServeHTTP(w, r)
	})
}
