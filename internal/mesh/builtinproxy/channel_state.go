package builtinproxy

import (
	"golang.org/x/net/http2"
)

// channelState is what the frames of an HTTP/2 connection say about moving it. The zero value stands for another protocol.
type channelState struct {
	movable       bool // it is HTTP/2, and the server has sent no GOAWAY of its own
	betweenFrames bool // a frame of the proxy can follow the server's data so far
	reconnects    bool // the client loses no call to a GOAWAY, if its requests stay as they were
	cancelled     bool // the client has reset a stream
	idle          bool // no stream is open, and the client is not within a frame
	lastStream    uint32
}

func (m *requestMeter) channel() channelState {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.protocol != framed {
		return channelState{}
	}
	s := m.streams
	return channelState{
		movable:       !s.goneAway,
		betweenFrames: s.server.skip == 0 && len(s.server.partial) == 0 && !s.inHeaders,
		reconnects:    s.largestRequest < s.retryLimit,
		cancelled:     s.cancelled,
		lastStream:    s.lastStream,
		idle:          len(s.open) == 0 && s.client.skip == 0,
	}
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
	hasEnd := h.Type == http2.FrameHeaders || h.Type == http2.FrameData
	switch {
	case h.Type == http2.FrameRSTStream:
		delete(open, h.StreamID)
	case hasEnd && h.Flags.Has(http2.FlagDataEndStream):
		open[h.StreamID] &^= from
		if open[h.StreamID] == 0 {
			delete(open, h.StreamID)
		}
	}
}
