package httpserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
)

// Tunnel returns the response to a CONNECT over HTTP/1: status 200, after which use has the connection. end is called last, also if the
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
		if early.Flush() != nil {
			return
		}
		_ = conn.SetDeadline(time.Time{})              // fails if the connection is closed
		data, _ := early.Peek(early.Reader.Buffered()) // it needs no read
		use(&earlySide{Side: sideOf(conn), data: data})
	}
}

// earlySide begins with the data that net/http has read. Hijack sends the response before it stops reading, so a fast client causes some.
type earlySide struct {
	relay.Side
	data []byte
}

// Next implements relay.Side.
func (s *earlySide) Next() ([]byte, error) {
	if data := s.data; len(data) > 0 {
		s.data = nil
		return data, nil
	}
	return s.Side.Next()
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
