package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// cmdBackend starts an HTTP service that responds with a text, and sets a variable to its port: backend NAME TEXT.
func cmdBackend(ts *testscript.TestScript, neg bool, args []string) {
	refuseNegation(ts, neg)
	if len(args) != 2 {
		ts.Fatalf("usage: backend NAME TEXT")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, args[1]) })}
	go func() { _ = s.Serve(l) }()
	ts.Defer(func() { _ = s.Close() })
	ts.Setenv(args[0], fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
}

// cmdReaches requests a page until the response equals a text, or with ! until requests fail: reaches ADDRESS [TEXT].
func cmdReaches(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 2 && !(neg && len(args) == 1) {
		ts.Fatalf("usage: reaches ADDRESS TEXT, or ! reaches ADDRESS")
	}
	deadline := time.Now().Add(processTimeout)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		text, err := page(args[0])
		if neg && err != nil || !neg && err == nil && text == args[1] {
			return
		}
		if time.Now().After(deadline) {
			if neg {
				ts.Fatalf("SAFETY: after %v %s is still reachable: %q", processTimeout, args[0], text)
			}
			ts.Fatalf("after %v %s answers %q, %v", processTimeout, args[0], text, err)
		}
		<-tick.C
	}
}

// page requests a page over a new connection.
func page(address string) (string, error) {
	client := http.Client{Timeout: processTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + address)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// cmdHold opens a connection through which a request succeeds, or waits until the peer closes the connection: hold
// ADDRESS, ! hold.
func cmdHold(ts *testscript.TestScript, neg bool, args []string) {
	s := scriptStateOf(ts)
	if !neg {
		conn, err := net.Dial("tcp", args[0])
		ts.Check(err)
		ts.Defer(func() { _ = conn.Close() })
		_, err = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: held\r\n\r\n")
		ts.Check(err)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		ts.Check(err)
		_, err = io.Copy(io.Discard, resp.Body)
		ts.Check(err)
		s.held = conn
		return
	}
	ts.Check(s.held.SetReadDeadline(time.Now().Add(processTimeout)))
	if n, err := s.held.Read(make([]byte, 1)); err == nil || isTimeout(err) {
		ts.Fatalf("SAFETY: the connection goes on: %d bytes, %v", n, err)
	}
}

func isTimeout(err error) bool {
	timeout, ok := err.(net.Error)
	return ok && timeout.Timeout()
}
