//go:build ci || release

package httpserver_test

import (
	"errors"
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
