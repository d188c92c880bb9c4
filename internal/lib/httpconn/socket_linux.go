package httpconn

import (
	"errors"
	"io"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// socket has direct access to the socket of a connection, if there is one.
type socket struct {
	syscall.RawConn
	readable func(fd uintptr) bool // reads, and returns false if there is no data yet

	in  *input
	n   int
	err error
}

// open finds the socket of a connection.
func (s *socket) open(c net.Conn) {
	if outer, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = outer.NetConn()
	}
	if own, ok := c.(syscall.Conn); ok {
		s.RawConn, _ = own.SyscallConn()
	}
	s.readable = func(fd uintptr) bool {
		s.in, _ = inputs.Get().(*input)
		for {
			s.n, s.err = syscall.Read(int(fd), s.in[:]) // unlike that of unix, it orders memory for the race detector
			if !errors.Is(s.err, unix.EINTR) {
				break
			}
		}
		if errors.Is(s.err, unix.EAGAIN) {
			inputs.Put(s.in)
			s.in = nil
			return false
		}
		return true
	}
}

// read reads into a buffer that is only taken when there is data, so that idle connections need none.
func (c *conn) read() (*input, int, error) {
	s := &c.socket
	if s.RawConn == nil || c.tls != nil {
		return c.readBuffered()
	}
	if err := s.Read(s.readable); err != nil {
		return nil, 0, err
	}
	if s.err == nil && s.n <= 0 {
		s.err = io.EOF
	}
	in := s.in
	s.in = nil
	return in, s.n, s.err
}

// disconnected reports whether the client has closed the connection, or its half of it.
func (s *socket) disconnected() bool {
	if s.RawConn == nil {
		return false
	}
	closed := false
	err := s.Control(func(fd uintptr) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && n > 0
	})
	return closed || err != nil
}
