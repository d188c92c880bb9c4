//go:build ci || release

package integration

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// rawMessage is an HTTP/1 message as it was sent. net/http would change the case and order of its fields.
type rawMessage struct {
	start            string
	header, trailers []string
	body             string
}

func (m *rawMessage) value(name string) string {
	for _, line := range m.header {
		if key, value, _ := strings.Cut(line, ":"); strings.EqualFold(key, name) {
			return strings.ToLower(strings.TrimSpace(value))
		}
	}
	return ""
}

// readFields reads lines up to an empty one.
func readFields(r *bufio.Reader) (lines []string, err error) {
	for {
		line, err := r.ReadString('\n')
		if line = strings.TrimRight(line, "\r\n"); err != nil || line == "" {
			return lines, err
		}
		lines = append(lines, line)
	}
}

func readHead(r *bufio.Reader) (rawMessage, error) {
	lines, err := readFields(r)
	if len(lines) == 0 {
		return rawMessage{}, cmp.Or(err, io.ErrUnexpectedEOF)
	}
	return rawMessage{start: lines[0], header: lines[1:]}, err
}

// readBody reads the body and the trailers. With untilClose a body without a length ends with the connection.
func (m *rawMessage) readBody(r *bufio.Reader, untilClose bool) (err error) {
	var body strings.Builder
	defer func() { m.body = body.String() }()
	if !strings.Contains(m.value("Transfer-Encoding"), "chunked") {
		if n, invalid := strconv.ParseInt(m.value("Content-Length"), 10, 64); invalid == nil {
			_, err = io.CopyN(&body, r, n)
		} else if untilClose {
			_, err = io.Copy(&body, r)
		}
		return err
	}
	for {
		var n int64
		line, err := r.ReadString('\n')
		if _, invalid := fmt.Sscanf(line, "%x", &n); cmp.Or(err, invalid) != nil {
			return cmp.Or(err, invalid)
		}
		if n == 0 {
			m.trailers, err = readFields(r)
			return err
		}
		if _, err := io.CopyN(&body, r, n); err != nil {
			return err
		}
		if _, err := readFields(r); err != nil {
			return err
		}
	}
}

// rawCall is the text of a request and of the application's responses to it.
type rawCall struct {
	request, response string
	halfClose         bool // the client closes its side after the request
}

// rawResult is what the application and the client have received.
type rawResult struct {
	requests, responses []rawMessage
	timedOut            bool
}

// rawApp is an application that sends the response of the current call. It serves one call at a time.
type rawApp struct {
	port int

	mu       sync.Mutex // guards the fields below
	response string
	requests []rawMessage
}

func newRawApp(t *testing.T) *rawApp {
	a := &rawApp{}
	a.port = serveTCP(t, "tcp", onLoopback(0), a.serve).(*net.TCPAddr).Port
	return a
}

func (a *rawApp) serve(c net.Conn) {
	for r := bufio.NewReader(c); ; {
		request, err := readHead(r)
		if err != nil {
			return
		}
		if request.value("Expect") == "100-continue" {
			_, _ = io.WriteString(c, "HTTP/1.1 100 Continue\r\n\r\n")
		}
		if request.readBody(r, false) != nil {
			return
		}
		a.mu.Lock()
		response := a.response
		a.requests = append(a.requests, request)
		a.mu.Unlock()
		_, _ = io.WriteString(c, response)
		if strings.Contains(response, "Connection: close") || strings.HasPrefix(response, "HTTP/1.1 101") {
			return
		}
	}
}

// call makes a call over a new connection to an address that leads to the application.
func (a *rawApp) call(address string, call rawCall) (out rawResult) {
	a.mu.Lock()
	a.response, a.requests = call.response, nil
	a.mu.Unlock()
	c, err := net.DialTimeout("tcp", address, soon)
	if err != nil {
		return out
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(soon))
	_, _ = io.WriteString(c, call.request) // a proxy may respond and close before it has read all
	if call.halfClose {
		_ = c.(*net.TCPConn).CloseWrite()
	}
	for r := bufio.NewReader(c); ; {
		response, err := readHead(r)
		if err != nil {
			out.timedOut = errors.Is(err, os.ErrDeadlineExceeded)
			break
		}
		status := response.status()
		if status >= 200 && status != 204 && status != 304 && !strings.HasPrefix(call.request, "HEAD ") {
			_ = response.readBody(r, true) // the bodies are compared
		}
		if out.responses = append(out.responses, response); status >= 200 || status == 101 {
			break
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	out.requests = a.requests
	return out
}

func (m *rawMessage) status() (n int) {
	_, _ = fmt.Sscanf(m.start, "%s %d", new(string), &n)
	return n
}

// status returns that of the last response, 0 without one.
func (r rawResult) status() int {
	if len(r.responses) == 0 {
		return 0
	}
	return r.responses[len(r.responses)-1].status()
}

// differences returns how a call through proxies differs from the direct one. Headers with a name in added may be added.
func differences(direct, proxied rawResult, added []string) string {
	if direct.status() != proxied.status() {
		return fmt.Sprintf("status %d", proxied.status())
	}
	if len(direct.requests) != len(proxied.requests) || len(direct.responses) != len(proxied.responses) {
		return fmt.Sprintf("%d requests and %d responses", len(proxied.requests), len(proxied.responses))
	}
	var all []string
	got := slices.Concat(proxied.requests, proxied.responses)
	for i, want := range slices.Concat(direct.requests, direct.responses) {
		if got[i].start != want.start {
			all = append(all, got[i].start)
		}
		if got[i].body != want.body {
			all = append(all, "another body")
		}
		header := slices.DeleteFunc(slices.Clone(got[i].header), func(line string) bool {
			name, _, _ := strings.Cut(line, ":")
			return slices.Contains(added, strings.ToLower(name)) && want.value(name) == ""
		})
		all = slices.Concat(all, changedLines(want.header, header), changedLines(want.trailers, got[i].trailers))
	}
	return strings.Join(all, " | ")
}

// changedLines returns the removed and added fields. Only the order of fields with the same name has a meaning.
func changedLines(want, got []string) (out []string) {
	byName := func(a, b string) int {
		x, _, _ := strings.Cut(a, ":")
		y, _, _ := strings.Cut(b, ":")
		return strings.Compare(strings.ToLower(x), strings.ToLower(y))
	}
	want, got = slices.SortedStableFunc(slices.Values(want), byName), slices.SortedStableFunc(slices.Values(got), byName)
	if slices.Equal(want, got) {
		return nil
	}
	for _, line := range want {
		if !slices.Contains(got, line) {
			out = append(out, "-"+line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			out = append(out, "+"+line)
		}
	}
	if len(out) == 0 {
		out = append(out, "another order")
	}
	return out
}
