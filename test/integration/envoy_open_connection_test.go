//go:build ci || release

package integration

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// An open connection stays open during changes of certificates, roots and the permissions of other services. Envoy
// closes connections of replaced listeners after its drain time, an hour by default and a second here.
func TestEnvoy_OpenConnectionDuringUnrelatedChanges(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	callees := map[string]sidecar{"db": m.sidecar("db", greetingServer(t)), "api": m.sidecar("api", upgradeServer(t))}
	callers, held := map[string]sidecar{}, map[string]net.Conn{}
	for _, caller := range []string{"web", "job"} {
		db, web := freePort(t), freePort(t)
		callers[caller] = m.sidecar(caller, 1, api.Upstream{DestinationName: "db", LocalBindPort: db}, api.Upstream{DestinationName: "api", LocalBindPort: web})
		testkit.Eventually(t, caller+" calls db", func() bool {
			c, first := greeting(t, onLoopback(db))
			held[caller+" to db"] = c
			return first == "hello"
		})
		testkit.Eventually(t, caller+" calls api", func() bool {
			c := upgradedConn(t, onLoopback(web))
			held[caller+" to api"] = c
			return c != nil
		})
	}
	m.setIntention("job", "db", api.IntentionActionDeny)
	testkit.Eventually(t, "no connection from job", func() bool { return !echoes(held["job to db"]) })
	for _, bits := range []int{384, 521, 256} {
		m.rotate(bits, callees["db"], callees["api"], callers["web"])
	}
	m.setIntention("job", "api", api.IntentionActionDeny)
	m.setIntention("job", "db", api.IntentionActionAllow)
	testkit.Eventually(t, "job calls db again", func() bool {
		_, first := greeting(t, held["job to db"].RemoteAddr().String())
		return first == "hello"
	})
	for _, s := range []sidecar{callees["db"], callees["api"], callers["web"]} {
		s.drained(t)
	}
	for _, name := range []string{"web to db", "web to api"} {
		if !echoes(held[name]) {
			t.Errorf("the connection of %s has ended", name)
		}
	}
}

// upgradeServer starts an HTTP server that echoes data after a protocol upgrade, and returns its port.
func upgradeServer(t *testing.T) int { return upgradeServerOf(t, "") }

// upgradeServerOf is upgradeServer with a response to requests without an upgrade.
func upgradeServerOf(t *testing.T, response string) int {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			_, _ = io.WriteString(w, response)
			return
		}
		c, buffered, err := w.(http.Hijacker).Hijack()
		if err != nil {
			return
		}
		defer c.Close()
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
		_, _ = io.Copy(c, buffered)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).Port
}

// upgradedConn connects to an upgradeServer, and returns nil if the upgrade fails.
func upgradedConn(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.DialTimeout("tcp", address, soon)
	if err != nil {
		return nil
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(soon))
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: api\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil || r.StatusCode != http.StatusSwitchingProtocols {
		return nil
	}
	return c
}

// drained waits until Envoy has closed the connections of replaced listeners.
func (s sidecar) drained(t *testing.T) {
	t.Helper()
	const none = "listener_manager.total_filter_chains_draining: 0\nlistener_manager.total_listeners_draining: 0\n"
	testkit.Eventually(t, "nothing drains", func() bool { return s.stats(t, "_draining$") == none })
}

// stats returns the Envoy statistics matching a pattern.
func (s sidecar) stats(t *testing.T, pattern string) string {
	t.Helper()
	return s.adminPage(t, "/stats?filter="+pattern)
}

// adminPage returns a page of Envoy's admin API.
func (s sidecar) adminPage(t *testing.T, path string) string {
	t.Helper()
	r, err := http.Get("http://" + s.admin + path)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// rotate creates a new root of the mesh CA, and waits until the sidecars use certificates signed with it.
func (m *meshAgent) rotate(bits int, sidecars ...sidecar) {
	m.Helper()
	config, _, err := m.client.Connect().CAGetConfig(nil)
	m.must(err)
	config.Config["PrivateKeyBits"], config.Config["PrivateKeyType"] = bits, "ec"
	_, err = m.client.Connect().CASetConfig(config, nil)
	m.must(err)
	roots, _, err := m.client.Connect().CARoots(nil)
	m.must(err)
	var active *x509.Certificate
	for _, r := range roots.Roots {
		if block, _ := pem.Decode([]byte(r.RootCertPEM)); r.Active {
			active, err = x509.ParseCertificate(block.Bytes)
			m.must(err)
		}
	}
	for i, s := range sidecars {
		testkit.Eventually(m.T, fmt.Sprintf("a certificate of the new root at sidecar %d", i), func() bool {
			c, err := tls.Dial("tcp", s.public, &tls.Config{InsecureSkipVerify: true}) // checked below
			if err != nil {
				return false
			}
			defer c.Close()
			return c.ConnectionState().PeerCertificates[0].CheckSignatureFrom(active) == nil
		})
	}
}
