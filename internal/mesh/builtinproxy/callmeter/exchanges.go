package callmeter

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
)

// maxPipelined limits the requests without a response that exchanges follows.
const maxPipelined = 4096

// exchanges follows the HTTP/1 messages of a connection, to count its calls and to find the times between them. It only reads
// the data, and leaves the meaning of heads and chunks to net/http. The zero value is ready to use.
type exchanges struct {
	// responded receives each final response, whose status is 0 if it is not HTTP. It may be nil.
	responded func(head)
	// firstHeader receives each header of the first request. It may be nil.
	firstHeader func(name, value []byte)

	request, response message
	pending           []requestKind // from the request line until the head of the final response, the oldest first
	pendingLines      lineQueue     // of the same requests; responded removes them
	keptAlive         bool          // there was a response
	pinned            bool          // the connection is closing, or is more than plain requests and responses in turn

	closing    closeState
	afterClose int // counts the requests that have followed the first one that asked for a close
}

// closeState is what has become of a client's wish to close the connection, as with "Connection: close" or HTTP/1.0.
type closeState byte

const (
	closeNotRequested closeState = iota
	closeRequested
	closeIgnored // the server has begun to respond to a later request
)

// requestKind is what a request means for the length of its response.
type requestKind byte

const (
	ordinaryRequest requestKind = iota
	headRequest
	tunnelRequest
)

// idle reports whether the next request can be sent on another connection.
func (e *exchanges) idle() bool { return e.keptAlive && !e.pinned && !e.busy() && !e.request.begun() }

// busy reports whether a response is missing or incomplete.
func (e *exchanges) busy() bool { return len(e.pending) > 0 || e.response.begun() }

// closeIsDue reports whether the server has responded to a request that asked for a close, and to none after it. The server then must
// not process the pending requests (RFC 9112, section 9.6).
func (e *exchanges) closeIsDue() bool {
	return e.closing == closeRequested && len(e.pending) == e.afterClose
}

// stop gives up, and releases all resources.
func (e *exchanges) stop() {
	e.request.stop()
	e.response.stop()
	e.pending = nil
	e.pendingLines = lineQueue{}
	e.pinned = true
}

// clientData receives the next data of the client.
func (e *exchanges) clientData(data []byte) {
	for len(data) > 0 && !e.request.lost {
		var err error
		data, err = e.readRequest(data)
		if err != nil {
			e.request.stop() // the pending requests still get their responses
			e.pinned = true
		}
	}
}

// readRequest reads a line or a part of the body.
func (e *exchanges) readRequest(data []byte) (rest []byte, err error) {
	m := &e.request
	if m.inBody() {
		return m.skipBody(data)
	}
	if !m.begun() && e.busy() {
		e.pinned = true
	}
	line, rest, err := m.cutLine(data)
	switch {
	case line == nil && len(m.lines) == 0 && !mayBeRequest(m.partial):
		return nil, errNotFollowed
	case line == nil:
		return nil, err
	case len(m.lines) == 0:
		return rest, e.beginRequest(line)
	case !isEmptyLine(line):
		e.pinned = e.pinned || isFolded(line) || authenticatesConnection(line)
		m.addHeader(line)
		if e.firstHeader != nil && !e.keptAlive {
			name, value, _ := bytes.Cut(line, []byte(":"))
			e.firstHeader(name, value)
		}
		return rest, nil
	}
	h, err := m.endHead(&requestHeads)
	e.pinned = e.pinned || h.closes || string(line) == "\n" // servers differ on a line end without CR
	if h.closes && e.closing == closeNotRequested {
		e.closing = closeRequested
	}
	m.beginBody(h)
	return rest, err
}

// beginRequest receives a request line. The parser gets it without the target, which does not matter here.
func (e *exchanges) beginRequest(line []byte) error {
	if e.keptAlive && isEmptyLine(line) { // old clients send one after a body
		e.pinned = true
		return nil
	}
	method, _, _ := bytes.Cut(line, []byte(" "))
	version := line[bytes.LastIndexByte(line, ' ')+1:]
	if !mayBeRequest(line) || !bytes.HasPrefix(version, []byte(versionPrefix)) || len(e.pending) == maxPipelined {
		return errNotFollowed
	}
	kind := ordinaryRequest
	switch string(method) {
	case http.MethodHead:
		kind = headRequest
	case http.MethodConnect:
		kind = tunnelRequest
	}
	if e.closing == closeRequested {
		e.afterClose++
	}
	e.pending = append(e.pending, kind)
	e.pendingLines.push(line[:len(line)-len(version)])
	e.request.lines = append(e.request.lines, "GET / "...)
	e.request.lines = append(e.request.lines, version...)
	return nil
}

const versionPrefix = "HTTP/1."

// mayBeRequest reports whether the start of a line can be a method.
func mayBeRequest(start []byte) bool {
	const longMethod = 32
	for i, c := range start[:min(len(start), longMethod)] {
		if (c < 'A' || c > 'Z') && c != '-' && c != '_' {
			return c == ' ' && i > 0
		}
	}
	return true
}

// authenticatesConnection reports whether a line has credentials of a scheme that also holds for the later requests of a connection.
func authenticatesConnection(line []byte) bool {
	if !hasPrefixFold(line, "Authorization") && !hasPrefixFold(line, "Proxy-Authorization") {
		return false
	}
	_, value, _ := bytes.Cut(line, []byte(":"))
	value = bytes.TrimSpace(value)
	return hasPrefixFold(value, "NTLM") || hasPrefixFold(value, "Negotiate") || hasPrefixFold(value, "Kerberos")
}

// serverData receives the next data of the server.
func (e *exchanges) serverData(data []byte) {
	for len(data) > 0 && !e.response.lost {
		var err error
		data, err = e.readResponse(data)
		if err != nil {
			e.stop()
		}
	}
}

// readResponse reads a line or a part of the body.
func (e *exchanges) readResponse(data []byte) (rest []byte, err error) {
	m := &e.response
	if m.inBody() {
		return m.skipBody(data)
	}
	if len(e.pending) == 0 {
		return nil, errNotFollowed
	}
	if e.closeIsDue() {
		e.closing = closeIgnored
	}
	line, rest, err := m.cutLine(data)
	switch {
	case err != nil, len(m.lines) == 0 && (!mayBeResponse(line) || !mayBeResponse(m.partial)):
		return nil, e.rejectResponse()
	case line == nil:
	case len(m.lines) == 0:
		m.lines = append(m.lines, line...)
	case !isEmptyLine(line):
		m.addHeader(line)
	default:
		e.pinned = e.pinned || string(line) == "\n"
		return rest, e.endResponseHead()
	}
	return rest, nil
}

// mayBeResponse reports whether the start of a line can be a status line.
func mayBeResponse(start []byte) bool {
	return strings.HasPrefix(versionPrefix, string(start[:min(len(start), len(versionPrefix))]))
}

func (e *exchanges) endResponseHead() error {
	h, err := e.response.endHead(&responseHeads)
	if err != nil {
		return e.rejectResponse()
	}
	e.pinned = e.pinned || h.closes
	upgraded := h.status == http.StatusSwitchingProtocols
	if h.status/100 == 1 && !upgraded {
		return nil
	}
	kind := e.finishRequest(h)
	switch {
	case upgraded, kind == tunnelRequest:
		return errNotFollowed
	case kind == headRequest:
	case h.length < 0 && !h.chunked:
		return errNotFollowed
	default:
		e.response.beginBody(h)
	}
	return nil
}

// rejectResponse counts a response by its status line alone: a client may accept headers that net/http does not.
func (e *exchanges) rejectResponse() error {
	statusLine, _, _ := bytes.Cut(e.response.lines, []byte("\n"))
	h, _ := parseResponse(slices.Concat(statusLine, []byte("\n\n"))) // an invalid one has the status 0
	e.finishRequest(h)
	return errNotFollowed
}

func (e *exchanges) finishRequest(response head) requestKind {
	kind := e.pending[0]
	e.pending = slices.Delete(e.pending, 0, 1)
	e.keptAlive = true
	if e.responded != nil {
		e.responded(response)
	}
	return kind
}
