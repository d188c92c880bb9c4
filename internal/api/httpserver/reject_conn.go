package httpserver

import (
	"fmt"
	"io"
	"net"
	"time"
)

const (
	maxRejecting  = 64          // maximum connections being rejected at a time
	rejectTimeout = time.Second // to reject a connection
	tlsRecord     = 22          // first byte of a TLS handshake (RFC 8446 section 5.1)
)

const tooManyConns = "Too many open connections from this address (limits.http_max_conns_per_client) or in total\n"

var tooManyConnsResponse = fmt.Sprintf("HTTP/1.1 429 Too Many Requests\r\nConnection: close\r\nRetry-After: 1\r\n"+
	"Content-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\n\r\n%s", len(tooManyConns), tooManyConns)

// rejectConn responds with status 429 and closes the connection. It reads the request first, because clients treat an
// earlier response as a connection error. Over TLS it just closes the connection, since a response would need a
// handshake.
func (l *Listener) rejectConn(conn *net.TCPConn) {
	defer l.rejecting.Release("", 1)
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(rejectTimeout))
	request := make([]byte, 4<<10)
	if n, err := conn.Read(request); n == 0 || err != nil || request[0] == tlsRecord {
		return
	}
	_, _ = io.WriteString(conn, tooManyConnsResponse)
	_ = conn.CloseWrite()
	_, _ = io.CopyN(io.Discard, conn, lingerBytes) // closing with unread data would reset the connection before the client has read the response
}
