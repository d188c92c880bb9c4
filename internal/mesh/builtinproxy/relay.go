package builtinproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/netread"
	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/model/configentry"
)

// stream is a connection that can be closed for writing alone.
type stream interface {
	net.Conn
	CloseWrite() error
}

// relayConn is a side of a relayed connection: the stream and the connection below TLS. Without TLS both are the same.
type relayConn struct {
	stream
	raw net.Conn
}

// side is the client or the server of an openConn.
type side interface {
	io.Writer
	CloseWrite() error
	reader() chunkReader
	abort()   // resets the connection; safe to call at any time
	release() // closes the connection after both directions have ended
}

// chunkReader reads as a netread.Reader does.
type chunkReader interface {
	Next() ([]byte, error)
	Release()
}

func (e relayConn) reader() chunkReader { return netread.New(e.stream) }

func (e relayConn) release() { _ = e.raw.Close() }

// abort resets the connection. After a normal close the peer could mistake a truncated stream for a complete one.
func (e relayConn) abort() {
	if tcp, ok := e.raw.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = e.raw.Close()
}

// openConn is a connection whose sides are both established.
type openConn struct {
	client, server side                       // client is the side that opened the connection
	describe       func() []any               // returns the fields for the access log
	meter          *requestMeter              // may be nil
	upstream       func() configentry.Service // returns the called service; nil for inbound connections

	mu      sync.Mutex // guards the fields below
	traffic *traffic
	isOpen  bool // the connection counts as open in traffic
	isHTTP  bool // there was a request; see countRequests
}

// count changes the fields under c.mu, and keeps the gauges of open connections right.
func (c *openConn) count(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	add := func(n int64) {
		if c.isOpen {
			c.traffic.open.Add(n)
			if c.isHTTP {
				c.traffic.requests.open.Add(n)
			}
		}
	}
	add(-1)
	change()
	add(1)
}

// counters returns those of the current destination.
func (c *openConn) counters() *traffic {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.traffic
}

// relayOpened relays the connection that open returns, unless that is nil. open runs on its own stack: with the TLS handshake
// it needs several times the stack of the relay, which lasts as long as the connection.
func (p *Proxy) relayOpened(open func() *openConn) {
	var c *openConn
	if ownstack.Run(func() { c = open() }); c == nil {
		return
	}
	defer p.trackActivity(c)()
	start := p.cfg.Now()
	if size := c.relay(); p.logConnections.Load() {
		p.logConnection(start, size, c.describe()...)
	}
}

// relay copies data between both sides until the streams end or a side fails, and then closes both connections.
func (c *openConn) relay() (size transferred) {
	c.counters().forwarded.Add(1)
	c.count(func() { c.isOpen = true })
	defer c.count(func() { c.isOpen = false })
	toServer := &flow{to: c.server, from: c.client, ended: make(chan struct{})}
	toClient := &flow{to: c.client, from: c.server, ended: make(chan struct{})}
	done := make(chan struct{})
	go func() {
		defer close(done)
		toServer.forward(toClient, func(data []byte, err error) {
			size.received += int64(len(data))
			c.counters().received.Add(int64(len(data)))
			c.meter.observe(true, data, err)
		})
	}()
	toClient.forward(toServer, func(data []byte, err error) {
		size.sent += int64(len(data))
		c.counters().sent.Add(int64(len(data)))
		c.meter.observe(false, data, err)
	})
	<-done
	c.client.release()
	c.server.release()
	return size
}

// resetLinger is how long the data that a side has sent before its reset can take to be forwarded.
const resetLinger = 2 * time.Second

// flow is one direction of a relayed connection.
type flow struct {
	to, from side
	ended    chan struct{}
	reset    atomic.Bool // a write to from has consumed its reset, so a read finds a normal end
}

// forward copies data from one side to the other, then closes the direction. An error aborts both sides. observe receives
// the result of each read.
func (f *flow) forward(opposite *flow, observe func([]byte, error)) {
	chunks := f.from.reader()
	readErr, writeErr := copyStream(f.to, chunks, observe)
	complete := errors.Is(readErr, io.EOF) && !f.reset.Load()
	if complete {
		writeErr = f.to.CloseWrite()
	}
	opposite.reset.Store(errors.Is(writeErr, syscall.ECONNRESET))
	chunks.Release()
	close(f.ended)
	if isDisconnected(writeErr) { // its last data is still readable, such as the response to an upload that it has rejected
		select {
		case <-opposite.ended:
		case <-time.After(resetLinger):
		}
	}
	if !complete || writeErr != nil {
		f.to.abort()
		f.from.abort()
	}
}

// isDisconnected reports whether a write or a shutdown has failed because the peer has closed the connection.
func isDisconnected(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ENOTCONN)
}

// copyStream is io.Copy without a buffer for an idle connection. It returns one error, which is io.EOF at the end.
func copyStream(to io.Writer, from chunkReader, observe func([]byte, error)) (readErr, writeErr error) {
	for {
		data, err := from.Next()
		observe(data, err)
		if len(data) > 0 {
			if _, err := to.Write(data); err != nil {
				return nil, err
			}
		}
		if err != nil {
			return err, nil
		}
	}
}

// dial connects to an address within a timeout.
func dial(ctx context.Context, to Address, within time.Duration) (relayConn, error) {
	return dialFrom(ctx, netip.Addr{}, to, within)
}

// dialFrom is dial with a source address for TCP, unless from is invalid.
func dialFrom(ctx context.Context, from netip.Addr, to Address, within time.Duration) (relayConn, error) {
	d := net.Dialer{Timeout: within}
	if from.IsValid() && to.Network == "tcp" {
		d.LocalAddr = &net.TCPAddr{IP: from.AsSlice()}
	}
	conn, err := d.DialContext(ctx, to.Network, to.Addr)
	if err != nil {
		return relayConn{}, err
	}
	return plainConn(conn), nil
}

// plainConn returns a relayConn without TLS for a TCP or Unix connection.
func plainConn(conn net.Conn) relayConn { return relayConn{stream: conn.(stream), raw: conn} }

// handshake performs a TLS handshake with a limit of bytes. side is tls.Client or tls.Server.
func handshake(ctx context.Context, raw net.Conn, side func(net.Conn, *tls.Config) *tls.Conn, config *tls.Config) (*tls.Conn, error) {
	transport := &netread.Transport{Conn: &handshakeConn{Conn: raw, remaining: maxHandshake}}
	conn := side(transport, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err // after a timeout another goroutine may still be closing the transport
	}
	transport.Conn = raw
	return conn, nil
}

// maxHandshake limits the bytes that a peer may send during the handshake. A leaf with the largest possible number of
// cross-certificates needs about ten thousand.
const maxHandshake = 64 << 10

var errHandshakeTooLong = errors.New("the TLS handshake exceeds the size limit of 64 KiB")

// handshakeConn limits the bytes read from a connection.
type handshakeConn struct {
	net.Conn
	remaining int
}

// Read implements net.Conn.
func (m *handshakeConn) Read(b []byte) (int, error) {
	if m.remaining == 0 {
		return 0, errHandshakeTooLong
	}
	n, err := m.Conn.Read(b[:min(len(b), m.remaining)])
	m.remaining -= n
	return n, err
}
