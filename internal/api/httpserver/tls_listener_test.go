//go:build ci || release

package httpserver_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// pipeServer is an HTTPS server on connections in memory, for tests with synctest.
type pipeServer struct {
	*http.Server
	client *tls.Config
	conns  chan net.Conn
	closed chan struct{}
}

type pipeListener struct {
	*pipeServer
	close func()
}

func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }
func (l pipeListener) Close() error   { l.close(); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func startPipeServer(t *testing.T, handshake time.Duration, limits httpserver.Limits) *pipeServer {
	cert := testkit.Certificate(t, x509.Certificate{DNSNames: []string{"localhost"}}, nil)
	s := &pipeServer{
		client: &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"},
		conns:  make(chan net.Conn), closed: make(chan struct{}),
	}
	s.client.RootCAs.AddCert(cert.Leaf)
	l := pipeListener{s, sync.OnceFunc(func() { close(s.closed) })}
	config := &tls.Config{Certificates: []tls.Certificate{*cert}, NextProtos: []string{"h2", "http/1.1"}}
	s.Server = httpserver.NewServer(http.NotFoundHandler(), limits, slog.New(slog.DiscardHandler))
	go func() { _ = s.Serve(httpserver.NewTLSListener(l, config, handshake)) }()
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (s *pipeServer) dial() net.Conn {
	client, server := net.Pipe()
	s.conns <- server
	return client
}

// untilClosed returns the time until the server closes conn.
func untilClosed(conn net.Conn) time.Duration {
	start := time.Now()
	_, _ = io.Copy(io.Discard, conn)
	return time.Since(start)
}

func TestTLSListener_Timeouts(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct{ handshake, header time.Duration }{{time.Second, time.Minute}, {time.Minute, time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			s := startPipeServer(t, tc.handshake, httpserver.Limits{HeaderTimeout: tc.header})
			if got := untilClosed(s.dial()); got != tc.handshake {
				t.Errorf("%+v: closed after %v without a handshake", tc, got)
			}
			if got := untilClosed(tls.Client(s.dial(), s.client)); got != tc.header {
				t.Errorf("%+v: closed after %v without a request", tc, got)
			}
		})
	}
}

func TestTLSListener_IdleTimeouts(t *testing.T) {
	tier.In(t, "ci:long")
	for _, tc := range []struct {
		http2           bool
		setting, closed time.Duration
	}{{false, 0, 2 * time.Minute}, {true, 0, 2 * time.Minute}, {false, time.Minute, time.Minute}, {true, time.Minute, time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			s, dials := startPipeServer(t, 0, httpserver.Limits{IdleTimeout: tc.setting}), 0
			client := &http.Client{Transport: &http.Transport{
				TLSClientConfig: s.client, ForceAttemptHTTP2: tc.http2,
				DialContext: func(context.Context, string, string) (net.Conn, error) {
					dials++
					return s.dial(), nil
				},
			}}
			defer client.CloseIdleConnections()
			for _, step := range []struct {
				idle  time.Duration
				dials int
			}{{0, 1}, {tc.closed - time.Millisecond, 1}, {tc.closed + time.Millisecond, 2}} {
				<-time.After(step.idle)
				response, err := client.Post("https://localhost/", "text/plain", strings.NewReader("a write"))
				routestest.Check(t, err)
				_, _ = io.Copy(io.Discard, response.Body)
				_ = response.Body.Close()
				if dials != step.dials || (response.ProtoMajor == 2) != tc.http2 {
					t.Errorf("%+v: %d connections with %s after %v, want %d", tc, dials, response.Proto, step.idle, step.dials)
				}
			}
		})
	}
}

func TestTLSListener_SlowHandshakeDelaysNoOther(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		s := startPipeServer(t, time.Minute, httpserver.Limits{HeaderTimeout: time.Minute})
		defer s.dial().Close()
		start, conn := time.Now(), tls.Client(s.dial(), s.client)
		defer conn.NetConn().Close()
		_, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		routestest.Check(t, err)
		line, err := bufio.NewReader(conn).ReadString('\n')
		if !strings.Contains(line, "404") || time.Since(start) > 0 {
			t.Errorf("got %q, %v after %v, want 404 at once", line, err, time.Since(start))
		}
	})
}

func TestTLSListener_PlainHTTP(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		conn := startPipeServer(t, 0, httpserver.Limits{}).dial()
		_, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		routestest.Check(t, err)
		if got, err := io.ReadAll(conn); !strings.Contains(string(got), "HTTP request to an HTTPS server") {
			t.Errorf("got %q, %v, want the cause", got, err)
		}
	})
}

// The listener closes a probe of the port without net/http, and the next client gets its slot.
func TestTLSListener_PortProbe(t *testing.T) {
	tier.In(t, "ci:long")
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	routestest.Check(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{*testkit.Certificate(t, x509.Certificate{}, nil)}}
	l := httpserver.NewTLSListener(httpserver.NewListener(socket, httpserver.Limits{MaxConns: 1}), config, time.Hour)
	defer l.Close()
	accepted := make(chan string, 1)
	go func() {
		if conn, err := l.Accept(); err == nil {
			accepted <- conn.RemoteAddr().String()
			_ = conn.Close()
		}
	}()
	probe, err := net.Dial("tcp", l.Addr().String())
	routestest.Check(t, err)
	defer probe.Close()
	routestest.Check(t, probe.SetDeadline(time.Now().Add(routestest.Timeout)))
	routestest.Check(t, probe.(*net.TCPConn).CloseWrite())
	if got, err := io.ReadAll(probe); len(got) > 0 || err != nil {
		t.Fatalf("the probe has read %q, %v, want a closed connection", got, err)
	}
	client, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	if err != nil {
		t.Fatalf("Dial() after the probe = %v, want its slot", err)
	}
	defer client.Close()
	if got := <-accepted; got != client.LocalAddr().String() {
		t.Errorf("Accept() = %s, want the client %s; the probe is %s", got, client.LocalAddr(), probe.LocalAddr())
	}
}

func TestServer_ShutdownClosesUnusedConnections(t *testing.T) {
	tier.In(t, "ci:long")
	synctest.Test(t, func(t *testing.T) {
		s := startPipeServer(t, time.Hour, httpserver.Limits{HeaderTimeout: time.Hour})
		var clients sync.WaitGroup
		for _, conn := range []net.Conn{s.dial(), tls.Client(s.dial(), s.client)} { // before and after the handshake
			clients.Go(func() {
				if got := untilClosed(conn); got > 0 {
					t.Errorf("%T: closed after %v, want at once", conn, got)
				}
			})
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Shutdown(ctx); errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Shutdown() = %v", err)
		}
		clients.Wait()
	})
}
