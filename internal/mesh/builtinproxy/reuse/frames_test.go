package reuse

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/lictor/lictor/internal/lib/relay"
)

// choppyReader returns at most size bytes at a time, with a timeout before each piece.
type choppyReader struct {
	*bytes.Reader
	size    int
	expired bool
}

func (r *choppyReader) Read(b []byte) (int, error) {
	if r.expired = !r.expired; r.expired {
		return 0, os.ErrDeadlineExceeded
	}
	return r.Reader.Read(b[:min(len(b), r.size)])
}

// readConnection returns the data of one connection, how it has ended, and the number of bytes that are left for the next.
func readConnection(wire []byte, size uint16) (data []byte, unread int, end error) {
	from := &choppyReader{Reader: bytes.NewReader(wire), size: 1 + int(size)}
	r := frameReader{from: from}
	var buffer relay.Buffer
	for end == nil || errors.Is(end, os.ErrDeadlineExceeded) {
		var piece []byte
		piece, end = r.data(&buffer)
		data = append(data, piece...)
		buffer.Release()
	}
	return data, from.Len(), end
}

// modelConnection is readConnection for bytes that are all there.
func modelConnection(wire []byte) (data []byte, unread int, end error) {
	for len(wire) >= 2 {
		size := int(wire[0])<<8 | int(wire[1])
		wire = wire[2:]
		switch {
		case size == 0xff00:
			return data, len(wire), errEnd
		case size == 0 || size > 16382:
			return data, len(wire), errFrame
		case size > len(wire):
			return append(data, wire...), 0, io.ErrUnexpectedEOF
		}
		data, wire = append(data, wire[:size]...), wire[size:]
	}
	if len(wire) > 0 {
		return data, 0, io.ErrUnexpectedEOF
	}
	return data, 0, io.EOF
}

func FuzzFrameReader(f *testing.F) {
	for _, wire := range []string{
		"", "\x00", "\x00\x00", "\x00\x01a\xff\x00\xff\x01", "\x00\x02\xff\x00\xff\x00", "\x00\x03ab", "\x3f\xfe", "\x3f\xff", "\xff\x02",
	} {
		f.Add([]byte(wire), uint16(0))
		f.Add([]byte(wire), uint16(100))
	}
	f.Fuzz(func(t *testing.T, wire []byte, size uint16) {
		got, unread, end := readConnection(wire, size)
		want, wantUnread, wantEnd := modelConnection(wire)
		if !bytes.Equal(got, want) || unread != wantUnread || !errors.Is(end, wantEnd) {
			t.Errorf("got %q, %d bytes unread, %v; want %q, %d, %v", got, unread, end, want, wantUnread, wantEnd)
		}
	})
}

func FuzzWriteData(f *testing.F) {
	for _, size := range []int{0, 1, maxData - 1, maxData, maxData + 1, 3 * maxData} {
		f.Add([]byte{0xff, 0x00}, uint16(size/2), uint16(size))
	}
	f.Fuzz(func(t *testing.T, pattern []byte, times, size uint16) {
		want := bytes.Repeat(pattern[:min(len(pattern), 4)], int(times))
		var wire bytes.Buffer
		n, err := writeData(&wire, want)
		if err := errors.Join(err, writeSignal(&wire, signalEnd), writeSignal(&wire, signalIdle)); err != nil || n != len(want) {
			t.Fatalf("wrote %d of %d bytes: %v", n, len(want), err)
		}
		if got, unread, end := readConnection(wire.Bytes(), size); !bytes.Equal(got, want) || unread != headerSize || !errors.Is(end, errEnd) {
			t.Errorf("read %d of %d bytes, left %d, and got %v", len(got), len(want), unread, end)
		}
	})
}

// The rest of a frame must not pass for a signal.
func TestFrameReader_ExpectWithinData(t *testing.T) {
	r := frameReader{from: &choppyReader{Reader: bytes.NewReader([]byte("\x00\x02\xff\x00")), size: 2, expired: true}}
	if _, err := r.data(new(relay.Buffer)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("data() = %v, want a timeout after the header", err)
	}
	if err := r.expect(signalEnd); !errors.Is(err, errFrame) {
		t.Errorf("SAFETY: expect() = %v", err)
	}
}
