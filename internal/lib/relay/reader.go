package relay

import (
	"errors"
	"net"
	"os"
	"sync"
)

const (
	// BufferSize is the size of the largest TLS record.
	BufferSize = 16 << 10
	// MaxRead is the most that Next returns without TLS. It leaves room for the header of a frame in the record that forwards it.
	MaxRead = BufferSize - 2
)

var buffers = sync.Pool{New: func() any { return new([BufferSize]byte) }}

// Buffer is held only while there is data: most connections of a proxy are idle. The zero value holds none.
type Buffer struct{ held *[BufferSize]byte }

// Take returns BufferSize bytes, which are valid until Release.
func (b *Buffer) Take() []byte {
	b.held = buffers.Get().(*[BufferSize]byte)
	return b.held[:]
}

// Release returns the bytes to the pool, if there are any.
func (b *Buffer) Release() {
	if b.held != nil {
		buffers.Put(b.held)
		b.held = nil
	}
}

// Next implements Side.
func (c *Conn) Next() ([]byte, error) {
	c.Release()
	var n int
	var err error
	if c.TLS != nil {
		n, err = c.readRecord()
	} else {
		n, err = c.socket.read(nil, &c.buffer)
	}
	if n == 0 {
		return nil, err
	}
	return c.buffer.held[:n], err
}

// Release implements Side.
func (c *Conn) Release() { c.buffer.Release() }

// errPaused looks like a read deadline, after which a TLS connection stays usable.
var errPaused error = &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}

// readRecord waits for one byte. crypto/tls has then decrypted the whole record, and returns the rest without the socket.
func (c *Conn) readRecord() (int, error) {
	var first [1]byte
	n, err := c.TLS.Read(first[:])
	if n == 0 {
		return 0, err
	}
	buffer := c.buffer.Take()
	buffer[0] = first[0]
	if err != nil {
		return 1, err
	}
	c.socket.paused = true
	n, err = c.TLS.Read(buffer[1:])
	c.socket.paused = false
	if errors.Is(err, errPaused) {
		err = nil
	}
	return 1 + n, err
}
