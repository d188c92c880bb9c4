package serverport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/test/support/testkit"
)

// testTimeout is how long a test waits for a condition.
const testTimeout = time.Minute

func must[T any](t testing.TB, v T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// authority is a CA for tests.
type authority struct{ *ca.AgentCA }

func newAuthority(t testing.TB) authority {
	t.Helper()
	made, err := ca.NewAgentCA(time.Now(), time.Hour)
	return authority{must(t, made, err)}
}

func (a authority) server(t testing.TB, dc string) ca.Pair {
	t.Helper()
	pair, err := a.Server(ca.ServerNames{Datacenter: dc, Domain: "consul", Node: "s1"}, time.Now(), time.Hour)
	return must(t, pair, err)
}

func (a authority) client(t testing.TB, dc string) ca.Pair {
	t.Helper()
	pair, err := a.Client(ca.ClientNames{Datacenter: dc, Domain: "consul"}, time.Now(), time.Hour)
	return must(t, pair, err)
}

func (a authority) cli(t testing.TB) ca.Pair {
	t.Helper()
	pair, err := a.CLI(ca.ClientNames{Datacenter: "dc1", Domain: "consul"}, time.Now(), time.Hour)
	return must(t, pair, err)
}

// custom signs a certificate with any names.
func (a authority) custom(t testing.TB, dns []string, uris ...string) ca.Pair {
	t.Helper()
	parent, err := tls.X509KeyPair(a.Cert, []byte(a.Key.Reveal()))
	must(t, parent, err)
	template := x509.Certificate{DNSNames: dns, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}}
	for _, text := range uris {
		uri, err := url.Parse(text)
		template.URIs = append(template.URIs, must(t, uri, err))
	}
	certificate, key := testkit.PEM(t, testkit.Certificate(t, template, &parent))
	return ca.Pair{Cert: []byte(certificate), Key: logging.Secret(key)}
}

// strict returns the recommended settings for production.
func strict(pair ca.Pair, roots ...authority) TLSConfig {
	cfg := TLSConfig{Cert: pair.Cert, Key: pair.Key, VerifyIncoming: true, VerifyOutgoing: true, VerifyServerHostname: true}
	for _, root := range roots {
		cfg.CAs = append(cfg.CAs, root.Cert)
	}
	return cfg
}

func newTLS(t testing.TB, cfg TLSConfig) *TLS {
	t.Helper()
	made, err := NewTLS(cfg)
	return must(t, made, err)
}

// logged collects the log of a listener.
type logged struct {
	mu   sync.Mutex
	text strings.Builder
	news chan struct{}
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text.Write(p)
	select {
	case l.news <- struct{}{}:
	default:
	}
	return len(p), nil
}

func (l *logged) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// wait waits until the log contains text.
func (l *logged) wait(t testing.TB, text string) {
	t.Helper()
	timeout := time.After(testTimeout)
	for {
		all := l.String()
		if strings.Contains(all, text) {
			return
		}
		select {
		case <-l.news:
		case <-timeout:
			t.Fatalf("the log does not say %q:\n%s", text, all)
		}
	}
}

// port is a listener for the duration of a test.
type port struct {
	*Listener
	log   *logged
	drain func() // stops Serve and waits for its end
}

func open(t testing.TB, cfg *TLS, most limits, h http.Handler) *port {
	t.Helper()
	lines := &logged{news: make(chan struct{}, 1)}
	if most.handshake == defaultLimits.handshake {
		most.handshake = testTimeout
	}
	l, err := listen("127.0.0.1:0", cfg, slog.New(slog.NewTextHandler(lines, nil)), most)
	must(t, l, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- l.Serve(ctx, h) }()
	p := &port{Listener: l, log: lines}
	p.drain = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	t.Cleanup(func() {
		p.drain()
		if err := l.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return p
}

func (p *port) addr() string { return p.Addr().String() }

// whoami responds with the kind and node of the client.
var whoami = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	id := IdentityOf(r)
	_, _ = io.WriteString(w, strings.TrimSuffix(id.Kind.String()+" "+id.Node, " "))
})

func newClient(t testing.TB, cfg *TLS) *Client {
	t.Helper()
	c := NewClient(cfg)
	c.dial, c.ping, c.pingWait = testTimeout, time.Hour, time.Hour // a server without processor time is not dead
	t.Cleanup(c.Close)
	return c
}

// get sends a GET request and returns the status and body.
func get(t testing.TB, c *Client, addr, path string) (int, string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	req, err := http.NewRequest(http.MethodGet, "http://server"+path, nil)
	must(t, req, err)
	res, err := c.Do(ctx, addr, req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return res.StatusCode, strings.TrimSpace(string(body)), err
}

func tcp(t testing.TB, addr string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	must(t, c, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}
