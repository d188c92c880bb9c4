//go:build ci || release

package integration

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// forget deletes the peering to another cluster, which has no imported services.
func (m *peeredMesh) forget(other *peeredMesh) {
	m.Helper()
	p, err := m.server.Store.Read().Peering(nil, "default", other.name)
	m.must(err)
	deleted := *p
	deleted.State = peering.Deleting
	m.propose(fsm.PeeringSet{Peering: deleted, IfIndex: p.ModifyIndex})
}

// replace writes a peering with another cluster by the name of a known one.
func (m *peeredMesh) replace(other *peeredMesh) {
	m.Helper()
	p, err := m.server.Store.Read().Peering(nil, "default", other.name)
	m.must(err)
	next := *p
	next.Remote.TrustDomain = "44444444-2222-3333-4444-555555555555.consul"
	m.propose(fsm.PeeringSet{Peering: next, IfIndex: p.ModifyIndex})
}

// Whoever may not call any more loses open connections too: after a change of intentions or exports, and with the peering.
func TestPeers_OpenConnections(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	for _, builtIn := range []bool{true, false} {
		for _, policy := range []string{"deny", "allow"} {
			name := "Envoy"
			if builtIn {
				name = "built-in proxy"
			}
			t.Run(name+", "+policy+" by default", func(t *testing.T) {
				if !builtIn {
					realenvoy.Path(t)
				}
				shop, east := startPeered(t, "shop", func(c *config.Config) { c.ACL.DefaultPolicy = policy }), startPeered(t, "east")
				shop.drainTime = "600"
				restore := func() {
					shop.exports([]string{"east"}, "api")
					shop.intend("api", fromPeer("east", "web", api.IntentionActionAllow))
					shop.knows(east)
				}
				restore()
				if builtIn {
					shop.builtIn("api", greetingServer(t))
				} else {
					shop.sidecar("api", greetingServer(t))
				}
				shop.startGateway(builtIn)
				east.knows(shop)
				east.imports(shop, "api", "tcp", catalog.Passing)
				at := east.caller(builtIn, "web", shop, "api", "")
				for _, c := range []struct {
					name string
					end  func()
				}{
					{"a deny intention", func() { shop.intend("api", fromPeer("east", "web", api.IntentionActionDeny)) }},
					{"a withdrawn export", func() { shop.exports([]string{"other"}, "api") }},
					{"a deleted peering", func() { shop.forget(east) }},
					{"a peering with another cluster by this name", func() { shop.replace(east) }},
				} {
					var open net.Conn
					testkit.Eventually(t, "a connection before "+c.name, func() bool {
						conn, first := greeting(t, at)
						open = conn
						return first == "hello"
					})
					c.end()
					testkit.Eventually(t, c.name+" closes the open connection", func() bool { return !echoes(open) })
					// Threads of Envoy apply a change one after the other: one can still accept a connection, and then closes it too.
					for last, first := greeting(t, at); first != ""; last, first = greeting(t, at) {
						if builtIn {
							t.Fatalf("after %s a caller gets %q", c.name, first)
						}
						testkit.Eventually(t, c.name+" closes the last connection", func() bool { return !echoes(last) })
					}
					restore()
				}
			})
		}
	}
}

// The same for requests over connections that clients and proxies keep open.
func TestEnvoyPeers_PooledRequests(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	for _, policy := range []string{"deny", "allow"} {
		t.Run(policy+" by default", func(t *testing.T) { endPooledRequests(t, policy) })
	}
}

func endPooledRequests(t *testing.T, policy string) {
	realenvoy.Path(t)
	shop, east, west := startPeered(t, "shop", func(c *config.Config) { c.ACL.DefaultPolicy = policy }), startPeered(t, "east"), startPeered(t, "west")
	shop.drainTime = "600" // a replaced listener does not end the connections
	shop.setProtocol("api", "http")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "api") }))
	t.Cleanup(s.Close)
	restore := func() {
		shop.exports([]string{"east", "west"}, "api")
		shop.intend("api", fromPeer("east", "web", api.IntentionActionAllow))
		shop.knows(east)
		shop.knows(west)
	}
	restore()
	shop.sidecar("api", s.Listener.Addr().(*net.TCPAddr).Port)
	shop.startGateway(false)
	east.knows(shop)
	east.imports(shop, "api", "http", catalog.Passing)
	at := east.caller(false, "web", shop, "api", "")
	client := http.Client{Timeout: soon}
	answers := func() bool {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+at, nil)
		shop.must(err)
		answer, err := client.Do(r)
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		_, _ = io.Copy(io.Discard, answer.Body) // so that the connection is used again
		return answer.StatusCode == http.StatusOK
	}
	for _, c := range []struct {
		name string
		end  func()
	}{
		{"a deny intention", func() { shop.intend("api", fromPeer("east", "web", api.IntentionActionDeny)) }},
		{"an export to another peer alone", func() { shop.exports([]string{"west"}, "api") }},
		{"a deleted peering", func() { shop.forget(east) }},
		{"the end of all peerings", func() { shop.forget(west); shop.forget(east) }},
	} {
		testkit.Eventually(t, "an answer before "+c.name, answers)
		c.end()
		testkit.Eventually(t, c.name+" ends the calls", func() bool { return !answers() })
		restore()
	}
	east.rotateRoots()
	shop.knows(east)
	testkit.Eventually(t, "an answer after a rotation of the roots", answers)
}

// Peerings and exports come and go without an effect on the connections between local services.
func TestEnvoyPeers_LocalConnectionsStay(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	shop, east := startPeered(t, "shop", func(c *config.Config) { c.DefaultIntentionPolicy = "allow" }), startPeered(t, "east")
	shop.setProtocol("api", "http")
	callees := []sidecar{shop.sidecar("db", greetingServer(t)), shop.sidecar("api", upgradeServer(t))}
	db, web := freePort(t), freePort(t)
	shop.sidecar("web", 1, api.Upstream{DestinationName: "db", LocalBindPort: db}, api.Upstream{DestinationName: "api", LocalBindPort: web})
	held := map[string]net.Conn{}
	testkit.Eventually(t, "web calls both", func() bool {
		c, first := greeting(t, onLoopback(db))
		held["db"], held["api"] = c, upgradedConn(t, onLoopback(web))
		return first == "hello" && held["api"] != nil
	})
	expect := func(change string, peers bool) {
		t.Helper()
		for _, s := range callees {
			testkit.Eventually(t, change+" reaches the proxy", func() bool {
				return strings.Contains(s.adminPage(t, "/config_dump?include_eds"), "consul.intentions@east") == peers
			})
			s.drained(t)
		}
		for name, c := range held {
			if !echoes(c) {
				t.Fatalf("SAFETY: %s closes the local connection to %s", change, name)
			}
		}
	}
	shop.exports([]string{"east"}, "db")
	shop.knows(east)
	expect("the first peering", true)
	shop.forget(east)
	expect("the end of the last peering", false)
}

// A WebSocket is one request, and still ends with the permission of its caller, or with the export that it has called.
func TestEnvoyPeers_WebSocket(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	shop, east := startPeered(t, "shop"), startPeered(t, "east")
	shop.drainTime = "600"
	shop.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "http"}})
	shop.write(&api.ServiceResolverConfigEntry{
		Kind: api.ServiceResolver, Name: "chat", Redirect: &api.ServiceResolverRedirect{Service: "api"},
	})
	others := fromPeer("east", "*", "", &api.IntentionPermission{
		Action: api.IntentionActionAllow, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/"},
	})
	restore := func() {
		shop.exports([]string{"east"}, "*", "chat")
		shop.intend("api", others)
		shop.knows(east)
	}
	restore()
	callee := shop.sidecar("api", upgradeServer(t))
	shop.startGateway(false)
	east.knows(shop)
	east.imports(shop, "api", "http", catalog.Passing)
	east.imports(shop, "chat", "http", catalog.Passing)
	web, job := east.caller(false, "web", shop, "api", ""), east.caller(false, "job", shop, "chat", "")
	connect := func(address string) (c net.Conn) {
		testkit.Eventually(t, "a WebSocket", func() bool { c = upgradedConn(t, address); return c != nil && echoes(c) })
		return c
	}
	kept := connect(job)
	// Earlier releases of Envoy lack the filter state, and keep all WebSockets.
	checks := !regexp.MustCompile(`"version": "[^/"]*/1\.[23]\d\.`).MatchString(callee.adminPage(t, "/server_info"))
	for _, c := range []struct {
		name      string
		end       func()
		endsOther bool
	}{
		{"a deny intention", func() { shop.intend("api", others, fromPeer("east", "web", api.IntentionActionDeny)) }, false},
		{"a withdrawn export", func() { shop.exports([]string{"east"}, "chat") }, false},
		{"a deleted peering", func() { shop.forget(east) }, true},
	} {
		open := connect(web)
		c.end()
		testkit.Eventually(t, c.name+" denies requests", func() bool { return httpStatus("http://"+web) != http.StatusOK })
		if checks {
			testkit.Eventually(t, c.name+" closes the WebSocket", func() bool { return !echoes(open) })
		}
		if !c.endsOther && !echoes(kept) {
			t.Errorf("SAFETY: %s closes the WebSocket of an allowed caller", c.name)
		}
		restore()
	}
	connect(web)
}
