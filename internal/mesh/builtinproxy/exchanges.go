package builtinproxy

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// maxHead limits the start line and the headers of a message that exchanges follows.
const maxHead = 64 << 10

// exchanges follows the HTTP/1 messages of a connection with net/http's parser, to find the times between a response and
// the next request. It only reads the data. After anything but plain requests and responses in turn, it gives up for good.
// The zero value is ready to use.
type exchanges struct {
	request, response message
	method            string // of the request, from its head until the head of its final response
	keptAlive         bool   // there was a response
	closing           bool   // a side has announced that it closes the connection; the response can still be truncated
	stopped           bool
}

// idle reports whether the next request can be sent on another connection.
func (e *exchanges) idle() bool {
	return !e.stopped && !e.closing && e.keptAlive && e.method == "" && !e.request.begun() && !e.response.begun()
}

// stop gives up, and releases all resources.
func (e *exchanges) stop() {
	e.request.release()
	e.response.release()
	e.stopped = true
}

// clientData receives the next data of the client.
func (e *exchanges) clientData(data []byte) {
	for len(data) > 0 && !e.stopped {
		var err error
		pipelined := e.method != "" || e.response.begun()
		if !e.request.begun() && (pipelined || data[0] < 'A' || data[0] > 'Z') {
			e.stop()
		} else if data, err = e.request.consume(data, e.readRequest); err != nil {
			e.stop()
		}
	}
}

// serverData receives the next data of the server.
func (e *exchanges) serverData(data []byte) {
	for len(data) > 0 && !e.stopped {
		var err error
		if !e.response.begun() && e.method == "" {
			e.stop()
		} else if data, err = e.response.consume(data, e.readResponse); err != nil {
			e.stop()
		}
	}
}

var errNotFollowed = errors.New("the connection is more than a sequence of independent HTTP/1 requests")

func (e *exchanges) readRequest(head *bufio.Reader) (io.Reader, int64, error) {
	r, err := http.ReadRequest(head)
	if err != nil {
		return nil, 0, err
	}
	if r.ProtoMajor != 1 || r.Method == http.MethodConnect || authenticatesConnection(r.Header["Authorization"]) ||
		authenticatesConnection(r.Header["Proxy-Authorization"]) {
		return nil, 0, errNotFollowed
	}
	e.closing = e.closing || r.Close
	if e.method = http.MethodGet; r.Method == http.MethodHead { // other methods do not affect the length of a response
		e.method = http.MethodHead
	}
	return r.Body, r.ContentLength, nil
}

// The requests for http.ReadResponse, which only reads the method.
var requestWith = map[string]*http.Request{http.MethodGet: {Method: http.MethodGet}, http.MethodHead: {Method: http.MethodHead}}

func (e *exchanges) readResponse(head *bufio.Reader) (io.Reader, int64, error) {
	r, err := http.ReadResponse(head, requestWith[e.method]) //nolint:bodyclose // Close would read the body
	if err != nil {
		return nil, 0, err
	}
	if r.ProtoMajor != 1 || r.StatusCode == http.StatusSwitchingProtocols {
		return nil, 0, errNotFollowed
	}
	e.closing = e.closing || r.Close
	if r.StatusCode >= http.StatusOK {
		e.method, e.keptAlive = "", true
	}
	if r.Body == http.NoBody {
		return nil, 0, nil
	}
	if r.ContentLength < 0 && len(r.TransferEncoding) == 0 {
		return nil, 0, errNotFollowed
	}
	return r.Body, r.ContentLength, nil
}

// authenticatesConnection reports whether credentials are of a scheme that also holds for the later requests of a connection.
func authenticatesConnection(credentials []string) bool {
	for _, c := range credentials {
		scheme, _, _ := strings.Cut(c, " ")
		if strings.EqualFold(scheme, "NTLM") || strings.EqualFold(scheme, "Negotiate") || strings.EqualFold(scheme, "Kerberos") {
			return true
		}
	}
	return false
}

// message is the position in the messages of one direction. Between two messages it is the zero value.
type message struct {
	head      []byte // the start of a head whose end is missing
	remaining int64  // of a body with a length
	chunked   *chunkedBody
}

func (m *message) begun() bool { return m.head != nil || m.remaining > 0 || m.chunked != nil }

func (m *message) release() {
	if m.chunked != nil {
		m.chunked.stop()
	}
	*m = message{}
}

// headReader parses a head and returns the body with its length, which is -1 with chunks.
type headReader func(*bufio.Reader) (body io.Reader, length int64, err error)

// consume reads data up to the end of a head or a body, and returns the rest.
func (m *message) consume(data []byte, readHead headReader) (rest []byte, err error) {
	switch {
	case m.remaining > 0:
		n := min(m.remaining, int64(len(data)))
		m.remaining -= n
		return data[n:], nil
	case m.chunked != nil:
		rest, ended, err := m.chunked.consume(data)
		if ended {
			m.chunked = nil
		}
		return rest, err
	}
	const emptyLine = "\r\n\r\n"
	searched := max(0, len(m.head)-len(emptyLine))
	if m.head != nil {
		m.head = append(m.head, data...)
		data = m.head
	}
	n := bytes.Index(data[searched:], []byte(emptyLine))
	end := searched + n + len(emptyLine)
	switch {
	case n < 0 && len(data) > maxHead, n >= 0 && end > maxHead:
		return nil, errNotFollowed
	case n >= 0:
		m.head = nil
		return data[end:], m.parseHead(data[:end], readHead)
	case m.head == nil:
		m.head = bytes.Clone(data)
	}
	return nil, nil
}

func (m *message) parseHead(head []byte, readHead headReader) error {
	in := parserInputs.Get().(*parserInput)
	in.head = appendRelevant(in.head[:0], head)
	in.data = in.head
	body, length, err := readHead(in.buffer)
	if err == nil && in.unread() > 0 { // an empty line without CR
		err = errNotFollowed
	}
	if err == nil && length < 0 {
		m.chunked = newChunkedBody(in, body)
		return nil
	}
	in.release()
	m.remaining = length
	return err
}

// relevantHeaders are those that the parser or exchanges need to find the end of a message or of a connection.
var relevantHeaders = [][]byte{
	[]byte("content-length"), []byte("transfer-encoding"), []byte("connection"), []byte("authorization"), []byte("proxy-authorization"),
}

// appendRelevant appends a head without the lines of other headers, each of which would cost the parser several allocations.
func appendRelevant(to, head []byte) []byte {
	startLine, keep := true, true
	for line := range bytes.Lines(head) {
		if first := line[0]; !startLine && first != ' ' && first != '\t' { // these continue the line before
			keep = first == '\r' || first == '\n' || slices.ContainsFunc(relevantHeaders, func(name []byte) bool {
				return first|0x20 == name[0] && len(line) > len(name) && bytes.EqualFold(line[:len(name)], name)
			})
		}
		if startLine = false; keep {
			to = append(to, line...)
		}
	}
	return to
}

// parserInput passes the data of a connection to net/http.
type parserInput struct {
	buffer *bufio.Reader // reads data
	data   []byte
	head   []byte              // memory for data
	wait   func(struct{}) bool // returns when there is more data, or false; nil if no more follows
}

var parserInputs = sync.Pool{New: func() any {
	in := &parserInput{}
	in.buffer = bufio.NewReader(in)
	return in
}}

// Read implements io.Reader.
func (in *parserInput) Read(b []byte) (int, error) {
	if len(in.data) == 0 && (in.wait == nil || !in.wait(struct{}{})) {
		return 0, io.ErrUnexpectedEOF
	}
	n := copy(b, in.data)
	in.data = in.data[n:]
	return n, nil
}

func (in *parserInput) unread() int { return in.buffer.Buffered() + len(in.data) }

func (in *parserInput) release() {
	in.data, in.wait = nil, nil
	in.buffer.Reset(in)
	parserInputs.Put(in)
}

// chunkedBody reads a body with chunks in a coroutine: net/http's reader cannot continue after its input has run out.
type chunkedBody struct {
	in     *parserInput
	resume func() (struct{}, bool)
	stop   func()
	unread int   // bytes after the body, once it has ended
	err    error // the same
}

func newChunkedBody(in *parserInput, body io.Reader) *chunkedBody {
	c := &chunkedBody{in: in}
	c.resume, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer in.release()
		in.wait = yield
		_, c.err = io.Copy(io.Discard, body)
		c.unread = in.unread()
	})
	return c
}

// consume returns the data after the body, once that has ended.
func (c *chunkedBody) consume(data []byte) (rest []byte, ended bool, err error) {
	c.in.data = data
	if _, waits := c.resume(); waits {
		return nil, false, nil
	}
	if c.err != nil || c.unread > len(data) {
		return nil, true, errNotFollowed
	}
	return data[len(data)-c.unread:], true, nil
}
