package callmeter

import (
	"golang.org/x/net/http2"
)

// ChannelState is what the frames of an HTTP/2 connection say about moving it. The zero value stands for another protocol.
type ChannelState struct {
	Movable       bool // it is HTTP/2, and the server has sent no GOAWAY of its own
	BetweenFrames bool // a frame of the proxy can follow the server's data so far
	Reconnects    bool // the client loses no call to a GOAWAY, if its requests stay as they were
	Cancelled     bool // the client has reset a stream
	Idle          bool // no stream is open, and the client is not within a frame
	LastStream    uint32
}

// Channel returns the state after the data so far.
func (m *Meter) Channel() ChannelState {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.protocol != framed {
		return ChannelState{}
	}
	s := m.streams
	return ChannelState{
		Movable:       !s.goneAway,
		BetweenFrames: s.server.skip == 0 && len(s.server.partial) == 0 && !s.inHeaders,
		Reconnects:    s.largestRequest < s.retryLimit,
		Cancelled:     s.cancelled,
		LastStream:    s.lastStream,
		Idle:          len(s.open) == 0 && s.client.skip == 0,
	}
}

// IsOpaque reports whether the connection has a protocol that the meter does not follow.
func (m *Meter) IsOpaque() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.protocol == otherProtocol
}

// openStreams has the sides that still send, by stream.
type openStreams map[uint32]side

type side byte

const (
	clientSide side = 1 << iota
	serverSide
)

// follow receives each frame of a side.
func (open openStreams) follow(from side, h http2.FrameHeader) {
	switch {
	case h.Type == http2.FrameRSTStream:
		delete(open, h.StreamID)
	case endsStream(h):
		open[h.StreamID] &^= from
		if open[h.StreamID] == 0 {
			delete(open, h.StreamID)
		}
	}
}
