package httpconn

import (
	"context"
	"io"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
	"sync"
)

// parse returns the request that text consists of, as http.ReadRequest would. It returns nil for everything unusual: other
// requests, parts of one, or more than one.
func parse(ctx context.Context, text string) *http.Request {
	head, body, complete := strings.Cut(text, "\r\n\r\n")
	if !complete {
		return nil
	}
	line, fields, _ := strings.Cut(head, "\r\n")
	method, target, _ := strings.Cut(line, " ")
	target, version, _ := strings.Cut(target, " ")
	if version != "HTTP/1.1" || !isMethod(method) {
		return nil
	}
	r := http.Request{Method: method, RequestURI: target, Proto: version, ProtoMajor: 1, ProtoMinor: 1, Body: http.NoBody}
	if r.URL = parseTarget(target); r.URL == nil || !readHeader(&r, fields) || int(r.ContentLength) != len(body) {
		return nil
	}
	if body != "" {
		r.Body = &requestBody{text: body}
	}
	return r.WithContext(ctx)
}

// requestBody can be read by several goroutines, as that of net/http: an http.Transport that forwards the request can still read it
// after the handler has returned.
type requestBody struct {
	mu   sync.Mutex
	text string // not yet read
}

// Read implements io.Reader.
func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.text == "" {
		return 0, io.EOF
	}
	n := copy(p, b.text)
	b.text = b.text[n:]
	return n, nil
}

// Close implements io.Closer.
func (b *requestBody) Close() error { return nil }

func isMethod(name string) bool {
	switch name {
	case http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete:
		return true
	}
	return false
}

// parseTarget returns the URL of a request line, nil if it is not a valid path.
func parseTarget(target string) *url.URL {
	if !strings.HasPrefix(target, "/") {
		return nil
	}
	for i := range len(target) {
		if !plainPath[target[i]] {
			u, err := url.ParseRequestURI(target)
			if err != nil {
				return nil
			}
			return u
		}
	}
	return &url.URL{Path: target}
}

// readHeader reads the header fields of r.
func readHeader(r *http.Request, fields string) bool {
	values := make([]string, strings.Count(fields, "\r\n")+1) // one allocation for all
	r.Header = make(http.Header, len(values))
	for fields != "" {
		var line string
		line, fields, _ = strings.Cut(fields, "\r\n")
		name, value, found := strings.Cut(line, ":")
		if !found || name == "" || !only(&nameBytes, name) {
			return false
		}
		value = strings.Trim(value, " \t")
		if !only(&valueBytes, value) {
			return false
		}
		name = textproto.CanonicalMIMEHeaderKey(name)
		if r.Header[name] != nil {
			return false
		}
		switch name {
		case "Host":
			if r.Host != "" || value == "" || !only(&hostBytes, value) {
				return false
			}
			r.Host = value
			continue
		case "Content-Length":
			n, err := strconv.ParseUint(value, 10, 16)
			if err != nil || value[0] == '+' {
				return false
			}
			r.ContentLength = int64(n)
		case "Connection":
			if !strings.EqualFold(value, "keep-alive") {
				return false
			}
		case "Transfer-Encoding", "Trailer", "Te", "Expect", "Upgrade", "Pragma":
			return false
		}
		values[0] = value
		r.Header[name], values = values[:1:1], values[1:]
	}
	return r.Host != ""
}

// only reports whether all bytes of text are in the set.
func only(set *[256]bool, text string) bool {
	for i := range len(text) {
		if !set[text[i]] {
			return false
		}
	}
	return true
}

const alphanumeric = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

var (
	plainPath  = setOf(alphanumeric + "/-_.~") // a path that is equal to its encoded form, without a query
	nameBytes  = setOf(alphanumeric + "-_")
	hostBytes  = setOf(alphanumeric + "-_.:[]")
	valueBytes = printable()
)

func setOf(text string) (set [256]bool) {
	for i := range len(text) {
		set[text[i]] = true
	}
	return set
}

func printable() (set [256]bool) {
	for b := ' '; b <= '~'; b++ {
		set[b] = true
	}
	return set
}
