package builtinproxy

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
)

func TestStaying_OnlyLastingConnectionsThatCannotMove(t *testing.T) {
	for _, c := range []struct {
		name, request, response string
		stays                   bool
	}{
		{name: "Redis", request: "*1\r\n$4\r\nPING\r\n", response: "+PONG\r\n", stays: true},
		{name: "HTTP/1", request: "GET / HTTP/1.1\r\nHost: api\r\n\r\n", response: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"},
		{name: "a WebSocket", request: "GET / HTTP/1.1\r\nHost: api\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n",
			response: "HTTP/1.1 101 Switching Protocols\r\n\r\n"},
	} {
		p := newPatientPool(t)
		application, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
			if _, err := io.ReadFull(conn, make([]byte, len(c.request))); err == nil {
				_, _ = io.WriteString(conn, c.response)
			}
			_, _ = io.Copy(io.Discard, conn)
		})
		p.setEndpoints(endpoint(p.sidecar(application)))
		conn := sockettest.Dial(t, p.web.at["api"])
		_, err := io.WriteString(conn, c.request)
		p.must(err)
		_, err = io.ReadFull(conn, make([]byte, len(c.response)))
		p.must(err)

		p.clock.advance(stayingAge - time.Second)
		if got := p.web.proxy.staying(); len(got) > 0 {
			t.Errorf("%s: a young connection is reported as %+v", c.name, got)
		}
		p.clock.advance(2 * time.Second)
		got := p.web.proxy.staying()
		if (len(got) > 0) != c.stays || c.stays && (got[0].HTTP2 || got[0].Upstream.Name != "api") {
			t.Errorf("%s: staying() = %+v, want an entry for api without HTTP2: %v", c.name, got, c.stays)
		}
	}
}
