package httpconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// States of a connection.
const (
	idle int32 = iota
	busy
	closed
)

// conn is a connection while it is served here.
type conn struct {
	net.Conn
	server *Server
	ctx    context.Context // the parent of each request's context
	from   string
	tls    *tls.ConnectionState
	socket socket
	header http.Header // of the response, reused for the next request of the same client only

	state  atomic.Int32
	begun  atomic.Int64 // tick in which the current request began
	cancel atomic.Pointer[context.CancelFunc]

	// Ticks in which the connection is closed if it is still idle, or busy; 0 for none.
	idleLimit, busyLimit atomic.Int64
}

// input is the buffer for a request. A longer one continues with net/http.
type input [4 << 10]byte

var inputs = sync.Pool{New: func() any { return new(input) }}

// serve handles requests until the connection ends or continues with net/http.
func (c *conn) serve() {
	defer c.server.remove(c)
	if secure, ok := c.Conn.(*tls.Conn); ok && !c.handshake(secure) {
		return
	}
	for first := true; ; first = false {
		in, n, err := c.read()
		if err != nil || !c.state.CompareAndSwap(idle, busy) {
			if in != nil {
				inputs.Put(in)
			}
			_ = c.Close() // can wait for the client, over TLS
			return
		}
		if first && c.server.http.ConnState != nil {
			c.server.http.ConnState(c.Conn, http.StateActive)
		}
		if !c.answer(in, n) {
			return
		}
	}
}

// handshake returns false if the connection continues with net/http: for HTTP/2, and to report an error.
func (c *conn) handshake(secure *tls.Conn) bool {
	err := secure.HandshakeContext(c.ctx)
	state := secure.ConnectionState()
	if err != nil || state.NegotiatedProtocol == "h2" {
		if c.state.CompareAndSwap(idle, busy) {
			c.server.fallback.serve(secure)
		} else {
			_ = c.Close()
		}
		return false
	}
	c.tls = &state
	c.idleLimit.Store(c.server.after(c.server.http.ReadHeaderTimeout))
	return true
}

// answer answers the request in the first n bytes of in. It returns false if the connection has ended or continues with net/http.
func (c *conn) answer(in *input, n int) bool {
	repeated, err := c.repeat(in[:n])
	if !repeated {
		return c.serveRequest(in, n)
	}
	inputs.Put(in)
	if err != nil {
		_ = c.Close()
		return false
	}
	c.waitForNext()
	return true
}

// serveRequest calls the handler for a request. Its result is that of answer.
func (c *conn) serveRequest(in *input, n int) bool {
	text := string(in[:n]) // shared by all parts of the request
	inputs.Put(in)
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	r := parse(ctx, text)
	if r == nil {
		c.server.fallback.serve(&replayConn{c.Conn, text, c.tls})
		return false
	}
	r.RemoteAddr, r.TLS = c.from, c.tls
	c.begun.Store(c.server.now.Load())
	c.busyLimit.Store(c.server.after(c.server.http.WriteTimeout))
	c.cancel.Store(&cancel)
	clear(c.header)
	w := &response{conn: c, header: c.header}
	defer w.release()
	if !c.handle(w, r) || !w.finish(text) {
		_ = c.Close()
		return false
	}
	c.cancel.Store(nil)
	c.waitForNext()
	return true
}

// waitForNext makes the connection idle after a response.
func (c *conn) waitForNext() {
	c.busyLimit.Store(0) // the next request is busy before it has its own limit
	c.idleLimit.Store(c.server.after(c.server.http.IdleTimeout))
	c.state.Store(idle)
	if c.server.stopping.Load() { // Shutdown may have found the connection busy
		c.closeIdle()
	}
}

// handle calls the handler. It returns false after a panic, which ends the connection as in net/http.
func (c *conn) handle(w http.ResponseWriter, r *http.Request) (returned bool) {
	defer func() {
		if returned {
			return
		}
		cause := recover()
		if err, ok := cause.(error); ok && errors.Is(err, http.ErrAbortHandler) || c.server.http.ErrorLog == nil {
			return
		}
		c.server.http.ErrorLog.Printf("panic serving %s: %v\n%s", c.from, cause, debug.Stack())
	}()
	c.server.handler.ServeHTTP(w, r)
	return true
}

// after returns the tick of a limit that begins now, 0 for none.
func (s *Server) after(d time.Duration) int64 {
	if d <= 0 {
		return 0
	}
	return s.now.Load() + 1 + int64((d+tick-1)/tick)
}

// check enforces the limits in a tick, and cancels a request whose client has disconnected.
func (c *conn) check(now int64) {
	expired := func(limit *atomic.Int64) bool { at := limit.Load(); return at != 0 && now >= at }
	switch {
	case c.state.Load() == idle:
		if expired(&c.idleLimit) {
			c.closeIdle()
		}
	case expired(&c.busyLimit):
		c.end()
	case c.isDue(now) && c.socket.disconnected():
		c.cancelRequest()
	}
}

func (c *conn) cancelRequest() {
	if cancel := c.cancel.Load(); cancel != nil {
		(*cancel)()
	}
}

// end cancels the request, and makes the goroutine of the connection close it. Close itself can wait for the client, which would delay
// the limits of all other connections.
func (c *conn) end() {
	c.cancelRequest()
	_ = c.SetDeadline(time.Unix(1, 0))
}

// isDue reports whether to look for a disconnected client in this tick: 1, 2, 4 and 8 ticks after the request began, and then every
// 16, since thousands of blocked queries can wait.
func (c *conn) isDue(now int64) bool {
	age := now - c.begun.Load()
	return age > 0 && (age&(age-1) == 0 || age%16 == 0)
}

// closeIdle closes the connection unless it has a request.
func (c *conn) closeIdle() {
	if c.state.CompareAndSwap(idle, closed) {
		c.end()
	}
}

// readBuffered reads into a buffer that is taken before there is data.
func (c *conn) readBuffered() (*input, int, error) {
	in, _ := inputs.Get().(*input)
	n, err := c.Read(in[:])
	if n > 0 {
		err = nil
	}
	return in, n, err
}
