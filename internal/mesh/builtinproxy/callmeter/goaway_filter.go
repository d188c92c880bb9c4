package callmeter

import "golang.org/x/net/http2"

// GoAwayFilter removes the GOAWAY frames from a client's data. It has a position of its own, since the meter can give up on a connection.
type GoAwayFilter struct {
	header    []byte // the start of the next frame, which is held back until the header is complete
	forwarded int    // the bytes of header that the server has got before the filter began
	remaining int    // the bytes until the next frame
	dropping  bool   // they belong to a GOAWAY
	kept      []byte
}

// NewGoAwayFilter returns a filter for the data after that which the meter has received. The connection must be movable.
func (m *Meter) NewGoAwayFilter() *GoAwayFilter {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := &GoAwayFilter{remaining: m.streams.client.skip}
	f.Apply(m.streams.client.partial)

	// The server needs the rest of a frame whose start it has.
	f.forwarded = len(f.header)
	f.dropping = false
	return f
}

// Apply returns what the server gets of the client's next data. The result is valid until the next call.
func (f *GoAwayFilter) Apply(data []byte) []byte {
	f.kept = f.kept[:0]
	for len(data) > 0 {
		n := min(f.remaining, len(data))
		f.keep(data[:n])
		f.remaining -= n
		data = data[n:]

		n = min(frameHeaderSize-len(f.header), len(data))
		f.header = append(f.header, data[:n]...)
		data = data[n:]
		if len(f.header) == frameHeaderSize {
			f.beginFrame()
		}
	}
	return f.kept
}

func (f *GoAwayFilter) beginFrame() {
	h := frameHeader(f.header)
	f.remaining = int(h.Length)
	f.dropping = h.Type == http2.FrameGoAway && f.forwarded == 0
	f.keep(f.header[f.forwarded:])
	f.header = f.header[:0]
	f.forwarded = 0
}

func (f *GoAwayFilter) keep(data []byte) {
	if !f.dropping {
		f.kept = append(f.kept, data...)
	}
}
