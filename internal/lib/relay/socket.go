package relay

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// stream is a TCP or Unix connection.
type stream interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// smallWrite is the size up to which a write bypasses the scheduler. Larger ones keep its monitor awake, which preempts
// a goroutine that copies without a pause.
const smallWrite = 8 << 10

// socket is a stream whose reader always learns of a reset. The kernel reports one only once, possibly to a write, and a read
// then finds a normal end.
type socket struct {
	stream
	raw             syscall.RawConn
	noWriteDeadline atomic.Bool

	// Only the reader uses these fields.
	in     transfer
	pooled *Buffer // provides in.data; may be nil
	paused bool    // Read must not wait
	ended  bool    // a read has returned io.EOF

	writing  sync.Mutex // is held during a write, and guards the fields below
	out      transfer
	writeErr error // the first that a read would have had otherwise
}

// transfer has the arguments and results of a callback of syscall.RawConn, which a closure would allocate for each call.
type transfer struct {
	try  func(fd uintptr) (done bool)
	data []byte
	n    int
	err  syscall.Errno // is compared directly, since errors.Is would take a hundredth of a call's CPU time
}

func newSocket(conn stream) *socket {
	s := &socket{stream: conn}
	s.raw, _ = conn.SyscallConn() // fails only for the zero value
	s.in.try = s.tryRead
	s.out.try = s.tryWrite
	return s
}

// Read implements net.Conn.
func (s *socket) Read(b []byte) (int, error) {
	if s.paused {
		return 0, errPaused
	}
	if len(b) == 0 {
		return 0, nil
	}
	return s.read(b, nil)
}

// read reads into b or into pooled.
func (s *socket) read(b []byte, pooled *Buffer) (int, error) {
	s.in.data, s.pooled = b, pooled
	switch err := s.raw.Read(s.in.try); {
	case err != nil:
		return 0, err
	case s.in.err != 0:
		return 0, os.NewSyscallError("read", s.in.err)
	case s.in.n == 0:
		s.ended = true
		return 0, cmp.Or(s.consumedError(), io.EOF)
	}
	return s.in.n, nil
}

func (s *socket) tryRead(fd uintptr) (done bool) {
	buffer := s.in.data
	if s.pooled != nil {
		buffer = s.pooled.Take()[:MaxRead]
	}
	for s.in.err = syscall.EINTR; s.in.err == syscall.EINTR; {
		s.in.n, s.in.err = readNow(fd, buffer)
	}
	if s.in.err != 0 && s.pooled != nil {
		s.pooled.Release()
	}
	return s.in.err != syscall.EAGAIN
}

// consumedError returns the error that a write has received in place of the reader.
func (s *socket) consumedError() error {
	if !s.writing.TryLock() {
		if s.poll()&unix.POLLHUP == 0 {
			return nil // the peer has closed only its side, so the write may go on waiting
		}
		s.writing.Lock()
	}
	defer s.writing.Unlock()
	return s.writeErr
}

// Write implements net.Conn.
func (s *socket) Write(b []byte) (n int, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	if len(b) <= smallWrite {
		n, err = s.writeOnce(b)
	}
	if err == nil && n < len(b) {
		var rest int
		rest, err = s.stream.Write(b[n:])
		n += rest
	}
	if s.writeErr == nil && !errors.Is(err, syscall.EPIPE) { // which is a reset after a normal end
		s.writeErr = err
	}
	return n, err
}

// writeOnce writes what the kernel accepts without waiting.
func (s *socket) writeOnce(b []byte) (int, error) {
	s.out.data = b
	err := s.raw.Write(s.out.try)
	s.out.data = nil
	switch {
	case err != nil:
		return 0, err
	case s.out.err == syscall.EAGAIN, s.out.err == syscall.EINTR:
		return 0, nil
	case s.out.err != 0:
		return 0, os.NewSyscallError("write", s.out.err)
	}
	return s.out.n, nil
}

func (s *socket) tryWrite(fd uintptr) (done bool) {
	s.out.n, s.out.err = writeNow(fd, s.out.data)
	return true
}

// SetWriteDeadline implements net.Conn.
func (s *socket) SetWriteDeadline(t time.Time) error {
	if s.noWriteDeadline.Load() {
		return nil
	}
	return s.stream.SetWriteDeadline(t)
}

// poll returns the current events of poll(2) for reading. A closed socket has POLLHUP.
func (s *socket) poll() (events int16) {
	events = unix.POLLHUP
	_ = s.raw.Control(func(fd uintptr) {
		all := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}} //nolint:gosec // a descriptor fits an int32
		_, _ = unix.Poll(all, 0)                                   // a signal interrupts it only if there is no event
		events = all[0].Revents
	})
	return events
}

func (s *socket) peek() error {
	var n int
	var peekErr error
	err := s.raw.Read(func(fd uintptr) (done bool) {
		n, _, peekErr = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) //nolint:gosec // a descriptor fits an int
		return !errors.Is(peekErr, syscall.EAGAIN)
	})
	err = cmp.Or(err, os.NewSyscallError("read", peekErr))
	if err == nil && n == 0 {
		return io.EOF
	}
	return err
}
