package httpserver_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/audit"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/test/support/tier"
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

func TestTunnel_WithheldWithoutAuditEvent(t *testing.T) {
	tier.In(t, "ci:long")
	path := filepath.Join(t.TempDir(), "audit.log")
	tr := &trail{t: t}
	tr.open(audit.Config{Sinks: []audit.Sink{{Name: "f", Type: audit.TypeFile, Path: path, Enforced: true}}})
	ended := make(chan struct{})
	route := httpserver.Connect("/v1/test/tunnel", httpserver.Local, "none: a test", "test.tunnel", func(*httpserver.Request) (any, error) {
		err := errors.Join(os.Remove(path), os.Symlink("/dev/full", path))
		_ = tr.log.Reopen()
		return httpserver.Tunnel(func(relay.Side) { t.Error("SAFETY: the tunnel is open without its event") }, func() { close(ended) }), err
	})
	server := httptest.NewServer(routestest.NewWorld(t, tr.on).API.HandlerOf([]httpserver.Route{route}))
	defer server.Close()

	request := apitest.Must(http.NewRequestWithContext(t.Context(), http.MethodConnect, server.URL+"/v1/test/tunnel", nil))(t)
	response := apitest.Must(server.Client().Do(request))(t)
	defer response.Body.Close()
	if <-ended; response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("CONNECT = %s, want 503", response.Status)
	}
}
