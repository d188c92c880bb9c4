package collect

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func TestConnectServers_ServerName(t *testing.T) {
	for kind, more := range map[string]string{"with an agent": "", "without": `,"transparentProxy":{"enabled":false}`} {
		config, err := ecsconfig.Parse([]byte(`{"bootstrapDir":"/consul","consulServers":{"hosts":"127.0.0.1",` +
			`"defaults":{"tlsServerName":"server.dc1.consul"}}` + more + `}`))
		if err != nil {
			t.Fatal(err)
		}
		c := New(Config{})
		c.Facts.Own.Config = config
		c.connectServers(t.Context())
		if e, err := c.Servers, c.Facts.Servers.Invalid; err != nil || e.TLS.Address != "server.dc1.consul" {
			t.Errorf("%s: %+v, %v", kind, e, err)
		}
	}
}

func TestTokens_Pages(t *testing.T) {
	pages := map[string]string{"": "two", "two": ""}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		after := r.URL.Query().Get("after")
		next, known := pages[after]
		switch {
		case r.URL.Path == "/v1/namespaces": // like a version without namespaces
			w.WriteHeader(http.StatusNotFound)
		case strings.HasPrefix(r.URL.Path, "/v1/health/state/"):
			fmt.Fprint(w, "[]")
		case !known || r.URL.Query().Get("limit") != tokenPage || r.Header.Get("X-Consul-Token") != "secret":
			t.Errorf("asks for %s", r.URL)
		default:
			w.Header().Set("X-Lictor-Next-Page", next)
			fmt.Fprintf(w, `[{"AccessorID":"%s","AuthMethod":"m","CreateTime":"2001-01-01T00:00:00Z"}]`, after)
		}
	}))
	defer server.Close()
	c := New(Config{Getenv: func(string) string { return "" }, Now: time.Now, Conn: lictor.Conn{Addr: server.URL, Token: "secret"}})
	c.readOwn(t.Context())

	var p facts.Partition
	c.readTokens(t.Context(), &p)
	if got, err := p.Tokens.Get(); cmp.Or(err, p.Tasks.Err()) != nil || got.Count != 2 || len(got.Logins) != 2 {
		t.Errorf("readTokens() reads %+v, want 2 tokens from logins", p)
	}
}

func TestIsPrivate(t *testing.T) {
	for addr, want := range map[string]bool{"10.0.0.1": true, "100.64.0.1": true, "fd00::1": true, "127.0.0.1": false, "192.0.2.1": false} {
		if got := isPrivate(&net.TCPAddr{IP: net.ParseIP(addr)}); got != want {
			t.Errorf("isPrivate(%s) = %t, want %t", addr, got, want)
		}
	}
}
