package dataplane

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
)

// envoy returns a connection to the dataplane's xDS server, like Envoy's.
func (r *running) envoy() *conn {
	both := new(http.Protocols)
	both.SetUnencryptedHTTP2(true)
	here := httptest.NewUnstartedServer(xds{r.servers})
	here.Config.Protocols = both
	here.Start()
	r.t.Cleanup(here.Close)
	envoy := &conn{url: here.URL, http: &http.Transport{Protocols: both}}
	r.t.Cleanup(envoy.http.CloseIdleConnections)
	return envoy
}

func TestEnvoyStream_Forwarded(t *testing.T) {
	c := newCluster(t)
	c.serve()
	r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
	r.awaitReady()
	envoy := r.envoy()
	s, err := envoy.open(t.Context(), xdsMethod, "application/grpc", "a token that does not count", []byte("hello"))
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	if got, err := s.next(); err != nil || string(got) != "you said hello" {
		t.Errorf("Envoy hears %q, %v", got, err)
	}
	if _, err := s.next(); errs.KindOf(err) != errs.Conflict || err.Error() != "that was all: 100 %" {
		t.Errorf("the stream ends with %v", err)
	}
	if _, err := envoy.call(t.Context(), "/envoy.service.other", "", nil); err == nil || !strings.Contains(err.Error(), "unknown method") {
		t.Errorf("another call ends with %v", err)
	}
}

func TestEnvoyStream_PermissionAddedAfterLogin(t *testing.T) {
	c := newCluster(t)
	c.serve()
	r := c.run(c.start("127.0.0.1", 0), func(*Config) {})
	r.awaitReady()
	c.denyOldLogin(r, xdsMethod)
	s, err := r.envoy().open(t.Context(), xdsMethod, "application/grpc", "", []byte("hello"))
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	if _, err := s.next(); errs.KindOf(err) != errs.Denied {
		t.Errorf("the stream ends with %v", err)
	}
	if c.count() != 2 {
		t.Errorf("%d logins, want another one after the denial", c.count())
	}
}
