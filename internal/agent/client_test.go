package agent

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/ca"
)

// A client agent renews its certificate with the CA of the last reload.
func TestReload_CAForRenewals(t *testing.T) {
	dir := t.TempDir()
	old, next := newAuthority(t), newAuthority(t)
	bundle := filepath.Join(dir, "ca.pem")
	write := func(authority *ca.AgentCA) {
		if err := os.WriteFile(bundle, authority.Cert, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(old)
	cfg := config.Config{
		NodeName: "c1", Datacenter: "dc1", Domain: "consul", DataDir: dir, BindAddr: "127.0.0.1", AdvertiseAddr: "127.0.0.1",
		ACL: config.ACL{DefaultPolicy: "deny", DownPolicy: "extend-cache"},
	}
	cfg.AutoEncrypt.TLS = true
	cfg.TLS.InternalRPC = config.TLSListener{CAFile: bundle, VerifyOutgoing: true}
	b, err := newBase(cfg, Options{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	c := &client{base: b}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	_ = c.requestCertificate(stopped, c.serverAddrs) // creates the client
	defer c.bare.Close()

	addr := servePort(t, next)
	ask := func() error {
		resp, err := c.bare.Do(t.Context(), addr, &http.Request{Method: http.MethodGet, URL: &url.URL{Path: "/"}, Header: http.Header{}})
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	if err := ask(); err == nil {
		t.Error("a server of an unknown CA was asked")
	}
	write(next)
	rpc, err := config.RPCTLS(cfg)
	if err == nil {
		err = c.reloaded(cfg, rpc)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := ask(); err != nil {
		t.Errorf("after a reload: %v", err)
	}
}

// servePort opens a server port with a certificate of a CA.
func servePort(t *testing.T, authority *ca.AgentCA) (addr string) {
	t.Helper()
	pair, err := authority.Server(ca.ServerNames{Datacenter: "dc1", Domain: "consul"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	own, err := serverport.NewTLS(serverport.TLSConfig{CAs: [][]byte{authority.Cert}, Cert: pair.Cert, Key: pair.Key, VerifyOutgoing: true, Datacenter: "dc1", Domain: "consul"})
	if err != nil {
		t.Fatal(err)
	}
	l, err := serverport.Listen("127.0.0.1:0", own, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- l.Serve(ctx, http.NotFoundHandler()) }()
	t.Cleanup(func() {
		end()
		if err := errors.Join(<-served, l.Close()); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func newAuthority(t *testing.T) *ca.AgentCA {
	t.Helper()
	authority, err := ca.NewAgentCA(time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return authority
}
