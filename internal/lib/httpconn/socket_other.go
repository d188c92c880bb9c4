//go:build !linux

package httpconn

import "net"

// socket is not used: on other systems a blocked query ends with its wait time, not with the connection of its client.
type socket struct{}

func (*socket) open(net.Conn) {}

func (*socket) disconnected() bool { return false }

func (c *conn) read() (*input, int, error) { return c.readBuffered() }
