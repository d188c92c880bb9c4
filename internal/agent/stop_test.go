package agent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/ca"
)

// Requests in progress are completed when the agent stops.
func TestStop_RequestInProgress(t *testing.T) {
	cfg := testConfig(t)
	r := start(t, cfg, nil)
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(cfg.Ports.HTTP))
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const body = `{"Name": "late"}`
	fmt.Fprintf(conn, "PUT /v1/acl/policy HTTP/1.1\r\nHost: a\r\nX-Consul-Token: %s\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n", management, len(body))
	answers := bufio.NewReader(conn)
	if line, err := answers.ReadString('\n'); err != nil || !strings.Contains(line, "100 Continue") {
		t.Fatalf("%q, %v", line, err)
	}
	if _, err := answers.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	r.signals <- syscall.SIGTERM
	for refused := false; !refused; { // the agent is stopping once it rejects new connections
		other, err := net.Dial("tcp", addr)
		if refused = err != nil; !refused {
			other.Close()
		}
	}
	if _, err := io.WriteString(conn, body); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(answers, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || err != nil {
		t.Errorf("%s: %s, %v", resp.Status, text, err)
	}
	if err := <-r.done; !errors.Is(err, ErrStopped) {
		t.Errorf("the agent ended with %v", err)
	}
}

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
	cfg := testConfig(t)
	cfg.Server, cfg.Bootstrap = false, false
	cfg.AutoEncrypt.TLS = true
	cfg.TLS.InternalRPC = config.TLSListener{CAFile: bundle, VerifyOutgoing: true}
	b, err := newBase(cfg, Options{Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	c := &client{base: b}
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	_ = c.requestCertificate(stopped) // creates the client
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
	rpc, err := rpcTLS(cfg)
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

func newAuthority(t *testing.T) *ca.AgentCA {
	t.Helper()
	authority, err := ca.NewAgentCA(time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	return authority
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

func TestStop_ReadRequests(t *testing.T) {
	for method, ends := range map[string]bool{http.MethodGet: true, http.MethodHead: true, http.MethodPut: false, http.MethodPost: false, http.MethodDelete: false} {
		life, end := context.WithCancel(t.Context())
		defer end()
		reads, cut := context.WithCancel(life)
		cut()
		finishWrites(reads, life, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if !ends {
				if err := r.Context().Err(); err != nil {
					t.Errorf("%s: %v", method, err)
				}
				end()
			}
			<-r.Context().Done()
		})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(method, "/", nil).WithContext(reads))
	}
}

func TestWrite_ClientDisconnects(t *testing.T) {
	caller, leave := context.WithCancel(t.Context())
	finishWrites(t.Context(), t.Context(), http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		leave()
		<-r.Context().Done()
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/", nil).WithContext(caller))
}

// http_config limits the time for a body, and between two requests.
func TestHTTP_Timeouts(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t)
	cfg.HTTP.ReadTimeout, cfg.HTTP.IdleTimeout = 2*time.Second, 2*time.Second
	start(t, cfg, nil)
	for _, tc := range []struct{ name, request, want string }{
		{"a body that does not end", "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nX-Consul-Token: " + management + "\r\nContent-Length: 9\r\n\r\nx", "400 Bad Request"},
		{"no further request", "GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n", "200 OK"},
	} {
		conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(cfg.Ports.HTTP)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, tc.request); err != nil {
			t.Fatal(err)
		}
		if text, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(text), "HTTP/1.1 "+tc.want) {
			t.Errorf("%s: %q, %v", tc.name, text, err)
		}
	}
}
