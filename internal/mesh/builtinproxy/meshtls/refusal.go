package meshtls

import (
	"crypto/tls"
	"io"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// A proxy that cannot connect to its application proves to the caller that no data was delivered: its close_notify alert
// is followed by a value that only both ends of the TLS connection know (RFC 5705). Other callers ignore it, as all data
// after that alert. See decision 94.
const (
	refusalLabel = "EXPERIMENTAL lictor not delivered"
	refusalSize  = 16
)

// refusalLinger is how long a caller can take to read a refusal. A close with unread data is a reset, which can overtake it.
const refusalLinger = 2 * time.Second

// refusalProof returns nil if the TLS connection cannot export keys.
func refusalProof(conn *tls.Conn) []byte {
	state := conn.ConnectionState()
	proof, _ := state.ExportKeyingMaterial(refusalLabel, nil, refusalSize)
	return proof
}

// Refuse closes a connection from Accept, none of whose data was forwarded.
func Refuse(c *relay.Conn) {
	c.TLS.NetConn().(*tlsTransport).suffix = refusalProof(c.TLS) // so that the alert and the proof arrive together
	if c.CloseWrite() == nil && c.Raw().SetReadDeadline(time.Now().Add(refusalLinger)) == nil {
		_, _ = io.Copy(io.Discard, c.Raw())
	}
	_ = c.Close()
}

// IsRefused reports whether a connection from Connect was refused, once its reader has returned io.EOF.
func IsRefused(c *relay.Conn) bool {
	transport := c.TLS.NetConn().(*tlsTransport)
	if c.Readable() { // after a session ticket, the buffer of crypto/tls can end within the proof
		var rest [refusalSize]byte
		n, _ := c.Raw().Read(rest[:])
		transport.addToTail(rest[:n])
	}
	return slices.Equal(transport.tail[:], refusalProof(c.TLS))
}
