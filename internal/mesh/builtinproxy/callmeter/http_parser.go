package callmeter

import (
	"bufio"
	"errors"
	"hash/maphash"
	"io"
	"iter"
	"net/http"
	"sync"
	"sync/atomic"
)

// UnreachedHeader is in Envoy's 503 for an application that does not listen. It has the identities of caller and callee.
const UnreachedHeader = "X-Lictor-Unreached"

var errNotFollowed = errors.New("the data is not a sequence of HTTP/1 messages")

// head is what matters of the start line and the headers of a message.
type head struct {
	status    int
	length    int64 // of the body; -1 if it has chunks or ends with the connection
	chunked   bool
	closes    bool   // the connection ends after this exchange
	unreached string // the value of UnreachedHeader
}

// headParser remembers recent results, for all connections. The relevant lines of most heads equal those of an earlier one, and
// net/http allocates a kilobyte for each.
type headParser struct {
	parse  func([]byte) (head, error)
	recent [256]atomic.Pointer[parsedHead] // by the hash of the text
}

type parsedHead struct {
	head
	text string
}

// maxRemembered is several times the usual length of the relevant lines.
const maxRemembered = 256

var (
	requestHeads  = headParser{parse: parseRequest}
	responseHeads = headParser{parse: parseResponse}
	headSeed      = maphash.MakeSeed()
)

func (p *headParser) head(text []byte) (head, error) {
	slot := &p.recent[maphash.Bytes(headSeed, text)%uint64(len(p.recent))]
	if last := slot.Load(); last != nil && last.text == string(text) {
		return last.head, nil
	}
	h, err := p.parse(text)
	if err == nil && len(text) <= maxRemembered {
		slot.Store(&parsedHead{head: h, text: string(text)})
	}
	return h, err
}

func parseRequest(text []byte) (head, error) {
	in := newParserInput(text)
	defer in.release()
	r, err := http.ReadRequest(in.buffer)
	if err != nil {
		return head{}, err
	}
	return head{length: r.ContentLength, chunked: r.ContentLength < 0, closes: r.Close}, nil
}

// parseResponse parses the head of a response. The length is that for a GET.
func parseResponse(text []byte) (head, error) {
	in := newParserInput(text)
	defer in.release()
	r, err := http.ReadResponse(in.buffer, withoutBody) //nolint:bodyclose // Close would read the body
	if err != nil {
		return head{}, err
	}
	h := head{status: r.StatusCode, closes: r.Close, unreached: r.Header.Get(UnreachedHeader)}
	if h.status != http.StatusNoContent && h.status != http.StatusNotModified {
		h.length = r.ContentLength
		h.chunked = len(r.TransferEncoding) > 0
	}
	return h, nil
}

// withoutBody keeps net/http from taking a missing length for a close, which it is not after a HEAD.
var withoutBody = &http.Request{Method: http.MethodHead}

// parserInput passes the data of a connection to net/http.
type parserInput struct {
	buffer *bufio.Reader // reads data
	data   []byte
	wait   func(struct{}) bool // returns when there is more data, or false; nil if no more follows
}

var parserInputs = sync.Pool{New: func() any {
	in := &parserInput{}
	in.buffer = bufio.NewReader(in)
	return in
}}

func newParserInput(data []byte) *parserInput {
	in := parserInputs.Get().(*parserInput)
	in.data = data
	return in
}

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

// chunkedStart makes net/http return a reader for chunks and trailers.
var chunkedStart = []byte("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")

func newChunkedBody() *chunkedBody {
	in := newParserInput(chunkedStart)
	response, _ := http.ReadResponse(in.buffer, nil) //nolint:bodyclose // the head is valid, and Close would read the body
	body := response.Body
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
