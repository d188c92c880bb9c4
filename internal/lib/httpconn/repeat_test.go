package httpconn

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// repeating has a handler that responds with the number of its call, and allows to repeat the response while current
// returns true.
func repeating(t *testing.T, current func() bool) (s *Server, addr string) {
	calls := atomic.Int64{}
	return start(t, &http.Server{WriteTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		Repeat(w, func(context.Context) bool { return current() })
		if r.URL.Path == "/long" {
			w.Header().Set("X-Long", strings.Repeat("a", maxRepeated))
		}
		if r.URL.Path == "/missing" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, calls.Add(1))
		if r.URL.Path == "/parts" {
			_ = http.NewResponseController(w).Flush()
		}
	})}, nil)
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// bodies returns the bodies of the responses to n equal requests.
func bodies(t *testing.T, c net.Conn, path string, n int) string {
	t.Helper()
	in, all := bufio.NewReader(c), ""
	for range n {
		fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path)
		r, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(r.Body)
		all += string(body) + " "
		if _, err := http.ParseTime(r.Header.Get("Date")); err != nil {
			t.Error(err)
		}
	}
	return all
}

func TestRepeat_WhileCurrent(t *testing.T) {
	outdated, panics := atomic.Bool{}, atomic.Bool{}
	_, addr := repeating(t, func() bool {
		if panics.Load() {
			panic("oh")
		}
		return !outdated.Load()
	})
	c := dial(t, addr)
	for _, step := range []struct{ path, want string }{
		{"/a", "1 2 2 2 "}, {"/b", "3 4 4 4 "}, {"/a", "2 2 2 2 "},
		{"/long", "5 6 7 8 "}, {"/missing", "9 10 11 12 "}, {"/parts", "13 14 15 16 "},
	} {
		if got := bodies(t, c, step.path, 4); got != step.want {
			t.Errorf("%s: got %s, want %s", step.path, got, step.want)
		}
	}
	outdated.Store(true)
	if got := bodies(t, c, "/a", 2); got != "17 18 " {
		t.Errorf("outdated: got %s", got)
	}
	outdated.Store(false)
	if got := bodies(t, c, "/a", 2); got != "18 18 " {
		t.Errorf("current again: got %s", got)
	}
	panics.Store(true)
	if got := bodies(t, c, "/a", 1); got != "19 " {
		t.Errorf("after a panic: got %s", got)
	}
}

// TestRepeat_Outdated repeats a request whose response cannot be repeated any more: it is checked once, and not kept.
func TestRepeat_Outdated(t *testing.T) {
	deleted, checks := atomic.Bool{}, atomic.Int64{}
	s, addr := start(t, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if deleted.Load() {
			http.NotFound(w, r)
			return
		}
		Repeat(w, func(context.Context) bool {
			checks.Add(1)
			return !deleted.Load()
		})
	})}, nil)
	c := dial(t, addr)
	bodies(t, c, "/a", 2)
	deleted.Store(true)
	bodies(t, c, "/a", 5)
	if n := checks.Load(); n != 1 || s.responses.size != 0 {
		t.Errorf("%d checks, and %d bytes are kept", n, s.responses.size)
	}
}

// TestRepeat_Incomplete ends a response before its Content-Length, after which the client gets no other response.
func TestRepeat_Incomplete(t *testing.T) {
	s, addr := start(t, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		Repeat(w, func(context.Context) bool { return true })
		w.Header().Set("Content-Length", "3")
		fmt.Fprint(w, "ab")
	})}, nil)
	for range 3 {
		c := dial(t, addr)
		_, _ = io.WriteString(c, "GET /a HTTP/1.1\r\nHost: a\r\n\r\n")
		if all, err := io.ReadAll(c); err != nil || !strings.HasSuffix(string(all), "ab") {
			t.Errorf("got %q, %v", all, err)
		}
	}
	if s.responses.size != 0 {
		t.Error("an incomplete response was kept")
	}
}

// TestRepeat_SlowClient sends equal requests without reading the responses.
func TestRepeat_SlowClient(t *testing.T) {
	checks := make(chan struct{}, 1)
	_, addr := start(t, &http.Server{WriteTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		Repeat(w, func(context.Context) bool {
			checks <- struct{}{}
			return true
		})
		_, _ = w.Write(make([]byte, maxRepeated-1000))
	})}, nil)
	c := dial(t, addr)
	bodies(t, c, "/a", 2)
	for {
		if _, err := io.WriteString(c, "GET /a HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
			return // the server has closed the connection
		}
		select {
		case <-checks:
		case <-time.After(100 * time.Millisecond): // the server waits for the client
		}
	}
}

// TestRepeat_Shutdown stops the server while a response is repeated.
func TestRepeat_Shutdown(t *testing.T) {
	waiting, release := make(chan struct{}), make(chan struct{})
	calls := atomic.Int64{}
	s, addr := repeating(t, func() bool {
		if calls.Add(1) == 2 {
			close(waiting)
			<-release
		}
		return true
	})
	c := dial(t, addr)
	bodies(t, c, "/a", 3)
	_, _ = io.WriteString(c, "GET /a HTTP/1.1\r\nHost: a\r\n\r\n")
	<-waiting
	done := make(chan error, 1)
	go func() { done <- s.Shutdown(t.Context()) }()
	for !s.stopping.Load() {
		runtime.Gosched()
	}
	close(release)
	if all, err := io.ReadAll(c); err != nil || !strings.HasSuffix(string(all), "\r\n\r\n2") {
		t.Errorf("got %q, %v", all, err)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestResponses_Limits(t *testing.T) {
	var all responses
	text := make([]byte, maxRepeated)
	for i := range 2 * maxCached / maxRepeated {
		request := fmt.Sprint(i)
		if all.keep(request, &repeated{text: text, used: int64(i % 2)}); all.find([]byte(request), int64(i%2)) == nil {
			t.Fatalf("response %d was not kept", i)
		}
	}
	if n := len(all.cached); all.size > maxCached || n < maxCached/maxRepeated-1 {
		t.Errorf("%d responses with %d bytes", n, all.size)
	}
	all.dropUnused(1)
	for request, r := range all.cached {
		if r.used < 1 {
			t.Errorf("response %s is left", request)
		}
	}
	if all.dropUnused(2); all.cached != nil || all.size != 0 {
		t.Errorf("%d responses with %d bytes are left", len(all.cached), all.size)
	}
}
