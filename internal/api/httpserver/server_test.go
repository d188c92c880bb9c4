//go:build ci || release

package httpserver_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/tier"
)

// send writes raw to a server and returns the first answer.
func send(t *testing.T, addr, raw string) (*http.Response, string, error) {
	t.Helper()
	return exchange(t, addr, raw, false)
}

// exchange sends raw and returns the response. With end, the client then closes its direction of the connection: without
// it, the server waits for the rest of a long body until the timeout.
func exchange(t *testing.T, addr, raw string, end bool) (*http.Response, string, error) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	routestest.Check(t, conn.SetDeadline(time.Now().Add(routestest.Timeout)))
	_, unsent := io.WriteString(conn, raw) // a server that refuses may not read to the end
	if end {
		_ = conn.(*net.TCPConn).CloseWrite()
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return nil, "", errors.Join(err, unsent)
	}
	return resp, routestest.Text(resp.Body), nil
}

func TestCVE_2025_11374_HostileBodies(t *testing.T) {
	tier.In(t, "ci:long")
	addr := routestest.NewWorld(t).Listen(httpserver.Limits{})
	impatient := routestest.NewWorld(t, func(a *routestest.Served) { a.SetBodyTimeout(50 * time.Millisecond) }).Listen(httpserver.Limits{})
	const head = "PUT /v1/acl/policy HTTP/1.1\r\nHost: x\r\nX-Consul-Token: " + routestest.Management + "\r\n"
	const login = "POST /v1/acl/login HTTP/1.1\r\nHost: x\r\n"
	chunk := func(n int) string { return fmt.Sprintf("%x\r\n%s\r\n", n, strings.Repeat(" ", n)) }
	for _, c := range []struct{ name, addr, raw, want string }{
		{"as large as allowed", addr, head + length(httpserver.MaxBody, `{"Name":"p"}`), "200"},
		{"a byte above the maximum", addr, head + length(httpserver.MaxBody+1, `{"Name":"p"}`), "413 Request body too large, max size: 65536 bytes"},
		{"announces a terabyte", addr, head + "Content-Length: 1000000000000\r\n\r\n{}", "413 Request body too large"},
		{"more than announced is another request", addr, head + "Content-Length: 2\r\nConnection: close\r\n\r\n{} rubbish", "400 Invalid Policy: no Name is set"},
		{"less than announced", impatient, head + "Content-Length: 100\r\n\r\n{}", "400 Failed to read request body"},
		{"chunks that stop", impatient, head + "Transfer-Encoding: chunked\r\n\r\n" + chunk(10), "400 Failed to read request body"},
		{"chunks and a length", addr, head + "Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n2\r\n{}\r\n0\r\n\r\n", "400 Invalid Policy: no Name is set"},
		{"two lengths", addr, head + "Content-Length: 2\r\nContent-Length: 3\r\n\r\n{}}", "400"},
		{"nothing after the header", impatient, login + "Content-Length: 10\r\n\r\n", "400 Failed to read request body"},
		{"a login may be larger", addr, login + length(httpserver.MaxLoginBody, `{"AuthMethod":"x"}`), `403 ACL not found: auth method "x" not found`},
		{"a login has its limit too", addr, login + length(httpserver.MaxLoginBody+1, `{"AuthMethod":"x"}`), "413 Request body too large, max size: 131072 bytes"},
		{"deep", addr, login + exact(strings.Repeat("[", 100_000)), "400 Failed to decode request body: json: nested more than 32 levels deep"},
		{"on an unknown path", impatient, "PUT /v1/nope HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n", "404"},
		{"a huge header", addr, "GET /v1/status/leader HTTP/1.1\r\nHost: x\r\nX-A: " + strings.Repeat("a", 80<<10) + "\r\n\r\n", "431"},
	} {
		t.Run(c.name, func(t *testing.T) {
			resp, body, err := send(t, c.addr, c.raw)
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(resp.StatusCode, " ", body); !strings.HasPrefix(got, c.want) {
				t.Fatalf("got %.200s, want %s", got, c.want)
			}
		})
	}
	endless := head + "Transfer-Encoding: chunked\r\n\r\n" + strings.Repeat(chunk(8192), 9)
	if resp, body, err := exchange(t, addr, endless, true); err != nil || resp.StatusCode != http.StatusRequestEntityTooLarge || !strings.HasPrefix(body, "Request body too large") {
		t.Errorf("endless chunks: %v, %v, %.200s", err, resp, body)
	}
}

// Clients send the whole body before they read the response, and a busy one takes seconds for it.
func TestServer_UnreadBody(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		name, method, target, token string
		size, code                  int
	}{
		{"too large", "PUT", "/v1/acl/policy", routestest.Management, 3 * httpserver.MaxBody, http.StatusRequestEntityTooLarge},
		{"key above the limit", "PUT", "/v1/kv/x", routestest.Management, 512<<10 + 1, http.StatusRequestEntityTooLarge},
		{"transaction of several MiB", "PUT", "/v1/txn", routestest.Management, 4 << 20, http.StatusRequestEntityTooLarge},
		{"login above the limit", "POST", "/v1/acl/login", "", httpserver.MaxLoginBody + 1, http.StatusRequestEntityTooLarge},
		{"login of 1 MiB", "POST", "/v1/acl/login", "", 1 << 20, http.StatusRequestEntityTooLarge},
		{"without permission", "PUT", "/v1/kv/x", "", 512 << 10, http.StatusForbidden},
		{"unknown token", "PUT", "/v1/kv/x", "8a0a0f6e-0000-4000-8000-00000000dead", 512 << 10, http.StatusForbidden},
		{"snapshot without permission", "PUT", "/v1/snapshot", "", 1 << 20, http.StatusForbidden},
		{"unknown path", "PUT", "/v1/nope", "", 512 << 10, http.StatusNotFound},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := routestest.NewWorld(t)
				conn := serveConn(t, w)
				_, err := fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: x\r\nX-Consul-Token: %s\r\nContent-Length: %d\r\n\r\n", tc.method, tc.target, tc.token, tc.size)
				routestest.Check(t, err)
				for _, part := range []int{tc.size / 2, tc.size - tc.size/2} {
					time.Sleep(3 * time.Second) // of the bubble's clock
					if _, err := conn.Write(make([]byte, part)); err != nil {
						t.Fatalf("send the body: %v", err)
					}
				}
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				routestest.Check(t, err)
				if body := routestest.Text(resp.Body); resp.StatusCode != tc.code {
					t.Errorf("got %d %s, want %d", resp.StatusCode, body, tc.code)
				}
			})
		})
	}
}

// The time for an unread body is limited, and none is read of a body that is much too long.
func TestAttack_UnreadBodyWithoutEnd(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		name, header string
		most         time.Duration
	}{
		{"announced but not sent", "Content-Length: 1000000", 10 * time.Second},
		{"chunks that stop", "Transfer-Encoding: chunked", 10 * time.Second},
		{"a terabyte", "Content-Length: 1000000000000", 0},
		{"100-continue", "Expect: 100-continue\r\nContent-Length: 1000000", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := routestest.NewWorld(t)
				conn := serveConn(t, w)
				begun := time.Now()
				_, err := fmt.Fprintf(conn, "PUT /v1/nope HTTP/1.1\r\nHost: x\r\n%s\r\n\r\n", tc.header)
				routestest.Check(t, err)
				resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
				routestest.Check(t, err)
				if took := time.Since(begun); resp.StatusCode != http.StatusNotFound || took > tc.most {
					t.Errorf("%d after %v", resp.StatusCode, took)
				}
			})
		})
	}
}

func TestQuery_Parameters(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	for n, code := range map[int]int{256: http.StatusOK, 257: http.StatusBadRequest} { // as docs/reference/limits.md has it
		if rec := w.Call("GET", "/v1/status/leader?a"+strings.Repeat("&a", n-1), "", routestest.AsManagement); rec.Code != code {
			t.Errorf("%d parameters: %d %s", n, rec.Code, rec.Body)
		}
	}
}

// length is the rest of a request whose body is n bytes: value, then space.
func length(n int, value string) string { return exact(value + strings.Repeat(" ", n-len(value))) }

func exact(body string) string { return fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body) }

func TestServer_SlowHeader(t *testing.T) {
	tier.In(t, "ci:long")
	addr := routestest.NewWorld(t).Listen(httpserver.Limits{HeaderTimeout: 50 * time.Millisecond})
	if _, _, err := send(t, addr, "GET /v1/status/leader HTTP/1.1\r\nX-Slow:"); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection is still open: %v", err)
	}
}

// serveConn returns the client's end of a connection to a server of w, for a test in a bubble.
func serveConn(t *testing.T, w *routestest.World) net.Conn {
	l := make(oneConn, 1)
	srv := httpserver.NewServer(w.Handler, httpserver.Limits{}, w.API.Log)
	done := make(chan error, 1)
	go func() { done <- srv.Serve(l) }()
	conn, served := net.Pipe()
	l <- served
	t.Cleanup(func() {
		_, _ = conn.Close(), srv.Close()
		<-done
		time.Sleep(time.Second) // net/http waits before it closes a connection with an unread body
	})
	return conn
}

// oneConn accepts one connection.
type oneConn chan net.Conn

func (l oneConn) Accept() (net.Conn, error) {
	if conn, open := <-l; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l oneConn) Close() error   { close(l); return nil }
func (l oneConn) Addr() net.Addr { return &net.TCPAddr{} }

// A handler may take longer than the deadline of the body.
func TestServer_BodyDeadline(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		w := newTestRows(t, &handlerInput{}, func(r *httpserver.Request) (any, error) {
			select {
			case <-r.Context().Done():
				return nil, r.Context().Err()
			case <-time.After(2 * time.Minute): // of the bubble's clock
				return "done", nil
			}
		})
		conn := serveConn(t, w)
		in := bufio.NewReader(conn)
		for _, asked := range []string{"PUT /v1/open", "PUT /v1/long", "GET /v1/open"} { // the last does not read its body
			_, err := io.WriteString(conn, asked+" HTTP/1.1\r\nHost: x\r\n"+exact("{}"))
			routestest.Check(t, err)
			resp, err := http.ReadResponse(in, nil)
			routestest.Check(t, err)
			if body := routestest.Text(resp.Body); body != `"done"` {
				t.Errorf("%s: %s", asked, body)
			}
		}
	})
}

func TestCVE_2020_7219_ConnectionsPerClient(t *testing.T) {
	tier.In(t, "ci:long")
	addr := routestest.NewWorld(t).Listen(httpserver.Limits{MaxConnsPerClient: 2})
	ask := func() (net.Conn, error) {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		routestest.Check(t, conn.SetDeadline(time.Now().Add(routestest.Timeout)))
		_, _ = io.WriteString(conn, "GET /v1/status/leader HTTP/1.1\r\nHost: x\r\n\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%d %s", resp.StatusCode, routestest.Text(resp.Body))
		}
		return conn, err
	}
	first, err := ask()
	routestest.Check(t, err)
	second, err := ask()
	routestest.Check(t, err)
	third, err := ask()
	if err == nil || !strings.Contains(err.Error(), "429 Too many open connections from this address (limits.http_max_conns_per_client)") {
		t.Fatalf("a third connection is told %v", err)
	}
	_, _, _ = first.Close(), second.Close(), third.Close()
	for deadline := time.Now().Add(routestest.Timeout); ; {
		conn, err := ask()
		_ = conn.Close()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("closed connections still count: %v", err)
		}
	}
}

// Many tasks can share an address, for example behind a load balancer or NAT.
func TestConnections_WithAToken(t *testing.T) {
	tier.In(t, "ci:long")
	addr := routestest.NewWorld(t).Listen(httpserver.Limits{MaxConnsPerClient: 2})
	ask := func(token string) int {
		conn, err := net.Dial("tcp", addr)
		routestest.Check(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		routestest.Check(t, conn.SetDeadline(time.Now().Add(routestest.Timeout)))
		_, _ = fmt.Fprintf(conn, "GET /v1/catalog/nodes HTTP/1.1\r\nHost: x\r\nX-Consul-Token: %s\r\n\r\n", token)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		routestest.Check(t, err)
		return resp.StatusCode
	}
	for range 10 {
		if code := ask(routestest.Management); code != http.StatusOK {
			t.Fatalf("with a token: %d", code)
		}
	}
	for _, want := range []int{http.StatusOK, http.StatusForbidden, http.StatusTooManyRequests} {
		token := ""
		if want == http.StatusForbidden {
			token = "8a0a0f6e-0000-4000-8000-00000000dead"
		}
		if code := ask(token); code != want {
			t.Errorf("a stranger: %d, want %d", code, want)
		}
	}
}

// TestConnections_SharedSourceAddress opens 500 connections at once, while another client keeps its connections open.
func TestConnections_SharedSourceAddress(t *testing.T) {
	tier.In(t, "ci:long")
	addr := routestest.NewWorld(t).Listen(httpserver.Limits{})
	conns := make([]net.Conn, 700)
	for i := range conns {
		conn, err := net.Dial("tcp", addr)
		routestest.Check(t, err)
		defer conn.Close()
		routestest.Check(t, conn.SetDeadline(time.Now().Add(routestest.Timeout)))
		conns[i] = conn
	}
	for _, conn := range conns {
		_, _ = io.WriteString(conn, "GET /v1/status/leader HTTP/1.1\r\nHost: x\r\n\r\n")
	}
	for i, conn := range conns {
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("connection %d: %v %v", i, resp, err)
		}
	}
}

func TestServer_HTTP2(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	srv := httptest.NewUnstartedServer(nil)
	srv.Config = httpserver.NewServer(w.Handler, httpserver.Limits{}, w.API.Log)
	srv.EnableHTTP2 = true
	srv.StartTLS()
	t.Cleanup(srv.Close)
	resp, err := srv.Client().Post(srv.URL+"/v1/internal/acl/authorize?token="+routestest.Management, "application/json",
		strings.NewReader(`[{"Resource":"acl","Access":"write"},{"Resource":"key","Access":"read","Segment":"k"}]`))
	routestest.Check(t, err)
	defer resp.Body.Close()
	const want = `[{"Resource":"acl","Access":"write","Allow":true},{"Resource":"key","Access":"read","Segment":"k","Allow":true}]`
	if got := routestest.Text(resp.Body); resp.ProtoMajor != 2 || got != want {
		t.Fatalf("HTTP/%d: %s", resp.ProtoMajor, got)
	}
	if state := resp.TLS; state == nil || state.Version < tls.VersionTLS12 {
		t.Fatalf("TLS: %+v", state)
	}
}

func TestServer_FailedHandshake(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	routestest.Check(t, err)
	named := httptest.NewUnstartedServer(nil) // for its certificate
	named.StartTLS()
	defer named.Close()
	srv := httpserver.NewServer(w.Handler, httpserver.Limits{HeaderTimeout: routestest.Timeout}, w.API.Log)
	limited := httpserver.NewListener(l, httpserver.Limits{})
	httpserver.SetLinger(limited, routestest.Timeout)
	done := make(chan error, 1)
	go func() {
		done <- srv.Serve(tls.NewListener(limited, &tls.Config{
			Certificates: named.TLS.Certificates, ClientAuth: tls.RequireAnyClientCert,
		}))
	}()
	defer func() {
		_ = srv.Close()
		<-done
	}()
	for range 50 {
		conn, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true})
		routestest.Check(t, err) // with TLS 1.3 the client is done before it is refused
		for range 60 {
			if _, err := conn.Write(make([]byte, 1<<10)); err != nil {
				t.Fatalf("the connection ended before the refusal was read: %v", err)
			}
		}
		_, err = conn.Read(make([]byte, 1))
		if err == nil || !strings.Contains(err.Error(), "tls: certificate required") {
			t.Fatalf("read returned %v", err)
		}
		routestest.Check(t, conn.Close())
	}
}

func TestServer_LongRestore(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.SetBodyTimeout(time.Nanosecond) })
	srv := httptest.NewServer(w.Handler)
	t.Cleanup(srv.Close)
	archive := w.Call("GET", "/v1/snapshot", "", routestest.AsManagement).Body.Bytes()
	transport := &http.Transport{ExpectContinueTimeout: time.Minute}
	t.Cleanup(transport.CloseIdleConnections)
	send := func(path string) (int, string) {
		req, err := http.NewRequest(http.MethodPut, srv.URL+path, bytes.NewReader(archive))
		routestest.Check(t, err)
		req.Header.Set("Expect", "100-continue") // the body is sent after the first read
		req.Header.Set("X-Consul-Token", routestest.Management)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return 0, err.Error()
		}
		defer resp.Body.Close()
		return resp.StatusCode, routestest.Text(resp.Body)
	}
	if code, body := send("/v1/snapshot"); code != 200 || body != "" {
		t.Errorf("restore: %d %s", code, body)
	}
	if code, body := send("/v1/acl/policy"); code != 400 || body != "Failed to read request body" {
		t.Errorf("another body: %d %s", code, body)
	}
}

// What an agent is told about a proxy may change once a week.
func TestServer_IdleStream(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		source := 0
		w := newTestRows(t, &handlerInput{}, func(r *httpserver.Request) (any, error) {
			return httpserver.Lines("first", func() (string, error) {
				time.Sleep(time.Hour) // of the bubble's clock
				if source++; source > 2 {
					return "", io.EOF
				}
				return "later", nil
			}), nil
		})
		l := make(oneConn, 1)
		srv := httpserver.NewServer(w.Handler, httpserver.Limits{}, w.API.Log)
		srv.Protocols.SetUnencryptedHTTP2(true)
		done := make(chan error, 1)
		go func() { done <- srv.Serve(l) }()
		conn, served := net.Pipe()
		l <- served
		client := &http.Transport{Protocols: new(http.Protocols), DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
		client.Protocols.SetUnencryptedHTTP2(true)
		defer func() {
			_, _ = conn.Close(), srv.Close()
			<-done
		}()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://x/v1/open", nil)
		routestest.Check(t, err)
		resp, err := client.RoundTrip(req)
		routestest.Check(t, err)
		text, err := io.ReadAll(resp.Body)
		if want := "\"first\"\n\"later\"\n\"later\"\n"; err != nil || string(text) != want {
			t.Errorf("got %q, %v", text, err)
		}
	})
}
