package httpserver_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/relay"
)

// net/http still reads while it sends the response, so it can also get the first data of a client that has waited for that.
func TestTunnel_KeepsEarlyData(t *testing.T) {
	received := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		var all []byte
		httpserver.Tunnel(func(client relay.Side) {
			for {
				data, err := client.Next()
				all = append(all, data...)
				if err != nil {
					return
				}
			}
		}, func() { received <- string(all) })(w)
	}))
	defer server.Close()

	conn := apitest.Must(net.Dial("tcp", server.Listener.Addr().String()))(t)
	defer conn.Close()
	apitest.Must(io.WriteString(conn, "CONNECT /relay HTTP/1.1\r\nHost: server\r\n\r\nearly"))(t)
	apitest.Must(http.ReadResponse(bufio.NewReader(conn), nil))(t) //nolint:bodyclose // the body is the connection
	apitest.Must(io.WriteString(conn, " and late"))(t)
	if err := conn.Close(); err != nil {
		t.Fatal(err)
	}
	if got, want := <-received, "early and late"; got != want {
		t.Errorf("the tunnel has received %q, want %q", got, want)
	}
}
