//go:build linux && (ci || release)

package calls

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// Both sides use sockets, since HTTP libraries hide how a connection ends, and retry.

const opaquePrefix = "\x00"

// httpConn is either side of an HTTP/1 connection.
type httpConn struct {
	*net.TCPConn
	reader *bufio.Reader
	err    error // of the first failed read: the kernel reports a reset only once
}

func newHTTPConn(conn net.Conn) *httpConn {
	h := &httpConn{TCPConn: conn.(*net.TCPConn)}
	h.reader = bufio.NewReader(h)
	return h
}

func (h *httpConn) Read(p []byte) (n int, err error) {
	if h.err == nil {
		n, h.err = h.TCPConn.Read(p)
	}
	return n, h.err
}

func (h *httpConn) reset() {
	_ = h.SetLinger(0)
	_ = h.Close()
}

// prepare bounds the time of a call. For a slow reader it keeps the kernel from buffering the whole body.
func (h *httpConn) prepare(c *shapedCall) {
	_ = h.SetDeadline(time.Now().Add(hangTimeout))
	if c.SlowReader {
		_ = h.SetReadBuffer(200 * kib)
	}
}

// send writes a message, with one system call unless the writer is slow.
func (h *httpConn) send(c *shapedCall, head string, body []byte, tail string) error {
	parts := []net.Buffers{{[]byte(head), body, []byte(tail)}}
	if c.SlowWriter {
		inHead, inBody := c.id%len(head), len(body)/2
		parts = []net.Buffers{{[]byte(head[:inHead])}, {[]byte(head[inHead:]), body[:inBody]}, {body[inBody:], []byte(tail)}}
	}
	for i, part := range parts {
		if i > 0 {
			<-time.After(slowPause)
		}
		if _, err := part.WriteTo(h.TCPConn); err != nil {
			return err
		}
	}
	return nil
}

// ping makes a request that is not counted.
func (h *httpConn) ping(host string) ending {
	if _, err := fmt.Fprintf(h, "GET /ping HTTP/1.1\r\nHost: %s\r\n\r\n", host); err != nil {
		return endingOf(err)
	}
	response, err := http.ReadResponse(h.reader, nil)
	if err != nil {
		return endingOf(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		return ending(response.Status)
	}
	return reusable
}

func (p plan) connectionHeader() string {
	if p.KeepAlive {
		return ""
	}
	return "Connection: close\r\n"
}

// callHTTP makes a call on a new connection. Like most clients, it reads only after it has sent the whole request.
func (r route) callHTTP(c *shapedCall) result {
	conn, err := r.dial()
	if err != nil {
		return result{sent: endingOf(err)}
	}
	defer conn.Close()
	h := newHTTPConn(conn)
	h.prepare(c)

	got := result{sent: h.sendRequest(r, c)}
	if c.Abort == resetInRequest {
		select {
		case <-c.uploaded.done:
		case <-time.After(hangTimeout):
		}
		h.reset()
		return got
	}

	response, err := http.ReadResponse(h.reader, nil)
	if err != nil {
		got.response.end = endingOf(err)
		return got
	}
	defer response.Body.Close()
	got.status = response.StatusCode
	if got.status != http.StatusOK {
		text, _ := io.ReadAll(response.Body) // only for the message
		got.response.end = ending(text)
		return got
	}
	got.response = c.receive(response.Body, c.Download, c.downloaded)
	if got.response.end != complete {
		return got
	}

	if c.KeepAlive {
		got.connection = h.ping(r.host)
	} else {
		_, err := h.reader.ReadByte()
		got.connection = endingOf(err)
	}
	return got
}

func (h *httpConn) sendRequest(r route, c *shapedCall) ending {
	if c.Opaque && r.protocol == "tcp" {
		if _, err := io.WriteString(h, opaquePrefix); err != nil {
			return endingOf(err)
		}
	}
	if c.Reused {
		if end := h.ping(r.host); end != reusable {
			return end
		}
	}
	length := c.Upload
	if c.Abort == resetInRequest {
		length++
	}
	head := fmt.Sprintf("POST /%d HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n%s\r\n", c.id, r.host, length, c.connectionHeader())
	err := h.send(c, head, c.body(c.Upload), "")
	if err == nil && c.HalfClose {
		err = h.CloseWrite()
	}
	return endingOf(err)
}

// serve is the application's side of the connection.
func (h *httpConn) serve() {
	defer h.Close()
	for {
		_ = h.SetDeadline(time.Time{})
		request, err := http.ReadRequest(h.reader)
		if err != nil {
			return
		}
		c := beginRun(strings.TrimPrefix(request.URL.Path, "/"))
		if c == nil {
			_, _ = io.WriteString(h, "HTTP/1.1 204 No Content\r\n\r\n") // the next read has the error
			continue
		}
		h.prepare(c)
		h.serveCall(c, request.Body)
		c.served.set()
		if !c.KeepAlive {
			return
		}
	}
}

func (h *httpConn) serveCall(c *shapedCall, body io.Reader) {
	if c.Early != "" {
		h.sendResponse(c)
	}
	switch c.Early {
	case thenReset:
		h.reset()
		return
	case thenDiscard:
		_ = h.CloseWrite()
	}
	request := c.receive(body, c.Upload, c.uploaded)
	c.request.Store(&request)
	if c.Early != "" || request.end != complete {
		return
	}

	c.work()
	if c.Abort != resetBeforeResponse && c.Abort != closeBeforeResponse {
		h.sendResponse(c)
	}
	if c.Abort == resetInResponse || c.Abort == closeInResponse {
		<-c.downloaded.done
	}
	if c.Abort.resetsResponse() {
		h.reset()
	}
}

func (h *httpConn) sendResponse(c *shapedCall) {
	head := "HTTP/1.1 200 OK\r\n" + c.connectionHeader()
	var tail string
	switch {
	case c.Framing == untilClose:
		head += "\r\n"
	case c.Framing == chunked:
		head += fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n", c.Download)
		tail = "\r\n"
		if c.Abort == "" && c.Download > 0 {
			tail += "0\r\n\r\n"
		}
	case c.Abort != "":
		head += fmt.Sprintf("Content-Length: %d\r\n\r\n", c.Download+1)
	default:
		head += fmt.Sprintf("Content-Length: %d\r\n\r\n", c.Download)
	}
	_ = h.send(c, head, c.body(c.Download), tail) // the caller sees what is missing
}
