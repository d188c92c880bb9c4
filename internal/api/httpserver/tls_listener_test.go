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

func startPipeServer(t *testing.T, handshake, header time.Duration) *pipeServer {
	cert := testkit.Certificate(t, x509.Certificate{DNSNames: []string{"localhost"}}, nil)
	s := &pipeServer{
		Server: httpserver.NewServer(http.NotFoundHandler(), httpserver.Limits{HeaderTimeout: header}, slog.New(slog.DiscardHandler)),
		client: &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"},
		conns:  make(chan net.Conn), closed: make(chan struct{}),
	}
	s.client.RootCAs.AddCert(cert.Leaf)
	l := pipeListener{s, sync.OnceFunc(func() { close(s.closed) })}
	go func() {
		_ = s.Serve(httpserver.NewTLSListener(l, &tls.Config{Certificates: []tls.Certificate{*cert}}, handshake))
	}()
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
	for _, tc := range []struct{ handshake, header time.Duration }{{time.Second, time.Minute}, {time.Minute, time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			s := startPipeServer(t, tc.handshake, tc.header)
			if got := untilClosed(s.dial()); got != tc.handshake {
				t.Errorf("%+v: closed after %v without a handshake", tc, got)
			}
			if got := untilClosed(tls.Client(s.dial(), s.client)); got != tc.header {
				t.Errorf("%+v: closed after %v without a request", tc, got)
			}
		})
	}
}

func TestTLSListener_SlowHandshakeDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startPipeServer(t, time.Minute, time.Minute)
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
	synctest.Test(t, func(t *testing.T) {
		conn := startPipeServer(t, 0, 0).dial()
		_, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		routestest.Check(t, err)
		if got, err := io.ReadAll(conn); !strings.Contains(string(got), "HTTP request to an HTTPS server") {
			t.Errorf("got %q, %v, want the cause", got, err)
		}
	})
}

func TestServer_ShutdownClosesUnusedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startPipeServer(t, time.Hour, time.Hour)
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
