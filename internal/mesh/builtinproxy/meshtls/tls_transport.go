package meshtls

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/lictor/lictor/internal/lib/relay"
)

// MaxHandshakeSize limits the bytes that a peer may send during the handshake. A leaf with the largest possible number of
// cross-certificates needs about ten thousand.
const MaxHandshakeSize = 64 << 10

var errHandshakeTooLong = errors.New("the TLS handshake exceeds the size limit of 64 KiB")

// handshake performs a TLS handshake with a limit of bytes, and sets conn.TLS. side is asClient or asServer.
func handshake(ctx context.Context, conn *relay.Conn, side func(*tlsTransport, *tls.Config) *tls.Conn, config *tls.Config) error {
	transport := &tlsTransport{Conn: conn.Transport()}
	secure := side(transport, config)
	switch err := secure.HandshakeContext(ctx); {
	case errors.Is(err, context.DeadlineExceeded): // the counts show which side has waited for the other
		return fmt.Errorf("%w, after sending %d and receiving %d bytes", err, transport.sent, transport.received)
	case err != nil:
		return err
	}
	transport.established = true
	conn.TLS = secure
	return nil
}

func asClient(t *tlsTransport, config *tls.Config) *tls.Conn { return tls.Client(t, config) }

func asServer(t *tlsTransport, config *tls.Config) *tls.Conn {
	t.server = true
	return tls.Server(t, config)
}

// tlsTransport is the connection below TLS. It limits the handshake, and carries the proof of a refusal.
type tlsTransport struct {
	net.Conn
	server      bool
	established bool
	sent        int // during the handshake
	received    int
	tail        [refusalSize]byte // the last bytes read, which crypto/tls does not return
	suffix      []byte            // is appended to each write
}

// Read implements net.Conn.
func (t *tlsTransport) Read(b []byte) (int, error) {
	if !t.established {
		if t.received == MaxHandshakeSize {
			return 0, errHandshakeTooLong
		}
		b = b[:min(len(b), MaxHandshakeSize-t.received)]
	}
	n, err := t.Conn.Read(b)
	t.received += n
	t.addToTail(b[:n])
	return n, err
}

func (t *tlsTransport) addToTail(data []byte) {
	data = data[max(0, len(data)-refusalSize):]
	kept := copy(t.tail[:], t.tail[len(data):])
	copy(t.tail[kept:], data)
}

// Write implements net.Conn.
func (t *tlsTransport) Write(b []byte) (int, error) {
	if !t.established {
		n, err := t.Conn.Write(b)
		t.sent += n
		if t.server {
			// The client may have sent data and a reset before the ticket is written. A read returns the error, after that data.
			return len(b), nil
		}
		return n, err
	}
	if t.suffix == nil {
		return t.Conn.Write(b)
	}
	n, err := t.Conn.Write(slices.Concat(b, t.suffix))
	return min(n, len(b)), err
}
