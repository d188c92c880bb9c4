package httpconn

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/testkit"
)

// handler shows what it gets, and answers in the ways that handlers do.
func handler(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("X-Request", fmt.Sprintf("%s %s %q %d %v", r.Method, r.URL, body, len(r.Header), r.Context().Value(http.ServerContextKey) != nil))
	switch r.URL.Path {
	case "/none":
		w.WriteHeader(http.StatusNoContent)
	case "/empty":
	case "/error":
		http.Error(w, "no", http.StatusTeapot)
	case "/sniffed":
		_, _ = io.WriteString(w, "<html>")
	case "/long":
		for range 40 {
			_, _ = w.Write(bytes.Repeat([]byte("0123456789"), 500))
		}
	case "/sized":
		w.Header().Set("Content-Length", "200000")
		_, _ = w.Write(make([]byte, 150_000))
		_, _ = w.Write(make([]byte, 50_000))
	case "/short":
		w.Header().Set("Content-Length", "5")
		_, _ = io.WriteString(w, "ab")
	case "/excess":
		w.Header().Set("Content-Length", "2")
		_, _ = io.WriteString(w, "ab")
		_, err := io.WriteString(w, "HTTP/1.1 200 OK\r\n\r\n")
		if !errors.Is(err, http.ErrContentLength) {
			panic(err)
		}
	case "/late-length":
		w.WriteHeader(http.StatusOK)
		w.Header().Set("Content-Length", "5")
		_, _ = io.WriteString(w, "ab")
	case "/removed-length":
		w.Header().Set("Content-Length", "2")
		w.WriteHeader(http.StatusOK)
		w.Header().Del("Content-Length")
		_, _ = io.WriteString(w, "ab")
	case "/encoding":
		w.Header().Set("Transfer-Encoding", "chunked")
		w.Header().Set("Content-Type", "a/b")
		_, _ = io.WriteString(w, "ab")
		_ = http.NewResponseController(w).Flush()
	case "/none-sized":
		w.Header().Set("Content-Length", "0")
		w.WriteHeader(http.StatusNoContent)
	case "/untyped":
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, "<ht")
		_, _ = io.WriteString(w, "ml>")
	case "/compressed":
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = io.WriteString(w, "\x1f\x8b\x08")
	case "/flushed":
		_, _ = io.WriteString(w, "a")
		_ = http.NewResponseController(w).Flush()
		_, _ = io.WriteString(w, "b")
	case "/split":
		w.Header().Set("X-Split", "a\r\nb: c")
		w.Header()["Bad name"] = []string{"a"}
	case "/close":
		w.Header().Set("Connection", "close")
	case "/abort":
		_, _ = io.WriteString(w, "a")
		panic(http.ErrAbortHandler)
	case "/panic":
		panic("oh")
	}
}

// start serves h on loopback until the end of the test.
func start(t *testing.T, h *http.Server, secure *tls.Config) (*Server, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	if secure != nil {
		l = tls.NewListener(l, secure)
	}
	s, done := New(h), make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		_ = s.Close()
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			t.Errorf("Serve returned %v", err)
		}
	})
	return s, addr
}

// TestServer_AnswersLikeNetHTTP sends the same bytes to both.
func TestServer_AnswersLikeNetHTTP(t *testing.T) {
	quiet := log.New(io.Discard, "", 0)
	peer := httptest.NewUnstartedServer(http.HandlerFunc(handler))
	peer.Config.ErrorLog = quiet
	peer.Start()
	defer peer.Close()
	_, addr := start(t, &http.Server{Handler: http.HandlerFunc(handler), ErrorLog: quiet}, nil)
	for _, path := range []string{"/none", "/empty", "/error", "/sniffed", "/long", "/sized", "/short", "/excess", "/late-length", "/removed-length", "/encoding", "/none-sized", "/untyped", "/compressed", "/flushed", "/split", "/close", "/abort", "/panic", "/a?b=c"} {
		for _, request := range []string{
			"GET %s HTTP/1.1\r\nHost: a\r\n\r\n",
			"PUT %s HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\nab",
			"GET %s HTTP/1.0\r\n\r\n",
			"HEAD %s HTTP/1.1\r\nHost: a\r\n\r\n",
			"GET %[1]s HTTP/1.1\r\nHost: a\r\n\r\nGET %[1]s HTTP/1.1\r\nHost: a\r\n\r\n",
			"PUT %s HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n",
			"GET %s HTTP/1.1\r\n\r\n",
		} {
			text := fmt.Sprintf(request, path)
			want, got := answers(t, peer.Listener.Addr().String(), text), answers(t, addr, text)
			if got != want {
				t.Errorf("%q:\n%.600s\nwant\n%.600s", text, got, want)
			}
		}
	}
}

// answers returns the responses to a request, and to a second one on the same connection.
func answers(t *testing.T, addr, request string) string {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	in, all := bufio.NewReader(c), ""
	for _, text := range []string{request, "GET /last HTTP/1.1\r\nHost: a\r\n\r\n"} {
		_, _ = io.WriteString(c, text)
		for range strings.Count(text, "GET ") + strings.Count(text, "PUT ") + strings.Count(text, "HEAD ") {
			r, err := http.ReadResponse(in, &http.Request{Method: strings.Fields(text)[0]})
			if err != nil {
				return all + "end"
			}
			body, err := io.ReadAll(r.Body)
			r.Header.Del("Date")
			all += fmt.Sprintln(r.Status, r.Proto, r.Header, len(body), r.Close, err != nil, string(body[:min(len(body), 40)]))
		}
	}
	return all
}

func TestServer_TLS(t *testing.T) {
	cert := testkit.Certificate(t, x509.Certificate{DNSNames: []string{"localhost"}}, nil)
	secure := &tls.Config{Certificates: []tls.Certificate{*cert}, NextProtos: []string{"h2", "http/1.1"}}
	h := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Proto, r.TLS != nil && r.TLS.HandshakeComplete)
	})}
	_, addr := start(t, h, secure)
	for _, http2 := range []bool{false, true} {
		transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: http2}
		for _, body := range []string{"", strings.Repeat("a", 10_000), ""} { // the second continues with net/http
			r, err := (&http.Client{Transport: transport}).Post("https://"+addr, "text/plain", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			text, _ := io.ReadAll(r.Body)
			_ = r.Body.Close()
			want := "HTTP/1.1true"
			if http2 {
				want = "HTTP/2.0true"
			}
			if string(text) != want {
				t.Errorf("got %q, want %q", text, want)
			}
		}
		transport.CloseIdleConnections()
	}
}

// blocking has a handler that waits for the end of its request or of the test.
func blocking(t *testing.T) (s *Server, addr string, begun chan context.Context, release chan struct{}) {
	t.Helper()
	begun, release = make(chan context.Context, 1), make(chan struct{})
	h := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begun <- r.Context()
		select {
		case <-r.Context().Done():
		case <-release:
		}
		_, _ = io.WriteString(w, "done")
	})}
	s, addr = start(t, h, nil)
	return s, addr, begun, release
}

func TestServer_ClientDisconnects(t *testing.T) {
	_, addr, begun, _ := blocking(t)
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.WriteString(c, plain)
	ctx := <-begun
	_ = c.Close()
	<-ctx.Done()
}

func TestServer_ShutdownWaitsForRequests(t *testing.T) {
	s, addr, begun, release := blocking(t)
	waiting, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	unused, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer unused.Close()
	_, _ = io.WriteString(waiting, plain)
	<-begun
	done := make(chan error, 1)
	go func() { done <- s.Shutdown(t.Context()) }()
	if n, err := unused.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Error("the idle connection stays open")
	}
	select {
	case err := <-done:
		t.Fatalf("Shutdown returned %v during a request", err)
	default:
	}
	close(release)
	r, err := http.ReadResponse(bufio.NewReader(waiting), nil)
	if err != nil {
		t.Fatal(err)
	}
	if body, _ := io.ReadAll(r.Body); string(body) != "done" || !r.Close {
		t.Errorf("got %q, close %v", body, r.Close)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestServer_ResponseKeptByHandler uses a response while another client's request is handled.
func TestServer_ResponseKeptByHandler(t *testing.T) {
	var kept http.ResponseWriter
	_, addr := start(t, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if kept == nil {
			kept = w
			return
		}
		kept.Header().Set("X-Secret", "a")
		if err := http.NewResponseController(kept).SetWriteDeadline(time.Now()); err != nil {
			t.Error(err)
		}
	})}, nil)
	for range 2 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(c, plain)
		r, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if r.Header.Get("X-Secret") != "" {
			t.Error("the header of another client's response was sent")
		}
		_ = c.(*net.TCPConn).CloseWrite()
		_, _ = io.Copy(io.Discard, c) // until the server has finished the request
		_ = c.Close()
	}
}

func TestServer_BodyReadByTwoGoroutines(t *testing.T) {
	_, addr := start(t, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		other := make(chan int64)
		go func() {
			n, _ := io.Copy(io.Discard, r.Body)
			other <- n
		}()
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n+<-other)
	})}, nil)
	r, err := http.Post("http://"+addr, "text/plain", strings.NewReader("0123456789"))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if text, _ := io.ReadAll(r.Body); string(text) != "10" {
		t.Errorf("%s bytes were read", text)
	}
}

// slowClose is a listener for connections whose Close waits for the client, as over TLS.
type slowClose struct {
	net.Listener
	closing chan<- struct{}
	release <-chan struct{}
}

type slowConn struct {
	net.Conn
	from slowClose
}

func (l slowClose) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return slowConn{c, l}, err
}

func (c slowConn) Close() error {
	c.from.closing <- struct{}{}
	<-c.from.release
	return c.Conn.Close()
}

// TestServer_CloseWaitsForClient has two clients that delay Close: the limits of the second apply nevertheless.
func TestServer_CloseWaitsForClient(t *testing.T) {
	for _, shutdown := range []bool{false, true} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		h := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(handler)}
		if shutdown {
			h.ReadHeaderTimeout = 0
		}
		s, closing, release, done := New(h), make(chan struct{}), make(chan struct{}), make(chan error, 1)
		go func() { _ = s.Serve(slowClose{l, closing, release}) }()
		for range 2 {
			c, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if shutdown { // a response shows that the connection was accepted
				_, _ = io.WriteString(c, plain)
				if _, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil {
					t.Fatal(err)
				}
			}
		}
		if shutdown {
			go func() { done <- s.Shutdown(t.Context()) }()
		}
		<-closing
		<-closing
		close(release)
		if !shutdown {
			done <- s.Shutdown(t.Context())
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

func TestServer_CloseCancelsRequests(t *testing.T) {
	s, addr, begun, _ := blocking(t)
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = io.WriteString(c, plain)
	ctx := <-begun
	_ = s.Close()
	if ctx.Err() == nil {
		t.Error("the request continues")
	}
}

// TestConn_LimitOfEarlierRequest checks the limits after a request was read and before its own limit is set.
func TestConn_LimitOfEarlierRequest(t *testing.T) {
	client, nc := net.Pipe()
	defer client.Close()
	go func() { _, _ = io.Copy(io.Discard, client) }()
	s := New(&http.Server{WriteTimeout: time.Second, Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})})
	s.setDate()
	c := &conn{Conn: nc, server: s, ctx: t.Context(), header: http.Header{}}
	for range 2 {
		c.state.Store(busy)
		c.check(s.now.Add(1000))
		in := new(input)
		if !c.answer(in, copy(in[:], plain)) {
			t.Fatal("the connection was closed")
		}
	}
}

func TestServer_TimeLimits(t *testing.T) {
	canceled := make(chan struct{})
	h := &http.Server{ReadHeaderTimeout: time.Second, IdleTimeout: time.Second, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/wait" {
			<-r.Context().Done()
			close(canceled)
		}
	}), WriteTimeout: time.Second}
	_, addr := start(t, h, nil)
	for name, text := range map[string]string{"without a request": "", "idle": "GET / HTTP/1.1\r\nHost: a\r\n\r\n", "without an answer": "GET /wait HTTP/1.1\r\nHost: a\r\n\r\n"} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(c, text)
		if _, err := io.Copy(io.Discard, c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		_ = c.Close()
	}
	<-canceled
}

func TestServer_HandshakeTimeout(t *testing.T) {
	cert := testkit.Certificate(t, x509.Certificate{DNSNames: []string{"localhost"}}, nil)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{*cert}})
	if err != nil {
		t.Fatal(err)
	}
	s := New(&http.Server{Handler: http.HandlerFunc(handler), ReadHeaderTimeout: time.Hour})
	s.HandshakeTimeout = time.Second
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	defer func() {
		_ = s.Close()
		<-done
	}()
	open, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	silent, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if _, err := io.Copy(io.Discard, silent); err != nil {
		t.Errorf("without a handshake: %v", err)
	}
	_, _ = io.WriteString(open, "GET /empty HTTP/1.1\r\nHost: a\r\n\r\n")
	if resp, err := http.ReadResponse(bufio.NewReader(open), nil); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("a request after the time for a handshake: %v, %v", resp, err)
	}
}
