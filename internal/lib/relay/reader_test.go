package relay

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"
)

func tcpPair(t *testing.T) (client, server *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)); err != nil {
		t.Fatal(err)
	}
	if server, err = l.AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return client, server
}

func tlsPair(t *testing.T, version uint16) (client, server *Conn) {
	t.Helper()
	s := httptest.NewTLSServer(nil) // for its certificate
	s.Close()
	a, b := tcpPair(t)
	client, server = NewConn(a), NewConn(b)
	config := &tls.Config{InsecureSkipVerify: true, MaxVersion: version} //nolint:gosec // both ends are the test's
	client.TLS = tls.Client(client.Transport(), config)
	server.TLS = tls.Server(server.Transport(), s.TLS)
	done := make(chan error, 1)
	go func() { done <- client.TLS.Handshake() }()
	if err := errors.Join(server.TLS.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	return client, server
}

func forEachKind(t *testing.T, test func(t *testing.T, writer, r *Conn)) {
	t.Run("TCP", func(t *testing.T) {
		writer, conn := tcpPair(t)
		test(t, NewConn(writer), NewConn(conn))
	})
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			writer, conn := tlsPair(t, version)
			test(t, writer, conn)
		})
	}
}

// A message arrives in one piece without further data, also if its TLS record has a single byte.
func TestNext_Messages(t *testing.T) {
	forEachKind(t, func(t *testing.T, writer, r *Conn) {
		for _, message := range []string{"a", "b", "GET / HTTP/1.1\r\n\r\n", "c", "de"} {
			if _, err := io.WriteString(writer, message); err != nil {
				t.Fatal(err)
			}
			if got, err := r.Next(); string(got) != message || err != nil {
				t.Fatalf("Next() = %q, %v, want %q", got, err, message)
			}
		}
	})
}

func TestNext_UntilHalfClose(t *testing.T) {
	for _, size := range []int{0, 1, 2, BufferSize - 1, BufferSize, BufferSize + 1, 1 << 20} {
		want := make([]byte, size)
		_, _ = rand.Read(want)
		forEachKind(t, func(t *testing.T, writer, r *Conn) {
			go func() {
				_, _ = writer.Write(want) // the reader misses the data
				_ = writer.CloseWrite()
			}()
			var got, data []byte
			var err error
			for ; err == nil; got = append(got, data...) {
				data, err = r.Next()
			}
			if !errors.Is(err, io.EOF) || !bytes.Equal(got, want) {
				t.Errorf("read %d bytes and %v, want the %d that were written and io.EOF", len(got), err, size)
			}
		})
	}
}

func TestNext_NoBufferWhileWaiting(t *testing.T) {
	forEachKind(t, func(t *testing.T, writer, r *Conn) {
		if _, err := io.WriteString(writer, "data"); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Next(); err != nil {
			t.Fatal(err)
		}
		if err := r.Raw().SetReadDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		if data, err := r.Next(); err == nil || r.buffer.held != nil {
			t.Errorf("Next() = %q, %v, with a buffer: %t; want a timeout without one", data, err, r.buffer.held != nil)
		}
	})
}

func TestNext_Reset(t *testing.T) {
	writer, conn := tcpPair(t)
	if err := errors.Join(writer.SetLinger(0), writer.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := NewConn(conn).Next(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("Next() = %v, want ECONNRESET", err)
	}
}
