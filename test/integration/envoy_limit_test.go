//go:build ci || release

package integration

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// upgrade opens a WebSocket. It is unusable if the proxy rejects the connection.
func (c *caller) upgrade(address string) openTCP {
	conn, err := c.dial(address, "")
	if err != nil {
		return openTCP{}
	}
	c.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(soon))
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	r, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || r.Body.Close() != nil || r.StatusCode != http.StatusSwitchingProtocols {
		return openTCP{}
	}
	return openTCP{conn}
}

// The limit is set, raised, lowered and removed. Each value applies, and none drains the listener.
func TestEnvoy_ConnectionLimitKeepsWebSockets(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			_, _ = io.Copy(conn, conn)
		}
	}))
	defer app.Close()
	m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "chat", Protocol: "http"})
	chat, web := m.sidecar("chat", app.Listener.Addr().(*net.TCPAddr).Port), m.caller("web", "")
	var held []openTCP
	for _, limit := range []int{0, 2, 3, 1, 0} {
		m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "chat", Protocol: "http", MaxInboundConnections: limit})
		if limit > 0 {
			chat.configured(t, fmt.Sprintf(`"max_connections": "%d"`, limit))
		} else {
			testkit.Eventually(t, "no limit", func() bool { return !strings.Contains(chat.dump(), `"max_connections": "`) })
		}
		testkit.Eventually(t, fmt.Sprintf("the limit %d applies to new connections", limit), func() bool {
			var opened []openTCP
			for range 4 {
				if c := web.upgrade(chat.public); c.works() {
					opened = append(opened, c)
				}
			}
			if len(opened) == cmp.Or(limit, 4) {
				held = append(held, opened...)
				return true
			}
			for _, c := range opened {
				_ = c.Close()
			}
			return false
		})
		if n := chat.draining(); n != 0 {
			t.Fatalf("limit %d: draining() = %d, want 0", limit, n)
		}
		for i, c := range held {
			if !c.works() {
				t.Fatalf("limit %d has closed WebSocket %d", limit, i)
			}
		}
	}
}
