package builtinproxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/test/support/testkit"
)

// host is the address of an instance, whose open connections a test can lose in the ways of a real one.
type host struct {
	address string
	forward atomic.Pointer[string] // where new connections go
	frozen  sync.RWMutex           // is locked while nothing is forwarded

	mu   sync.Mutex // guards open
	open []net.Conn
}

func newHost(t *testing.T, instance string) *host {
	h := new(host)
	h.forward.Store(&instance)
	h.address, _ = sockettest.ServeAt(t, "127.0.0.1:0", func(in net.Conn) {
		out, err := net.Dial("tcp", *h.forward.Load())
		if err != nil {
			return
		}
		h.mu.Lock()
		h.open = append(h.open, in)
		h.mu.Unlock()
		relay.Run(t.Context(), relay.NewConn(in), relay.NewConn(out), func(bool, []byte, error) {
			h.frozen.RLock()
			defer h.frozen.RUnlock()
		})
	})
	return h
}

func (h *host) each(lose func(net.Conn)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, conn := range h.open {
		if _, err := conn.Write(nil); err == nil { // it is still open
			lose(conn)
		}
	}
}

func (h *host) crash(*testing.T) { h.each(func(conn net.Conn) { _ = conn.Close() }) }

func (h *host) reboot(*testing.T) { h.each(relay.Reset) }

func (h *host) vanish(t *testing.T) {
	h.each(func(conn net.Conn) { sockettest.DropPackets(t, conn) })
}

func TestReuse_StaleLinkCostsNoCall(t *testing.T) {
	for _, c := range []struct {
		name    string
		lose    func(*host, *testing.T)
		replace bool // a new task has the address, and is the only one
	}{
		{name: "crash", lose: (*host).crash},
		{name: "vanished host", lose: (*host).vanish},
		{name: "freeze", lose: func(h *host, t *testing.T) {
			h.frozen.Lock()
			t.Cleanup(h.frozen.Unlock)
		}},
		{name: "reused address", lose: (*host).reboot, replace: true},
		{name: "reused address that drops the old connections", lose: (*host).vanish, replace: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var arrived sync.Map
			handle := func(w http.ResponseWriter, r *http.Request) {
				if _, twice := arrived.LoadOrStore(r.URL.Path, true); twice {
					t.Errorf("SAFETY: %s arrived twice", r.URL.Path)
				}
				echoBody(w, r)
			}
			a := newAgent(t)
			old, other := startHTTPTask(t, a, "old", handle), startHTTPTask(t, a, "other", handle)
			h := newHost(t, old.address)
			a.change(func() { a.instances["api"] = []string{h.address} })
			settings := upstreamTo("web", "api")
			settings.Upstreams[0].ConnectTimeout = defaultConnect
			web := a.start(Config{Settings: settings})
			web.awaitIdleLinks(t, 8)

			if c.replace {
				h.forward.Store(&other.address)
			} else {
				h.forward.Store(new(sockettest.UnusedAddress(t)))
				a.setInstances(web, h.address, other.address)
			}
			c.lose(h, t)
			var clients sync.WaitGroup
			for client := range 4 {
				clients.Go(func() {
					for n := range 6 {
						p := newPoster(t, web.at["api"])
						if task, err := p.post(fmt.Sprint(client, "-", n), n); task != "other" || err != nil {
							t.Errorf("post() = %q, %v", task, err)
						}
						_ = p.Close()
					}
				})
			}
			clients.Wait()
		})
	}
}

// The caller still has the ticket that announces links.
func TestReuse_AnotherProgramAtTheAddress(t *testing.T) {
	for name, protocols := range map[string][]string{"with another protocol": {"h2"}, "without protocols": nil} {
		t.Run(name, func(t *testing.T) {
			a := newAgent(t)
			h := newHost(t, a.sidecar(echo(t, "")))
			web := a.caller(Config{}, h.address)
			web.awaitIdleLinks(t, 2)

			var offers atomic.Int64
			h.forward.Store(new(a.nativeServer(t, &tls.Config{
				NextProtos: protocols,
				GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
					offers.Add(int64(len(hello.SupportedProtos)))
					return nil, nil
				},
			})))
			h.reboot(t)
			for range 4 {
				mustCall(t, web.at["api"], "x", "x")
			}
			if n := offers.Load(); n != 1 {
				t.Errorf("the caller has offered a link %d times, want once", n)
			}
		})
	}
}

// The kernel closes the link of a proxy that dies as it would any other socket.
func TestReuse_DeadProxyIsNoEndOfData(t *testing.T) {
	for _, dies := range []string{"web", "api"} {
		t.Run(dies, func(t *testing.T) {
			ends := make(chan error, 1)
			application, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
				if n, err := io.Copy(conn, struct{ io.Reader }{conn}); n > 0 {
					ends <- err
				}
			})
			a := newAgent(t)
			h := newHost(t, a.sidecar(application))
			web := a.caller(Config{}, h.address)
			web.awaitIdleLinks(t, 1)
			client := sockettest.Dial(t, web.at["api"])
			if _, err := io.WriteString(client, "x"); err != nil || sockettest.ReadByte(client) != nil {
				t.Fatal("the call has failed")
			}

			var err error
			if dies == "web" {
				h.each(func(conn net.Conn) { _ = conn.(*net.TCPConn).CloseRead() })
				err = <-ends
			} else {
				h.each(func(conn net.Conn) { _ = conn.(*net.TCPConn).CloseWrite() })
				_, err = io.ReadAll(client)
			}
			if err == nil {
				t.Error("SAFETY: the other application got a normal end")
			}
		})
	}
}

func TestReuse_FrozenApplicationIsAvoided(t *testing.T) {
	t.Parallel()
	frozen, healthy := newFreezingApp(t), newFreezingApp(t)
	web := newAgent(t).callerOf(t, frozen, healthy)
	testkit.Eventually(t, "links to both instances", func() bool {
		web.awaitIdleLinks(t, 8)
		mustCall(t, web.at["api"], "x", "x")
		return frozen.sidecar.reused() > 0
	})

	frozen.frozen.Lock()
	defer frozen.frozen.Unlock()
	frozen.fillBacklog(t)
	before := frozen.sidecar.reused()
	for range 10 {
		checkEcho(t, web.at["api"], "x")
	}
	if n := frozen.sidecar.reused() - before; n > 0 {
		t.Errorf("the frozen application's proxy has taken %d connections", n)
	}
}
