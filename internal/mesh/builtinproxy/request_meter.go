package builtinproxy

import (
	"bytes"
	"errors"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/mesh/callstats"
)

// requestMeter measures the calls on a connection from the data in both directions. Of HTTP/1 it reads the request line and the
// status line, which begin what a side sends after the other side; it does not parse messages, and counts pipelined requests
// once. HTTP/2 is left to a streamMeter. Everything else counts as one connection.
type requestMeter struct {
	now    func() time.Time
	report func(result)
	opened time.Time // when the client connected

	mu           sync.Mutex // guards the fields below
	protocol     meteredProtocol
	sent         time.Time          // when the last data of the pending request was sent; zero without a pending request
	succeeded    time.Time          // when the last response began; zero if it is an error
	answered     bool               // the server has sent a status line; the rest of its response may follow
	clientClosed bool               // the client has closed its side
	streams      *streamMeter       // only for HTTP/2
	opaque       callstats.Activity // of another protocol, since the last call of activity
}

type meteredProtocol int

const (
	unknownProtocol meteredProtocol = iota
	http1
	framed   // HTTP/2
	upgraded // the connection belongs to its last request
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

// result is a measured call.
type result struct {
	callstats.Traffic
	status int // of HTTP; 0 without a valid response
	took   time.Duration
	framed bool // of HTTP/2, whose clients fail calls themselves while they have no connection
}

func responseResult(status int, took time.Duration) result {
	r := result{Traffic: callstats.Traffic{Requests: 1}, status: status, took: took}
	r.Latency.Add(float64(took)/float64(time.Millisecond), 1)
	if r.AddHTTPStatus(status, 1); status == 0 {
		r.AddCode(callstats.CodeNoResponse, 1)
	}
	return r
}

func failedResult(code callstats.Code) (r result) {
	r.Requests = 1
	r.AddCode(code, 1)
	return r
}

func failedConnection() (r result) {
	r.Connections = 1
	r.AddCode(callstats.CodeNoConnection, 1)
	return r
}

// clientData receives the next data of the client.
func (m *requestMeter) clientData(data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.protocol == unknownProtocol && bytes.HasPrefix(data, []byte("PRI * HTTP/2.0")) {
		m.protocol, m.streams = framed, newStreamMeter(m.now, m.report)
	}
	switch {
	case m.protocol == otherProtocol, m.protocol == upgraded:
	case m.protocol == framed:
		m.frames(true, data)
	case isRequest(data):
		m.protocol, m.sent = http1, m.now()
	case m.protocol == unknownProtocol:
		m.countOther()
		m.opaque.Opened = 1
	case !m.sent.IsZero():
		m.sent = m.now()
	}
}

// serverData receives the next data of the server.
func (m *requestMeter) serverData(data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.protocol == unknownProtocol && isSettings(data) {
		m.protocol, m.streams = framed, newStreamMeter(m.now, m.report)
	} else if m.protocol == unknownProtocol {
		m.countOther()
	}
	if m.opaque.Received = true; m.protocol == framed {
		m.frames(false, data)
	}
	if m.sent.IsZero() {
		return
	}
	status := statusOf(data)
	for status/100 == 1 && status != 101 {
		m.answered = true
		_, next, found := bytes.Cut(data, []byte("\r\n\r\n"))
		if !found || len(next) == 0 {
			return // the response follows
		}
		data, status = next, statusOf(next)
	}
	if status == 0 && m.answered {
		status = http.StatusOK // the rest of the last response hides that of this request
	}
	m.answered, m.succeeded = true, m.now()
	r := responseResult(status, m.succeeded.Sub(m.sent))
	if m.report(r); r.Errors > 0 {
		m.succeeded = time.Time{}
	}
	if m.sent = (time.Time{}); status == 101 {
		m.protocol = upgraded
	}
}

// frames receives data of HTTP/2. m.mu must be held.
func (m *requestMeter) frames(client bool, data []byte) {
	if !client && !m.answered && !isSettings(data) && len(data) >= settingsSize {
		m.protocol, m.streams = otherProtocol, nil
		m.report(responseResult(0, m.now().Sub(m.opened)))
	} else if !m.streams.data(client, data) {
		m.countOther()
	}
	m.answered = m.answered || !client
}

// end is called when a side has closed the connection. Requests without a response have failed.
func (m *requestMeter) end(client bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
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
			m.report(failedConnection())
		}
		for id := range m.streams.streams {
			m.streams.reset(id, code)
		}
	case client && m.now().Sub(began) < halfClose:
	case !m.sent.IsZero():
		m.report(failedResult(code))
		m.sent, m.succeeded = time.Time{}, time.Time{}
	case !m.clientClosed && m.protocol == unknownProtocol && m.now().Sub(m.opened) < earlyClose:
		m.protocol = otherProtocol
		m.report(failedConnection())
	}
}

// truncate counts the last response as an error, since its end is missing.
func (m *requestMeter) truncate() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.clientClosed && m.sent.IsZero() && m.now().Sub(m.succeeded) < streamAge {
		var r result
		r.AddCode(callstats.CodeTruncated, 1)
		m.report(r)
	}
}

// discard forgets the pending request, whose failure has been counted.
func (m *requestMeter) discard() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent, m.clientClosed = time.Time{}, true
}

// activity returns the waiting requests, and what has happened with another protocol since the last call.
func (m *requestMeter) activity() callstats.Activity {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.opaque
	if m.opaque = (callstats.Activity{}); !m.sent.IsZero() && m.now().Sub(m.sent) > time.Second { // not during an upload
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
func (m *requestMeter) countOther() {
	m.protocol, m.streams = otherProtocol, nil
	m.report(result{Traffic: callstats.Traffic{Connections: 1}})
}

// settingsSize is the size of an empty SETTINGS frame.
const settingsSize = 9

// isSettings reports whether data begins with the SETTINGS frame with which a server of HTTP/2 starts.
func isSettings(data []byte) bool {
	return len(data) >= settingsSize && data[0] == 0 && string(data[3:settingsSize]) == "\x04\x00\x00\x00\x00\x00"
}

// isRequest reports whether data begins with the request line of HTTP/1, whose end may be missing.
func isRequest(data []byte) bool {
	line, _, whole := bytes.Cut(data, []byte("\n"))
	method, rest, found := bytes.Cut(line, []byte(" "))
	if !found || len(method) == 0 || bytes.ContainsFunc(method, func(r rune) bool { return (r < 'A' || r > 'Z') && r != '-' }) {
		return false
	}
	return !whole && (bytes.HasPrefix(rest, []byte("/")) || bytes.HasPrefix(rest, []byte("http"))) || bytes.Contains(rest, []byte(" HTTP/1."))
}

// statusOf returns the status of a response that data begins with, 0 for other data.
func statusOf(data []byte) int {
	const prefix = "HTTP/1.x "
	if len(data) < len(prefix)+3 || !bytes.HasPrefix(data, []byte(prefix[:7])) {
		return 0
	}
	status, _ := strconv.Atoi(string(data[len(prefix) : len(prefix)+3])) // invalid is 0
	return status
}

// observe receives the result of a read from the client or the server. m may be nil.
func (m *requestMeter) observe(client bool, data []byte, err error) {
	switch {
	case m == nil:
		return
	case len(data) > 0 && client:
		m.clientData(data)
	case len(data) > 0:
		m.serverData(data)
	}
	if err != nil {
		m.end(client && !errors.Is(err, net.ErrClosed)) // the proxy closes the client's side after an error of the server's
	}
}
