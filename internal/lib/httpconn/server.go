// Package httpconn serves HTTP/1.1 connections: a request that arrives in one piece, as nearly all do, is read, handled and answered
// by one goroutine with few allocations and one system call each way. Any other request continues with net/http, on the same
// connection, and so does all that follows it.
package httpconn

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	tick    = time.Second // precision of all time limits, and of the Date header
	minWait = 5 * time.Millisecond
	maxWait = time.Second // after errors of Accept
)

// Server serves connections. Its methods are those of an http.Server.
type Server struct {
	HandshakeTimeout time.Duration // for TLS; 0 is ReadHeaderTimeout of the http.Server

	http     *http.Server // serves the connections with other requests
	handler  http.Handler
	fallback *fallback
	stopping atomic.Bool
	date     atomic.Pointer[string] // header line
	now      atomic.Int64           // ticks; 0 is not used

	responses responses

	mu       sync.Mutex // guards the following fields
	conns    map[*conn]struct{}
	listener net.Listener
	ended    chan struct{} // closed when the last connection has ended after Shutdown
	ticking  bool
}

// New returns a server with the handler, limits and hooks of h, which it uses for connections with other requests.
func New(h *http.Server) *Server {
	s := &Server{http: h, handler: h.Handler, fallback: newFallback(), conns: map[*conn]struct{}{}}
	keepTLS(h)
	s.now.Store(1)
	return s
}

// Serve accepts connections until Shutdown or Close, and returns http.ErrServerClosed then.
func (s *Server) Serve(l net.Listener) error {
	s.mu.Lock()
	s.listener = l
	s.mu.Unlock()
	if s.stopping.Load() {
		_ = l.Close()
		return http.ErrServerClosed
	}
	base := context.Background()
	if s.http.BaseContext != nil {
		base = s.http.BaseContext(l)
	}
	base = context.WithValue(base, http.ServerContextKey, s.http) // with it httputil.ReverseProxy aborts incomplete responses
	go func() { _ = s.http.Serve(s.fallback) }()                  // ends with Shutdown or Close
	for wait := minWait; ; {
		c, err := l.Accept()
		switch {
		case err == nil:
			wait = minWait
			s.start(base, c)
		case s.stopping.Load():
			return http.ErrServerClosed
		case errors.Is(err, net.ErrClosed):
			return err
		default: // for example without free file descriptors
			time.Sleep(wait)
			wait = min(2*wait, maxWait)
		}
	}
}

// start serves a connection in a new goroutine.
func (s *Server) start(base context.Context, nc net.Conn) {
	c := &conn{Conn: nc, server: s, from: nc.RemoteAddr().String(), header: http.Header{}}
	c.ctx = base
	if s.http.ConnContext != nil {
		c.ctx = s.http.ConnContext(base, nc)
	}
	c.socket.open(nc)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping.Load() {
		_ = nc.Close()
		return
	}
	s.conns[c] = struct{}{}
	if !s.ticking {
		s.ticking = true
		s.setDate()
		go s.tick()
	}
	begin := s.http.ReadHeaderTimeout
	if _, secure := nc.(*tls.Conn); secure && s.HandshakeTimeout > 0 {
		begin = s.HandshakeTimeout
	}
	c.idleLimit.Store(s.after(begin))
	go c.serve()
}

// remove forgets a connection that has ended or continues with net/http.
func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	s.closeEnded()
}

// closeEnded reports the end of the last connection to Shutdown. The caller holds s.mu.
func (s *Server) closeEnded() {
	if s.ended != nil && len(s.conns) == 0 {
		close(s.ended)
		s.ended = nil
	}
}

// tick enforces the time limits of all connections as long as there are any. One clock for all is cheaper than deadlines, which
// each request would set several times.
func (s *Server) tick() {
	clock := time.NewTicker(tick)
	defer clock.Stop()
	for range clock.C {
		s.setDate()
		now := s.now.Add(1)
		s.mu.Lock()
		all := make([]*conn, 0, len(s.conns))
		for c := range s.conns {
			all = append(all, c)
		}
		s.ticking = len(all) > 0
		s.mu.Unlock()
		if len(all) == 0 {
			s.responses.dropUnused(now)
			return
		}
		s.responses.dropUnused(now - unusedTicks)
		for _, c := range all {
			c.check(now)
		}
	}
}

func (s *Server) setDate() {
	line := "Date: " + time.Now().UTC().Format(http.TimeFormat) + "\r\n"
	s.date.Store(&line)
}

// Shutdown closes the listener and idle connections, and waits for the others to finish their request, or for the end of ctx.
func (s *Server) Shutdown(ctx context.Context) error {
	ended := s.stop(func(c *conn) { c.closeIdle() })
	err := s.http.Shutdown(ctx)
	select {
	case <-ended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close closes the listener, cancels all requests, and closes each connection as soon as its handler has returned.
func (s *Server) Close() error {
	s.stop((*conn).end)
	return s.http.Close()
}

// stop closes the listener and calls end for each connection. The returned channel is closed when none is left.
func (s *Server) stop(end func(*conn)) <-chan struct{} {
	s.stopping.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener != nil {
		_ = s.listener.Close()
	}
	ended := make(chan struct{})
	if s.ended != nil { // a second call
		ended = s.ended
	}
	s.ended = ended
	for c := range s.conns {
		end(c)
	}
	s.closeEnded()
	return ended
}
