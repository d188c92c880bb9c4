package relay

import (
	"crypto/tls"
	"net"
	"sync"

	"golang.org/x/sys/unix"
)

// Conn is a TCP or Unix connection as a Side.
type Conn struct {
	// TLS, if set, carries the data. It must run over Transport.
	TLS *tls.Conn
	// EndsTCP makes CloseWrite send a FIN after the alert of TLS. The end that does so first keeps the connection in TIME_WAIT, which
	// costs a server nothing, and a client one of its ports.
	EndsTCP bool

	socket *socket
	buffer Buffer

	mu          sync.Mutex // guards the socket's linger option, and resetAtExit
	resetAtExit bool
}

// NewConn returns a Conn for a *net.TCPConn or a *net.UnixConn.
func NewConn(conn net.Conn) *Conn { return &Conn{socket: newSocket(conn.(stream))} }

// Raw returns the argument of NewConn.
func (c *Conn) Raw() net.Conn { return c.socket.stream }

// Transport returns the connection for TLS.
func (c *Conn) Transport() net.Conn { return c.socket }

// ResetAtExit makes the kernel reset the connection if the process dies before the end of its data. It returns c.
func (c *Conn) ResetAtExit() *Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resetAtExit = true
	setLinger(c.Raw(), 0)
	return c
}

// LimitUnsent makes writes follow a slow reader in small steps. By default the kernel accepts 4 MB, and more only after a third is read.
func (c *Conn) LimitUnsent() {
	_ = c.socket.raw.Control(limitUnsent) // fails if the connection is closed
}

// LimitQueues is LimitUnsent, and also limits what the kernel receives ahead of the reader, which would grow to megabytes.
func (c *Conn) LimitQueues() {
	const received = 64 << 10
	c.LimitUnsent()
	if tcp, ok := c.Raw().(*net.TCPConn); ok {
		_ = tcp.SetReadBuffer(received) // fails if the connection is closed
	}
}

// markComplete undoes ResetAtExit.
func (c *Conn) markComplete() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.resetAtExit {
		c.resetAtExit = false
		setLinger(c.Raw(), -1)
	}
}

// Write implements Side.
func (c *Conn) Write(data []byte) (int, error) {
	if c.TLS != nil {
		return c.TLS.Write(data)
	}
	return c.socket.Write(data)
}

// CloseWrite implements Side.
func (c *Conn) CloseWrite() error {
	c.markComplete()
	if c.TLS == nil {
		return c.socket.CloseWrite()
	}
	c.socket.noWriteDeadline.Store(true) // crypto/tls gives its alert 5 s, but a slow reader can take longer to make room
	err := c.TLS.CloseWrite()
	if err == nil && c.EndsTCP {
		_ = c.socket.CloseWrite() // the alert has ended the data, and the peer may have closed since
	}
	return err
}

// Close implements Side.
func (c *Conn) Close() error {
	c.markComplete()
	alertSent := c.socket.noWriteDeadline.Load()
	if c.TLS != nil && !alertSent {
		return c.TLS.Close()
	}
	return c.socket.Close()
}

// Abort implements Side.
func (c *Conn) Abort() {
	c.mu.Lock()
	defer c.mu.Unlock()
	Reset(c.Raw())
}

// Queues implements Side.
func (c *Conn) Queues() (q Queues) {
	_ = c.socket.raw.Control(func(fd uintptr) { q = queuesOf(fd) }) // a closed socket has none
	return q
}

// Truncated reports whether TLS has ended without close_notify, once Next has returned io.EOF.
func (c *Conn) Truncated() bool { return c.TLS != nil && c.socket.ended }

// Readable reports whether the socket has unread data, or has ended.
func (c *Conn) Readable() bool { return c.socket.poll()&unix.POLLIN != 0 }

// AwaitData waits for data, and leaves it unread. It returns io.EOF if the peer closes first.
func (c *Conn) AwaitData() error { return c.socket.peek() }

// Reset closes a connection so that its peer cannot mistake a truncated stream for a complete one. Unix sockets have no reset.
func Reset(conn net.Conn) {
	setLinger(conn, 0)
	_ = conn.Close()
}

func setLinger(conn net.Conn, seconds int) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(seconds) // fails if the connection is closed
	}
}
