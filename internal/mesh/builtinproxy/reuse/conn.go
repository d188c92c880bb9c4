// Package reuse lets a TLS connection between two built-in proxies, a link, carry one connection of an application after another. A Pool
// has the links of a caller, and a Listener those of a public listener. See decision 144.
package reuse

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// MaxIdle limits the idle links at each end.
const MaxIdle = 256

// link is what the connections on one TLS connection share.
type link struct {
	frames    frameReader
	remaining func() time.Duration // for how long it can get another connection
	pool      *Pool                // nil at a listener
	key       Key
}

// Conn is one connection of an application, as a relay.Side. It ends with its socket, unless a Pool or a Listener has adopted it. Once it
// is closed, none of its methods reaches the socket, which may then have another Conn.
type Conn struct {
	// Socket must not be read, written or closed directly if it is a link, except to end that.
	Socket *relay.Conn
	link   *link // may be nil; is set before any data

	reading sync.Mutex // is held during a read
	buffer  relay.Buffer
	gotEnd  atomic.Bool

	writing sync.Mutex // is held during a write
	sentEnd atomic.Bool

	mu     sync.Mutex // orders the changes of the socket with that of closed
	closed atomic.Bool
}

// NewConn returns the first connection on a socket.
func NewConn(socket *relay.Conn) *Conn { return &Conn{Socket: socket} }

func (c *Conn) useFrames(l *link) {
	l.frames.from = c.Socket.TLS
	c.link = l
}

// nextOnLink returns the handle for the next connection on the link.
func (c *Conn) nextOnLink() *Conn { return &Conn{Socket: c.Socket, link: c.link} }

// Next implements relay.Side.
func (c *Conn) Next() ([]byte, error) {
	if c.link == nil {
		return c.Socket.Next()
	}
	c.buffer.Release()
	c.reading.Lock()
	defer c.reading.Unlock()
	if c.closed.Load() {
		return nil, net.ErrClosed
	}
	if c.gotEnd.Load() {
		return nil, io.EOF
	}

	data, err := c.link.frames.data(&c.buffer)
	switch {
	case err == nil:
	case errors.Is(err, errEnd):
		c.gotEnd.Store(true)
		err = io.EOF
	case c.closed.Load():
		err = net.ErrClosed
	case errors.Is(err, io.EOF) && c.Socket.Truncated(): // the other proxy has died
		err = io.ErrUnexpectedEOF
	}
	return data, err
}

// Ended reports whether the peer has ended its data, and left the link open.
func (c *Conn) Ended() bool { return c.gotEnd.Load() }

// complete reports whether both ends have ended their data on a link.
func (c *Conn) complete() bool { return c.gotEnd.Load() && c.sentEnd.Load() }

// Release implements relay.Side.
func (c *Conn) Release() {
	if c.link == nil {
		c.Socket.Release()
	}
	c.buffer.Release()
}

// Write implements relay.Side.
func (c *Conn) Write(data []byte) (int, error) {
	if c.link == nil {
		return c.Socket.Write(data)
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.closed.Load() || c.sentEnd.Load() {
		return 0, net.ErrClosed
	}
	return writeData(c.Socket.TLS, data)
}

// CloseWrite implements relay.Side.
func (c *Conn) CloseWrite() error {
	if c.link == nil {
		return c.Socket.CloseWrite()
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if c.closed.Load() {
		return net.ErrClosed
	}
	return c.sendEnd()
}

// sendEnd needs c.writing.
func (c *Conn) sendEnd() error {
	if c.sentEnd.Load() {
		return nil
	}
	err := writeSignal(c.Socket.TLS, signalEnd)
	c.sentEnd.Store(err == nil)
	return err
}

// Close implements relay.Side. A caller keeps the link if the listener ends too, without further data. A listener keeps it only if both
// have ended already.
func (c *Conn) Close() error {
	if c.link == nil {
		return c.Socket.Close()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed.Swap(true):
		return net.ErrClosed
	case c.link.pool != nil:
		c.link.pool.put(c)
	case !c.complete():
		return c.Socket.Close()
	}
	return nil
}

// Abort implements relay.Side.
func (c *Conn) Abort() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed.Swap(true) {
		c.Socket.Abort()
	}
}

// Queues implements relay.Side.
func (c *Conn) Queues() relay.Queues {
	if c.closed.Load() {
		return relay.Queues{}
	}
	return c.Socket.Queues()
}

// SetReadDeadline is that of net.Conn, for this connection alone. Next can be repeated after the deadline.
func (c *Conn) SetReadDeadline(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed.Load() {
		_ = c.Socket.Raw().SetReadDeadline(t) // fails if the socket is closed
	}
}

// ResetAtExit is that of relay.Conn. A link does not need it, since its peer takes a close without signalEnd for a reset.
func (c *Conn) ResetAtExit() {
	if c.link == nil {
		c.Socket.ResetAtExit()
	}
}
