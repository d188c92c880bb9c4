package httpserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/relay"
)

// ErrNoTunnel is the error for a CONNECT whose connection carries other requests too.
var ErrNoTunnel = errs.New(errs.Invalid, "CONNECT needs HTTP/1.1, and no body")

// CanTunnel reports whether Tunnel can take over the connection of r.
func (r *Request) CanTunnel() bool { return r.ProtoMajor == 1 && r.ContentLength == 0 }

// Tunnel returns the response to a CONNECT: status 200, after which use has the connection. end is called last, also if the
// response fails.
func Tunnel(use func(client relay.Side), end func()) Stream {
	return func(w http.ResponseWriter) {
		defer end()
		w.Header().Set("Transfer-Encoding", "identity") // net/http would announce chunks
		w.WriteHeader(http.StatusOK)
		conn, early, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		if early.Reader.Buffered() > 0 || early.Flush() != nil { // a client has to wait for the response
			return
		}
		_ = conn.SetDeadline(time.Time{}) // fails if the connection is closed
		use(sideOf(conn))
	}
}

// sideOf returns a hijacked connection for the relay.
func sideOf(conn net.Conn) relay.Side {
	raw := innerConn(conn)
	if limited, ok := raw.(*limitedConn); ok {
		raw = limited.Conn
	}
	if secure, ok := conn.(*tls.Conn); ok {
		side := relay.NewTLSConn(secure, raw)
		side.LimitQueues()
		return side
	}
	side := relay.NewConn(raw)
	side.LimitQueues()
	return side
}
