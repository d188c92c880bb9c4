package httpconn

import (
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// maxWhole is the maximum size of a body that is sent at once with the header. A longer body is sent in parts, in chunks if its length
// is unknown.
const maxWhole = 64 << 10

// response is the http.ResponseWriter for a request. It is not reused: goroutines that a handler has started can still set deadlines
// when it has returned, such as an http.Transport that reads the body.
type response struct {
	conn    *conn
	header  http.Header
	code    int   // 0 before WriteHeader
	length  int64 // Content-Length of the handler, otherwise -1
	written int64 // bytes of the body
	typed   bool  // the handler has set the Content-Type, or it cannot be detected
	closing bool  // the connection ends with the response
	sent    bool  // the header was sent
	chunked bool
	err     error   // of the connection
	output  *output // nil before WriteHeader, so that a blocked query has none
	current Current // see Repeat
}

// output has the buffers for a response.
type output struct {
	out   []byte // the header, and what is sent with it
	body  []byte // not yet sent
	date  int    // position of the server's Date header in out, 0 without
	names []string
}

var outputs = sync.Pool{New: func() any { return new(output) }}

// release returns the buffers of a response whose handler has ended.
func (w *response) release() {
	if o := w.output; o != nil && cap(o.out)+cap(o.body) <= 4*maxWhole {
		*o = output{out: o.out[:0], body: o.body[:0], names: o.names[:0]}
		outputs.Put(o)
	}
	w.output = nil
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter. Later changes of the header have no effect.
func (w *response) WriteHeader(code int) {
	if w.code != 0 || code < http.StatusOK { // informational responses are optional
		return
	}
	w.code = code
	w.length = contentLength(w.header)
	w.typed = w.header["Content-Type"] != nil || w.header["Content-Encoding"] != nil
	w.closing = w.header["Connection"] != nil
	o, _ := outputs.Get().(*output)
	w.output = o
	o.out = appendStatus(o.out, code)
	for name := range w.header {
		if only(&nameBytes, name) && name != "Content-Length" && name != "Transfer-Encoding" { // see endHeader
			o.names = append(o.names, name)
		}
	}
	slices.Sort(o.names)
	for _, name := range o.names {
		for _, value := range w.header[name] {
			o.out = append(append(o.out, name...), ": "...)
			o.out = append(appendValue(o.out, value), "\r\n"...)
		}
	}
	if w.header["Date"] == nil {
		o.date = len(o.out)
		o.out = append(o.out, *w.conn.server.date.Load()...)
	}
}

// contentLength returns the length that a handler has set, -1 without a valid one.
func contentLength(h http.Header) int64 {
	if values := h["Content-Length"]; len(values) > 0 {
		if n, err := strconv.ParseUint(values[0], 10, 63); err == nil {
			return int64(n)
		}
	}
	return -1
}

func appendStatus(b []byte, code int) []byte {
	if code == http.StatusOK {
		return append(b, "HTTP/1.1 200 OK\r\n"...)
	}
	b = strconv.AppendInt(append(b, "HTTP/1.1 "...), int64(code), 10)
	return append(append(append(b, ' '), http.StatusText(code)...), "\r\n"...)
}

// appendValue appends the value of a header field, with spaces for line breaks.
func appendValue(b []byte, value string) []byte {
	from := len(b)
	b = append(b, value...)
	for i := from; i < len(b); i++ {
		if b[i] == '\r' || b[i] == '\n' {
			b[i] = ' '
		}
	}
	return b
}

// Write implements io.Writer.
func (w *response) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if !hasBody(w.code) {
		return 0, http.ErrBodyNotAllowed
	}
	w.written += int64(len(p))
	if w.length >= 0 && w.written > w.length { // the client would read the rest as the next response
		return 0, http.ErrContentLength
	}
	o := w.output
	o.body = append(o.body, p...)
	if len(o.body) > maxWhole {
		w.flush()
	}
	return len(p), w.err
}

func hasBody(code int) bool { return code != http.StatusNoContent && code != http.StatusNotModified }

// FlushError is called by http.ResponseController.
func (w *response) FlushError() error {
	w.WriteHeader(http.StatusOK)
	w.flush()
	return w.err
}

// flush sends the header, if it was not sent, and the body so far.
func (w *response) flush() {
	w.endHeader()
	o := w.output
	if w.chunked && len(o.body) > 0 {
		o.out = append(strconv.AppendInt(o.out, int64(len(o.body)), 16), "\r\n"...)
		o.body = append(o.body, "\r\n"...)
	}
	w.send()
}

// endHeader appends the header fields that depend on the body, and the end of the header.
func (w *response) endHeader() {
	if w.sent {
		return
	}
	w.sent = true
	o := w.output
	if hasBody(w.code) {
		if !w.typed && len(o.body) > 0 {
			o.out = append(append(append(o.out, "Content-Type: "...), http.DetectContentType(o.body)...), "\r\n"...)
		}
		if w.chunked = w.length < 0; w.chunked {
			o.out = append(o.out, "Transfer-Encoding: chunked\r\n"...)
		} else {
			o.out = append(strconv.AppendInt(append(o.out, "Content-Length: "...), w.length, 10), "\r\n"...)
		}
	}
	if !w.closing && w.conn.server.stopping.Load() {
		w.closing = true
		o.out = append(o.out, "Connection: close\r\n"...)
	}
	o.out = append(o.out, "\r\n"...)
}

// finish sends the rest of the response to a request. It returns false if the connection cannot be used again.
func (w *response) finish(request string) bool {
	w.WriteHeader(http.StatusOK)
	if !w.sent && w.length < 0 {
		w.length = w.written
	}
	if w.current != nil && !w.sent {
		w.endHeader()
		w.keep(request)
	}
	w.flush()
	if w.chunked {
		w.output.out = append(w.output.out, "0\r\n\r\n"...)
		w.send()
	}
	complete := w.length < 0 || w.length == w.written || !hasBody(w.code)
	return w.err == nil && !w.closing && complete
}

// send writes what is in both buffers.
func (w *response) send() {
	o := w.output
	o.out = append(o.out, o.body...)
	if w.err == nil && len(o.out) > 0 {
		_, w.err = w.conn.Write(o.out)
	}
	o.out, o.body = o.out[:0], o.body[:0]
}

// SetReadDeadline is called by http.ResponseController. The whole request was read before the handler was called.
func (w *response) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline is called by http.ResponseController.
func (w *response) SetWriteDeadline(at time.Time) error {
	limit := int64(0)
	if !at.IsZero() {
		limit = w.conn.server.after(max(tick, time.Until(at)))
	}
	w.conn.busyLimit.Store(limit)
	return nil
}
