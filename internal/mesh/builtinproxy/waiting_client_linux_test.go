package builtinproxy

import (
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
)

// stallable forwards connections to an address, but no new ones while stall is locked.
func stallable(t *testing.T, to string, stall *sync.RWMutex) (address string, accepted *atomic.Int64) {
	return sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
		stall.RLock()
		far, err := net.Dial("tcp", to)
		stall.RUnlock()
		if err == nil {
			relay.Run(t.Context(), relay.NewConn(conn), relay.NewConn(far), nil)
		}
	})
}

func TestUpstream_DropsOnlyClientsThatGaveUp(t *testing.T) {
	t.Parallel()
	ends := map[string]func(*net.TCPConn){
		"waits":       func(*net.TCPConn) {},
		"half-closes": func(c *net.TCPConn) { _ = c.CloseWrite() },
		"forgets":     func(c *net.TCPConn) { _ = c.Close() },
		"resets":      func(c *net.TCPConn) { relay.Reset(c) },
		"times-out":   func(c *net.TCPConn) { time.AfterFunc(2*sockets.MinClientTimeout, func() { _ = c.Close() }) },
	}
	for protocol, dropped := range map[string][]string{"HTTP/1.1": {"resets", "times-out"}, "other": {"resets"}} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			const response = "HTTP/1.1 204 No Content\r\n\r\n"
			request := func(name string) string { return "GET /" + name + " " + protocol + "\r\nHost: api\r\n\r\n" }
			var received testkit.Buffer
			app, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
				data := make([]byte, 100)
				n, _ := conn.Read(data)
				_, _ = received.Write(data[:n])
				_, _ = io.WriteString(conn, response)
			})
			a := newAgent(t)
			var stall sync.RWMutex
			instance, accepted := stallable(t, a.sidecar(app), &stall)
			a.change(func() { a.instances["api"] = []string{instance} })
			settings := upstreamTo("web", "api")
			settings.Upstreams[0].ConnectTimeout = defaultConnect
			web := a.start(Config{Settings: settings})
			awaitOpen := func(want int) {
				testkit.Eventually(t, "the number of connections", func() bool { return web.proxy.connections.count() == want })
			}
			mustCall(t, web.at["api"], request("first"), response)
			awaitOpen(0)

			stall.Lock()
			accepted.Store(0)
			for name, end := range ends {
				conn := sockettest.Dial(t, web.at["api"])
				_, _ = io.WriteString(conn, request(name))
				end(conn)
			}
			testkit.Eventually(t, "an attempt for each client", func() bool { return accepted.Load() >= int64(len(ends)) })
			awaitOpen(len(ends) - len(dropped))
			stall.Unlock()

			for name := range ends {
				want := !slices.Contains(dropped, name)
				testkit.Eventually(t, "the right result for a client that "+name, func() bool {
					return strings.Contains(received.String(), name) == want
				})
			}
		})
	}
}
