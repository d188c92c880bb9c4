package callmeter

import (
	"encoding/binary"

	"golang.org/x/net/http2"
)

const frameHeaderSize = 9

// frameHeader decodes the first frameHeaderSize bytes.
func frameHeader(data []byte) http2.FrameHeader {
	return http2.FrameHeader{
		Length: binary.BigEndian.Uint32(data) >> 8, Type: http2.FrameType(data[3]), Flags: http2.Flags(data[4]),
		StreamID: binary.BigEndian.Uint32(data[5:]) &^ (1 << 31),
	}
}

// endsStream reports whether a frame has the flag END_STREAM.
func endsStream(h http2.FrameHeader) bool {
	hasFlag := h.Type == http2.FrameHeaders || h.Type == http2.FrameData
	return hasFlag && h.Flags.Has(http2.FlagDataEndStream)
}

// headerFragment returns the part of a header block that is in a frame.
func headerFragment(h http2.FrameHeader, payload []byte) (fragment []byte, valid bool) {
	begin, end := 0, len(payload)
	if h.Type == http2.FrameHeaders {
		if h.Flags.Has(http2.FlagHeadersPadded) && end > 0 {
			begin, end = 1, end-int(payload[0])
		}
		if h.Flags.Has(http2.FlagHeadersPriority) {
			begin += 5
		}
	}
	if begin > end {
		return nil, false
	}
	return payload[begin:end], true
}

// frameScanner finds the frames in one direction of a connection. http2.Framer would need a goroutine, and a copy of all data.
type frameScanner struct {
	skip    int    // bytes until the next frame
	partial []byte // the start of a frame
}

// scan calls frame for each frame, without the payload of DATA. It returns false for another frame that is too long.
func (s *frameScanner) scan(data []byte, frame func(http2.FrameHeader, []byte)) bool {
	if s.partial != nil {
		s.partial = append(s.partial, data...)
		data = s.partial
	}
	for {
		n := min(s.skip, len(data))
		if s.skip, data = s.skip-n, data[n:]; len(data) < frameHeaderSize {
			break
		}
		h := frameHeader(data)
		size := frameHeaderSize + int(h.Length)
		if h.Type == http2.FrameData {
			frame(h, nil)
		} else if h.Length > maxHead {
			return false
		} else if len(data) < size {
			break
		} else {
			frame(h, data[frameHeaderSize:size])
		}
		s.skip = size
	}
	if len(data) != len(s.partial) {
		s.partial = append([]byte(nil), data...)
	}
	return true
}
