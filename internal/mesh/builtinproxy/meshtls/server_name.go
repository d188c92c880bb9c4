package meshtls

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// ReadServerName reads the first message of a TLS client, and returns the server name in it and all bytes that were read.
func ReadServerName(ctx context.Context, conn net.Conn, timeout time.Duration) (name string, start []byte, err error) {
	if err := conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return "", nil, err
	}
	recorded := &helloRecorder{Conn: conn}
	found := errors.New("TLS handshake stopped on purpose after reading the server name")
	err = tls.Server(&tlsTransport{Conn: recorded}, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		name = tenancy.Fold(hello.ServerName)
		return nil, found
	}}).HandshakeContext(ctx)
	if !errors.Is(err, found) {
		return "", nil, err
	}
	return name, recorded.read, conn.SetReadDeadline(time.Time{})
}

// helloRecorder keeps what is read from a connection. It writes nothing, so that the client does not receive an alert.
type helloRecorder struct {
	net.Conn
	read []byte
}

// Read implements net.Conn.
func (r *helloRecorder) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.read = append(r.read, b[:n]...)
	return n, err
}

// Write implements net.Conn.
func (r *helloRecorder) Write(b []byte) (int, error) { return len(b), nil }
