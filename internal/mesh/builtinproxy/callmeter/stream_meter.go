package callmeter

import (
	"encoding/binary"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
)

// Limits for the memory of a connection. Beyond them its calls are not measured.
const (
	maxMeteredStreams = 16384
	maxHeaderTable    = 64 << 10
)

// streamMeter measures the requests of an HTTP/2 connection without TLS, including gRPC. It decodes only the headers of responses,
// those of the first request, and the method and path of the others.
type streamMeter struct {
	now    func() time.Time
	report func(*Result)
	result Result // is reused, as that of Meter
	// firstHeader receives each header in the first frame of the first request. It may be nil.
	firstHeader func(name, value []byte)

	client, server frameScanner
	streams        map[uint32]meteredStream // without a result
	open           openStreams
	lastStream     uint32
	settings       []http2.SettingID // of the client
	decoder        *hpack.Decoder
	block          headerBlock
	inHeaders      bool // the server has begun a header block, which no other frame may interrupt
	goneAway       bool // the server has sent a GOAWAY
	cancelled      bool // the client has reset a stream
	retryLimit     int  // of the client
	largestRequest int  // in bytes of a body before its response
	failed         bool // the data is invalid or exceeds a limit

	requests *requestDecoder // is nil unless request lines are followed
	// bodies has the streams that are counted as successes while their responses continue. It is empty unless request lines are followed.
	bodies       map[uint32]meteredStream
	pendingLines int // the size of the lines in streams and bodies

	// What the data has contained since the caller has reset these fields.
	begun int // streams
	seen  ServerEvents
}

type meteredStream struct {
	sent        time.Time // of the client's last frame before the response
	responded   time.Time // of the response's headers; gRPC has its status after them
	size        int       // of the request's body so far
	request     RequestLine
	needsStatus bool // the response is of gRPC, and not of gRPC-Web, which has its status in the body
}

// headerBlock has the relevant fields of a response's headers or trailers.
type headerBlock struct {
	status, grpcStatus int
	grpc, endsStream   bool
	grpcWeb            bool
	// outcome is the status of gRPC, or what stands for it in a stream that ends early. It is Unknown if there is neither.
	outcome requeststats.Status
}

// exactStatus returns the status of a stream that ends with a block. An error of HTTP stays one, although a client of gRPC translates it.
func (s meteredStream) exactStatus(b headerBlock) requeststats.Status {
	switch {
	case b.grpc && b.outcome.Failed():
		return b.outcome
	case b.status != http.StatusOK:
		return requeststats.HTTP(b.status)
	case b.outcome != requeststats.Unknown:
		return b.outcome
	case s.needsStatus, b.grpc && !b.grpcWeb:
		return requeststats.NoResponse
	}
	return requeststats.HTTP(b.status)
}

func (b *headerBlock) setGRPCStatus(value string) {
	status, err := strconv.Atoi(value)
	b.grpcStatus = status
	if err != nil {
		status = int(codes.Unknown)
	}
	b.outcome = requeststats.GRPC(status)
}

func newStreamMeter(now func() time.Time, report func(*Result)) *streamMeter {
	m := &streamMeter{now: now, streams: map[uint32]meteredStream{}, open: openStreams{}, report: func(r *Result) {
		r.Framed = true
		report(r)
	}}
	m.client.skip = len(http2.ClientPreface)
	m.decoder = hpack.NewDecoder(4096, func(f hpack.HeaderField) {
		switch f.Name {
		case ":status":
			m.block.status, _ = strconv.Atoi(f.Value) // invalid is 0
		case "grpc-status":
			m.block.setGRPCStatus(f.Value)
		case "x-lictor-unreached":
			m.seen.Unreached = f.Value
		case "content-type":
			m.block.grpc = strings.HasPrefix(f.Value, "application/grpc")
			m.block.grpcWeb = strings.HasPrefix(f.Value, "application/grpc-web")
		}
	})
	m.decoder.SetAllowedMaxDynamicTableSize(maxHeaderTable)
	m.decoder.SetMaxStringLength(maxHead)
	return m
}

// data receives the next data of a side. It returns false if the connection can no longer be measured.
func (m *streamMeter) data(client bool, data []byte) bool {
	if client {
		return m.client.scan(data, m.clientFrame) && !m.failed
	}
	return m.server.scan(data, m.serverFrame) && !m.failed
}

func (m *streamMeter) clientFrame(h http2.FrameHeader, payload []byte) {
	if h.Type == http2.FrameHeaders && h.StreamID > m.lastStream {
		m.beginStream(h, payload)
	}
	m.open.follow(clientSide, h)

	s, open := m.streams[h.StreamID]
	switch {
	case h.Type == http2.FrameHeaders && h.StreamID > m.lastStream, h.Type == http2.FrameData && open && s.responded.IsZero():
		if h.Type == http2.FrameData {
			s.size += int(h.Length)
		}
		s.sent = m.now()
		m.streams[h.StreamID] = s
		m.largestRequest = max(m.largestRequest, s.size)
		m.lastStream = max(m.lastStream, h.StreamID)
		m.failed = m.failed || len(m.streams) > maxMeteredStreams
	case h.Type == http2.FrameSettings && m.settings == nil:
		m.settings = settingIDs(payload)
	case h.Type == http2.FrameRSTStream:
		m.cancelled = true
		m.removeBody(h.StreamID)
		m.reset(h.StreamID, callstats.CodeAbandoned)
	}

	if m.requests != nil && (h.Type == http2.FrameHeaders || h.Type == http2.FrameContinuation) {
		m.readRequestLine(h, payload)
	}
}

// readRequestLine receives a frame of a request's headers or trailers. After an error, calls are still counted, without their lines.
func (m *streamMeter) readRequestLine(h http2.FrameHeader, payload []byte) {
	line, valid := m.requests.frame(h, payload)
	if !valid {
		m.dropRequestLines()
		return
	}
	s, open := m.streams[h.StreamID]
	if open && s.request.size() == 0 && m.pendingLines < maxPendingLines {
		s.request = line
		m.streams[h.StreamID] = s
		m.pendingLines += line.size()
	}
}

func (m *streamMeter) dropRequestLines() {
	if m.requests == nil {
		return
	}
	m.requests = nil
	m.bodies = nil
	m.pendingLines = 0
	for id, s := range m.streams {
		s.request = RequestLine{}
		m.streams[id] = s
	}
}

// requestLineBytes returns the memory that dropRequestLines would release.
func (m *streamMeter) requestLineBytes() int {
	if m.requests == nil {
		return 0
	}
	return m.pendingLines + m.requests.heldBytes()
}

func (m *streamMeter) beginStream(h http2.FrameHeader, payload []byte) {
	if m.lastStream == 0 {
		block, _ := headerFragment(h, payload)
		m.readFirstRequest(block)
	}
	m.begun++
	m.open[h.StreamID] = clientSide | serverSide
	m.failed = m.failed || len(m.open) > maxMeteredStreams
}

func (m *streamMeter) readFirstRequest(block []byte) {
	opening := clientOpening{settings: m.settings, block: block}
	decoder := hpack.NewDecoder(maxHeaderTable, func(f hpack.HeaderField) {
		if f.Name == "user-agent" {
			opening.userAgent = f.Value
		}
		if m.firstHeader != nil {
			m.firstHeader([]byte(f.Name), []byte(f.Value))
		}
	})
	_, _ = decoder.Write(block) // an error is for the server to report
	m.retryLimit = opening.retryLimit()
}

func (m *streamMeter) serverFrame(h http2.FrameHeader, payload []byte) {
	m.open.follow(serverSide, h)
	if endsStream(h) {
		m.removeBody(h.StreamID)
	}

	switch {
	case h.Type == http2.FrameHeaders, h.Type == http2.FrameContinuation:
		m.headers(h, payload)
	case h.Type == http2.FramePushPromise:
		m.failed = true
	case h.Type == http2.FrameData && h.Flags.Has(http2.FlagDataEndStream): // gRPC-Web has no trailers
		m.finish(h.StreamID, headerBlock{status: 200})
	case len(payload) < 4:
	case h.Type == http2.FrameGoAway: // clients retry the streams that were not processed, as they do refused ones
		m.goneAway = true
		for id := range m.streams {
			if id > binary.BigEndian.Uint32(payload) {
				m.remove(id)
			}
		}
	case h.Type == http2.FrameRSTStream:
		m.listTruncated(h.StreamID)
		switch http2.ErrCode(binary.BigEndian.Uint32(payload)) {
		case http2.ErrCodeRefusedStream:
			m.remove(h.StreamID)
		case http2.ErrCodeCancel: // gRPC servers know the caller's deadline
			m.reset(h.StreamID, callstats.CodeAbandoned)
		default:
			m.reset(h.StreamID, callstats.CodeNoResponse)
		}
	}
}

// headers receives a frame of a response's headers or trailers.
func (m *streamMeter) headers(h http2.FrameHeader, payload []byte) {
	if h.Type == http2.FrameHeaders {
		m.block = headerBlock{status: 200, endsStream: h.Flags.Has(http2.FlagHeadersEndStream)}
	}
	fragment, valid := headerFragment(h, payload)
	if m.failed || !valid {
		m.failed = true
		return
	}
	_, err := m.decoder.Write(fragment)
	complete := h.Flags.Has(http2.FlagHeadersEndHeaders)
	m.inHeaders = !complete
	m.seen.Responded = m.seen.Responded || complete
	m.failed = err != nil || complete && m.decoder.Close() != nil
	switch s, open := m.streams[h.StreamID]; {
	case m.failed || !complete || !open || m.block.status < 200:
	case m.block.grpc && !m.block.endsStream && m.block.status == 200:
		s.responded = m.now()
		s.needsStatus = !m.block.grpcWeb
		m.streams[h.StreamID] = s
	default:
		m.finish(h.StreamID, m.block)
		if !m.block.endsStream && m.block.status < http.StatusBadRequest {
			m.followBody(h.StreamID, s)
		}
	}
}

// followBody keeps the request of a response that has begun, for listTruncated. A tunnel has no body that could be incomplete.
func (m *streamMeter) followBody(id uint32, s meteredStream) {
	if m.requests == nil || string(s.request.Method) == http.MethodConnect {
		return
	}
	if m.bodies == nil {
		m.bodies = map[uint32]meteredStream{}
	}
	s.responded = m.now()
	m.bodies[id] = s
	m.pendingLines += s.request.size()
}

func (m *streamMeter) removeBody(id uint32) {
	m.pendingLines -= m.bodies[id].request.size()
	delete(m.bodies, id)
}

// listTruncated reports the request of a stream that the server has ended, if the end of its response is missing. As with HTTP/1, that
// adds to no count, and a long stream may end suddenly.
func (m *streamMeter) listTruncated(id uint32) {
	s, inBody := m.bodies[id]
	m.removeBody(id)
	if inBody && m.now().Sub(s.responded) < streamAge {
		m.result = Result{Exact: requeststats.Truncated, Request: s.request}
		m.report(&m.result)
	}
}

// finish counts a stream that has a response.
func (m *streamMeter) finish(id uint32, b headerBlock) {
	s, open := m.streams[id]
	if !open {
		return
	}
	m.remove(id)
	if s.responded.IsZero() {
		s.responded = m.now()
	}
	r := &m.result
	r.setResponse(b.status, s.responded.Sub(s.sent))
	r.Succeeded = r.Succeeded && b.grpcStatus == 0
	if r.Errors == 0 {
		r.AddGRPCStatus(b.grpcStatus, 1)
	}
	r.Exact = s.exactStatus(b)
	r.Request = s.request
	m.report(r)
}

func (m *streamMeter) remove(id uint32) {
	m.pendingLines -= m.streams[id].request.size()
	delete(m.streams, id)
}

// reset counts a stream that ends early. After a response has begun, that is how clients end a stream, and servers a long one.
// It is then no error, but its exact status is not OK either, as for the client.
func (m *streamMeter) reset(id uint32, code callstats.Code) {
	switch s, open := m.streams[id]; {
	case !open:
	case !s.responded.IsZero() && code == callstats.CodeAbandoned:
		m.finish(id, headerBlock{status: 200, outcome: requeststats.Canceled})
	case !s.responded.IsZero() && m.now().Sub(s.responded) > streamAge:
		m.finish(id, headerBlock{status: 200, outcome: requeststats.NoResponse})
	default:
		m.remove(id)
		r := &m.result
		r.setUnanswered(code, m.now().Sub(s.sent))
		r.Request = s.request
		m.report(r)
	}
}
