package reuse

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/lictor/lictor/internal/lib/relay"
)

// header begins a frame. It is the length of the frame's data, or a signal.
type header uint16

// The signals. There is none for a reset, which ends the link.
const (
	signalEnd   header = 0xff00 + iota // the sender has no more data for this connection
	signalIdle                         // the listener has forwarded both ends, and keeps the link
	signalOpen                         // the caller has the next connection
	signalReady                        // the listener takes it
)

// A frame fills at most one TLS record, which has room for the header and for one read of a socket.
const (
	headerSize = relay.BufferSize - relay.MaxRead
	maxData    = relay.MaxRead
)

var (
	errEnd   = errors.New("the end of the connection's data")
	errFrame = errors.New("the other proxy has sent an unexpected frame")
)

// frameReader parses frames. After a timeout it continues where it was. It never reads beyond a signal, since what follows can belong
// to another connection.
type frameReader struct {
	from   io.Reader
	header [headerSize]byte
	have   int // bytes of the header
	left   int // bytes of the current frame's data
}

// data returns the next data in buffer, which it takes only once a frame has begun. After signalEnd it returns errEnd. io.EOF means that
// the link has ended between two frames.
func (r *frameReader) data(buffer *relay.Buffer) ([]byte, error) {
	if r.left == 0 {
		h, err := r.readHeader()
		switch {
		case err != nil:
			return nil, err
		case h == signalEnd:
			return nil, errEnd
		case h == 0 || h > maxData:
			return nil, errFrame
		}
		r.left = int(h)
	}

	data := buffer.Take()[:r.left]
	n, err := r.from.Read(data)
	r.left -= n
	if r.left > 0 && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return data[:n], err
}

// expect reads a signal. Anything else is an error.
func (r *frameReader) expect(want header) error {
	if r.left > 0 {
		return errFrame
	}
	got, err := r.readHeader()
	if err == nil && got != want {
		return errFrame
	}
	return err
}

func (r *frameReader) readHeader() (header, error) {
	n, err := io.ReadFull(r.from, r.header[r.have:])
	r.have = (r.have + n) % headerSize
	if r.have > 0 && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return header(binary.BigEndian.Uint16(r.header[:])), err
}

// writeData writes each frame with one call, so that it is one record.
func writeData(to io.Writer, data []byte) (written int, err error) {
	var buffer relay.Buffer
	frame := buffer.Take()
	defer buffer.Release()
	for written < len(data) {
		size := copy(frame[headerSize:], data[written:])
		binary.BigEndian.PutUint16(frame, uint16(size)) //nolint:gosec // at most maxData
		if _, err := to.Write(frame[:headerSize+size]); err != nil {
			return written, err
		}
		written += size
	}
	return written, nil
}

func writeSignal(to io.Writer, signal header) error {
	_, err := to.Write(binary.BigEndian.AppendUint16(nil, uint16(signal)))
	return err
}
