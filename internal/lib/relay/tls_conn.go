package relay

import (
	"crypto/tls"
	"net"
)

// TLSConn is an established TLS connection as a Side. Unlike Conn.TLS, it holds a buffer while it waits.
type TLSConn struct {
	*Conn
	secure *tls.Conn
}

// NewTLSConn returns a Side for secure, which runs over the *net.TCPConn or *net.UnixConn raw.
func NewTLSConn(secure *tls.Conn, raw net.Conn) *TLSConn { return &TLSConn{NewConn(raw), secure} }

// Next implements Side.
func (c *TLSConn) Next() ([]byte, error) {
	c.Release()
	buffer := c.buffer.Take()
	n, err := c.secure.Read(buffer)
	return buffer[:n], err
}

// Write implements Side.
func (c *TLSConn) Write(data []byte) (int, error) { return c.secure.Write(data) }
