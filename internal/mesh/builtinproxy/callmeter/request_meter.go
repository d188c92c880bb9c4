// Package callmeter follows HTTP/1 and HTTP/2 in the bytes of a connection, to count its calls and to find when it can move.
// It does no I/O.
package callmeter

import (
	"bytes"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
)

// Meter measures the calls on a connection from the data in both directions: HTTP/1 with exchanges, and HTTP/2 with a
// streamMeter. Everything else counts as one connection.
type Meter struct {
	now    func() time.Time
	report func(*Result)
	opened time.Time // when the client connected

	mu           sync.Mutex // guards the fields below
	protocol     meteredProtocol
	http         exchanges
	seen         ServerEvents       // the result of ServerData
	sent         time.Time          // when the client has last sent data of HTTP/1
	succeeded    time.Time          // when the last response began; zero if it is an error
	answered     bool               // the server has sent data
	clientClosed bool               // the client has closed its side
	serverClosed bool               // the server's side has ended
	decodes      bool               // the request lines of HTTP/2 are followed too
	streams      *streamMeter       // only for HTTP/2
	opaque       callstats.Activity // of another protocol, since the last call of Activity

	// result is reused for each call. A Result is so large that copies in each frame would double the stacks of a connection.
	result Result
}

// New returns the meter of a client that has connected at opened. It calls report for each call, while it holds its lock.
// The result is valid until report returns.
func New(now func() time.Time, opened time.Time, report func(*Result)) *Meter {
	m := &Meter{now: now, opened: opened, report: report}
	m.http.responded = m.countResponse
	return m
}

// alwaysDecoded is the number of open connections up to which the requests of HTTP/2 are decoded although paths are off. A path is
// sent in full only once, and somebody may turn paths on during an outage. But each decoder needs up to 32 KiB.
const alwaysDecoded = 32

// FollowRequestLines makes the meter set Result.Request. Call it before any data, with the number of the listener's open connections.
func (m *Meter) FollowRequestLines(pathsOn bool, connections int64) {
	m.http.pendingLines.enabled = true
	m.decodes = pathsOn || connections <= alwaysDecoded
}

// dropRequestLines undoes FollowRequestLines, and releases its memory. m.mu must be held.
func (m *Meter) dropRequestLines() {
	m.http.pendingLines = lineQueue{}
	if m.streams != nil {
		m.streams.dropRequestLines()
	}
}

type meteredProtocol int

const (
	unknownProtocol meteredProtocol = iota
	http1
	framed // HTTP/2
	otherProtocol
)

const (
	// earlyClose is the time within which a connection has failed if the server closes it before any data. Later it is an idle timeout.
	earlyClose = time.Second
	// halfClose is the time within which a client that closes its side after a request still reads the response, as netcat does.
	halfClose = 40 * time.Millisecond
	// streamAge is the age from which a response is a stream, whose sudden end is no failed call.
	streamAge = 10 * time.Second
)

// ClientEvents is what some data of the client contains.
type ClientEvents struct {
	Requests int  // that begin in it
	Framed   bool // they are of HTTP/2
}

// ServerEvents is what some data of the server contains.
type ServerEvents struct {
	Responded bool   // the end of a response's head
	Unreached string // the value of UnreachedHeader
}

// ClientData receives the next data of the client.
func (m *Meter) ClientData(data []byte) (sent ClientEvents) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.protocol == unknownProtocol && bytes.HasPrefix(data, []byte("PRI * HTTP/2.0")) {
		m.beginFrames()
	}
	switch m.protocol {
	case otherProtocol:
	case framed:
		streams := m.streams
		streams.begun = 0
		m.frames(true, data)
		sent = ClientEvents{Requests: streams.begun, Framed: true}
	case http1, unknownProtocol:
		before := len(m.http.pending)
		m.http.clientData(data)
		sent.Requests = len(m.http.pending) - before
		if len(m.http.pending) > 0 {
			m.protocol = http1
			m.sent = m.now()
		} else if m.protocol == unknownProtocol && m.http.request.lost {
			m.countOther()
			m.opaque.Opened = 1
		}
	}
	return sent
}

// ServerData receives the next data of the server.
func (m *Meter) ServerData(data []byte) ServerEvents {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.protocol == unknownProtocol && isSettings(data) {
		m.beginFrames()
	} else if m.protocol == unknownProtocol {
		m.countOther()
	}
	m.opaque.Received = true
	m.seen = ServerEvents{}
	switch m.protocol {
	case framed:
		streams := m.streams
		streams.seen = ServerEvents{}
		m.frames(false, data)
		m.seen = streams.seen
	case http1:
		m.http.serverData(data)
	default:
	}
	m.answered = true
	return m.seen
}

// beginFrames switches to HTTP/2. m.mu must be held.
func (m *Meter) beginFrames() {
	m.protocol, m.streams = framed, newStreamMeter(m.now, m.report)
	m.streams.firstHeader = m.http.firstHeader
	if m.http.pendingLines.enabled && m.decodes {
		m.streams.requests = newRequestDecoder()
	}
}

// Observe implements relay.Observer.
func (m *Meter) Observe(client bool, data []byte, err error) {
	switch {
	case len(data) == 0:
	case client:
		m.ClientData(data)
	default:
		m.ServerData(data)
	}
	if err != nil && !client && !errors.Is(err, net.ErrClosed) {
		m.listTruncated()
	}
	if err != nil {
		m.end(client && !errors.Is(err, net.ErrClosed)) // the relay closes the client's side after an error of the server's
	}
}

// heldBytes estimates the memory whose size the client decides. m.mu must be held.
func (m *Meter) heldBytes() int {
	const streamBytes = 128
	if s := m.streams; s != nil {
		return cap(s.client.partial) + streamBytes*max(len(s.streams), len(s.open)) + s.requestLineBytes()
	}
	request := &m.http.request
	return cap(request.partial) + cap(request.lines) + cap(m.http.pending) + cap(m.http.pendingLines.text)
}

// countResponse counts an HTTP/1 response. m.mu must be held.
func (m *Meter) countResponse(h head) {
	m.seen.Responded = true
	m.succeeded = m.now()
	m.result.setResponse(h.status, m.succeeded.Sub(m.sent))
	m.reportOldest()
	if m.result.Errors > 0 {
		m.succeeded = time.Time{}
	}
	if h.status == http.StatusServiceUnavailable {
		m.seen.Unreached = h.unreached
	}
}

// reportOldest reports m.result for the oldest pending HTTP/1 request. m.mu must be held.
func (m *Meter) reportOldest() {
	m.result.Request = m.http.pendingLines.oldest()
	m.report(&m.result)
	m.http.pendingLines.pop()
}

// Idle reports whether the next HTTP/1 request can be sent on another connection.
func (m *Meter) Idle() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.http.idle()
}

// frames receives data of HTTP/2. m.mu must be held.
func (m *Meter) frames(client bool, data []byte) {
	if !client && !m.answered && !isSettings(data) && len(data) >= settingsSize {
		m.protocol, m.streams = otherProtocol, nil
		m.result.setResponse(0, m.now().Sub(m.opened))
		m.report(&m.result)
	} else if !m.streams.data(client, data) {
		m.countOther()
	}
}

// end is called when a side has closed the connection. Requests without a response have failed, unless they follow a requested close.
func (m *Meter) end(client bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.serverClosed = m.serverClosed || !client
	code, began := callstats.CodeNoResponse, m.sent
	if m.clientClosed = m.clientClosed || client; m.clientClosed {
		code = callstats.CodeAbandoned
	}
	if !m.answered {
		began = m.opened // the client may have given up while the proxy connected
	}
	switch {
	case m.protocol == framed:
		if !m.answered && len(m.streams.streams) == 0 { // gRPC clients send no request before the server's settings
			m.answered = true
			m.report(new(FailedConnection()))
		}
		for id := range m.streams.streams {
			m.streams.reset(id, code)
		}
		for id := range m.streams.bodies {
			m.streams.removeBody(id)
		}
	case client && m.now().Sub(began) < halfClose:
	case len(m.http.pending) > 0 && m.serverClosed && m.http.closeIsDue():
		// Java reuses the connection unless the response announces the close too, and then retries on a new one.
		m.http.stop()
	case len(m.http.pending) > 0:
		for range m.http.pending {
			m.result.setUnanswered(code, m.now().Sub(began))
			m.reportOldest()
		}
		m.http.stop()
	case !m.clientClosed && m.protocol == unknownProtocol && m.now().Sub(m.opened) < earlyClose:
		m.protocol = otherProtocol
		m.report(new(FailedConnection()))
	}
}

// Close is called once both sides are closed.
func (m *Meter) Close() {
	m.end(false) // after a failed write no read returns an error
	m.mu.Lock()
	defer m.mu.Unlock()
	m.http.stop()
}

// Truncate counts the last response as an error if its end is missing.
func (m *Meter) Truncate() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isTruncated() {
		var r Result
		r.AddCode(callstats.CodeTruncated, 1)
		m.report(&r)
	}
}

// listTruncated reports the requests whose responses have lost their ends. That adds to no count, so no verdict depends on it.
func (m *Meter) listTruncated() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if lines := &m.http.pendingLines; len(lines.popped) > 0 && m.isTruncated() {
		m.report(&Result{Exact: requeststats.Truncated, Request: firstLine(lines.popped)})
		lines.popped = nil
	}
	if m.protocol == framed {
		for id := range m.streams.bodies {
			m.streams.listTruncated(id)
		}
	}
}

// isTruncated reports whether the end of the server's data has cut off a response. m.mu must be held.
func (m *Meter) isTruncated() bool {
	return !m.clientClosed && m.http.response.inBody() && m.now().Sub(m.succeeded) < streamAge
}

// Activity returns the waiting requests, and what has happened with another protocol since the last call.
func (m *Meter) Activity() callstats.Activity {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.opaque
	m.opaque = callstats.Activity{}
	if len(m.http.pending) > 0 && m.now().Sub(m.sent) > time.Second { // not during an upload
		a.Waiting = 1
	}
	if m.protocol == framed {
		a.Streams = true
		for _, s := range m.streams.streams {
			if s.responded.IsZero() {
				a.Waiting++
			}
		}
	}
	return a
}

// countOther counts the connection as one of another protocol. m.mu must be held.
func (m *Meter) countOther() {
	m.protocol, m.streams = otherProtocol, nil
	m.result = Result{Traffic: callstats.Traffic{Connections: 1}}
	m.report(&m.result)
}

// settingsSize is the size of an empty SETTINGS frame.
const settingsSize = 9

// isSettings reports whether data begins with the SETTINGS frame with which a server of HTTP/2 starts.
func isSettings(data []byte) bool {
	return len(data) >= settingsSize && data[0] == 0 && string(data[3:settingsSize]) == "\x04\x00\x00\x00\x00\x00"
}
