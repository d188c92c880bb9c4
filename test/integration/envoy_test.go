//go:build ci || release

package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// onLoopback returns a loopback address.
func onLoopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// sidecar is a running Envoy with its public address and admin address.
type sidecar struct{ public, admin string }

// sidecar registers a service on a port with a sidecar, and starts the sidecar's Envoy.
func (m *meshAgent) sidecar(name string, port int, upstreams ...api.Upstream) sidecar {
	m.Helper()
	return m.sidecarAt(name, port, freePort(m.T), api.AgentServiceConnectProxyConfig{Upstreams: upstreams})
}

// sidecarAt is sidecar with a public port and a complete proxy configuration.
func (m *meshAgent) sidecarAt(name string, port, public int, proxy api.AgentServiceConnectProxyConfig) sidecar {
	m.Helper()
	return m.sidecarOf(api.AgentServiceRegistration{ID: name, Name: name, Port: port}, public, proxy)
}

// sidecarOf is sidecarAt with a complete service registration.
func (m *meshAgent) sidecarOf(service api.AgentServiceRegistration, public int, proxy api.AgentServiceConnectProxyConfig) sidecar {
	m.Helper()
	admin := onLoopback(freePort(m.T))
	service.Connect = &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
		Address: "127.0.0.1", Port: public, Checks: api.AgentServiceChecks{{Name: "lives", AliasService: service.ID}},
		Proxy: &proxy,
	}}
	m.must(m.client.Agent().ServiceRegister(&service))
	var direct netip.AddrPort
	if m.direct {
		direct = netip.MustParseAddrPort(onLoopback(service.Port))
	}
	bootstrap, err := envoyconfig.Bootstrap{
		Direct: direct, RTOMax: m.rtoMax,
		ID: service.ID + "-sidecar-proxy", Cluster: service.Name, Datacenter: "dc1", Token: management, Config: m.bootstrapConfig,
		Admin: netip.MustParseAddrPort(admin), Agent: envoyconfig.Agent{Addr: netip.MustParseAddrPort(m.grpc)}, Recent: true,
	}.JSON()
	m.must(err)
	realenvoy.Start(m, bootstrap, "--drain-time-s", m.drainTime)
	return sidecar{public: onLoopback(public), admin: admin}
}

// calls has web call a service at a port through two Envoys, and returns where.
func (m *meshAgent) calls(service string, port int) string {
	m.Helper()
	m.sidecar(service, port)
	upstream := freePort(m.T)
	m.sidecar("web", 1, api.Upstream{DestinationName: service, LocalBindPort: upstream})
	return onLoopback(upstream)
}

// setIntention writes an intention.
func (m *meshAgent) setIntention(source, destination string, action api.IntentionAction, permissions ...*api.IntentionPermission) {
	m.Helper()
	_, err := m.client.Connect().IntentionUpsert(&api.Intention{
		SourceName: source, DestinationName: destination, Action: action, Permissions: permissions}, nil)
	m.must(err)
}

// setProtocol says which protocol a service has.
func (m *meshAgent) setProtocol(service, protocol string) {
	m.Helper()
	_, _, err := m.client.ConfigEntries().Set(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: service, Protocol: protocol}, nil)
	m.must(err)
}

// helloServer is an HTTP server, and returns its port.
func helloServer(t *testing.T) int {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "hello") }))
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).Port
}

// httpStatus calls a URL over a connection of its own and returns the status; 0 is none.
func httpStatus(url string) int {
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: soon}
	r, err := c.Get(url)
	if err != nil {
		return 0
	}
	_, _ = io.Copy(io.Discard, r.Body)
	_ = r.Body.Close()
	return r.StatusCode
}

func TestEnvoy_InvalidConfigEntry(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	_, _, err := m.client.ConfigEntries().Set(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "HTTP"}}, nil)
	m.must(err)
	url := "http://" + m.calls("api", helloServer(t))
	m.setIntention("web", "api", "",
		&api.IntentionPermission{Action: api.IntentionActionDeny, HTTP: &api.IntentionHTTPPermission{PathRegex: `/\p{Letter}+`}},
		&api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/"}})
	testkit.Eventually(t, "web calls api", func() bool { return httpStatus(url+"/1") == http.StatusOK })
	if got := httpStatus(url + "/admin"); got != http.StatusForbidden {
		t.Errorf("a path of a class that only Go knows: %d", got)
	}

	found, _, err := m.client.Health().Connect("api", "", false, nil)
	m.must(err)
	gone := func(node string, port int) error {
		_, err := m.client.Catalog().Register(&api.CatalogRegistration{
			Node: node, Address: "127.0.0.1",
			Service: &api.AgentService{Kind: api.ServiceKindConnectProxy, ID: "api-proxy", Service: "api-proxy", Port: port,
				Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "api"}},
			Check: &api.AgentCheck{Node: node, CheckID: "lives", Name: "lives", Status: api.HealthCritical},
		}, nil)
		return err
	}
	m.must(gone("odd", 70000)) // accepted as by earlier releases, and left out
	m.must(gone("a-dead-node", found[0].Service.Port))
	_, err = m.client.Connect().IntentionUpsert(&api.Intention{SourceName: "other", DestinationName: "api", Permissions: []*api.IntentionPermission{
		{Action: api.IntentionActionDeny, HTTP: &api.IntentionHTTPPermission{Header: []api.IntentionHTTPHeaderPermission{{Name: "x\n", Present: true}}}},
	}}, nil)
	if err == nil {
		t.Error("a header's name of two lines is taken")
	}
	// What comes after them proves that both proxies have heard of the entries.
	m.setIntention("web", "api", api.IntentionActionDeny)
	testkit.Eventually(t, "api rejects web", func() bool { return httpStatus(url+"/1") == http.StatusForbidden })
	m.setIntention("web", "api", api.IntentionActionAllow)
	testkit.Eventually(t, "web calls api again", func() bool { return httpStatus(url+"/1") == http.StatusOK })
}

// greetingServer starts a TCP server that sends a greeting and then echoes its input. It returns the port.
func greetingServer(t *testing.T) int {
	return greeterAt(t, "tcp", onLoopback(0)).(*net.TCPAddr).Port
}

func greeterAt(t *testing.T, network, address string) net.Addr {
	return serveTCP(t, network, address, func(c net.Conn) {
		_, _ = io.WriteString(c, "hello")
		_, _ = io.Copy(c, c)
	})
}

// serveTCP calls handle for each connection and closes the connection afterwards.
func serveTCP(t *testing.T, network, address string, handle func(net.Conn)) net.Addr {
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				handle(c)
			}()
		}
	}()
	return l.Addr()
}

// greeting connects to a greetingServer, and returns the connection and the greeting, "" without one.
func greeting(t *testing.T, address string) (net.Conn, string) {
	t.Helper()
	c, err := net.DialTimeout("tcp", address, soon)
	if err != nil {
		return nil, ""
	}
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(soon))
	first := make([]byte, 5)
	n, _ := io.ReadFull(c, first)
	return c, string(first[:n])
}

// echoes reports whether a connection still works.
func echoes(c net.Conn) bool {
	_ = c.SetDeadline(time.Now().Add(soon))
	answer := make([]byte, 1)
	_, err := io.WriteString(c, "x")
	if err == nil {
		_, err = io.ReadFull(c, answer)
	}
	return err == nil
}

// A denied client receives nothing from a service that sends data first, and open connections of a newly denied client
// are closed. Other connections stay open.
func TestEnvoy_DeniedTCP(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	for _, c := range []struct{ policy, address string }{{"deny", ""}, {"allow", ""}, {"deny", "localhost"}, {"deny", "a socket"}} {
		policy := c.policy
		t.Run("where the default is to "+policy+" "+c.address, func(t *testing.T) {
			m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = policy })
			port, at := greetingServer(t), api.AgentServiceConnectProxyConfig{LocalServiceAddress: c.address}
			if c.address == "a socket" {
				at = api.AgentServiceConnectProxyConfig{LocalServiceSocketPath: filepath.Join(t.TempDir(), "s")}
				greeterAt(t, "unix", at.LocalServiceSocketPath)
			}
			db := m.sidecarAt("db", port, freePort(t), at)
			upstreams := map[string]string{}
			for _, caller := range []string{"web", "job"} {
				port := freePort(t)
				m.sidecar(caller, 1, api.Upstream{DestinationName: "db", LocalBindPort: port})
				upstreams[caller] = onLoopback(port)
			}
			m.setIntention("web", "db", api.IntentionActionAllow)
			if policy == "deny" {
				m.setIntention("job", "db", api.IntentionActionAllow)
			}
			held := map[string]net.Conn{}
			for caller, address := range upstreams {
				testkit.Eventually(t, caller+" is let in", func() bool {
					conn, first := greeting(t, address)
					held[caller] = conn
					return first == "hello"
				})
			}
			m.setIntention("web", "db", api.IntentionActionDeny)
			began := time.Now()
			testkit.Eventually(t, "no connection from web", func() bool { return !echoes(held["web"]) })
			t.Logf("web was cut off after %v", time.Since(began))
			testkit.Eventually(t, "no response for web", func() bool { _, first := greeting(t, upstreams["web"]); return first == "" })
			for range 20 {
				if _, first := greeting(t, upstreams["web"]); first != "" {
					t.Fatalf("SAFETY: web is denied and hears %q", first)
				}
			}
			db.drained(t)
			if !echoes(held["job"]) {
				t.Error("SAFETY: the connection of another caller has ended")
			}
		})
	}
}

func TestEnvoy_DeniedHTTP(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.setProtocol("api", "http2")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	url := "http://" + m.calls("api", server.Listener.Addr().(*net.TCPAddr).Port)
	transport := &http.Transport{Protocols: server.Config.Protocols}
	t.Cleanup(transport.CloseIdleConnections)
	held := http.Client{Transport: transport, Timeout: soon}
	connections := map[string]bool{}
	call := func() int {
		trace := &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { connections[i.Conn.LocalAddr().String()] = true }}
		r, err := http.NewRequestWithContext(httptrace.WithClientTrace(m.ctx, trace), http.MethodGet, url, nil)
		m.must(err)
		answer, err := held.Do(r)
		if err != nil {
			return 0
		}
		_ = answer.Body.Close()
		return answer.StatusCode
	}
	m.setIntention("web", "api", api.IntentionActionAllow)
	testkit.Eventually(t, "web calls api", func() bool { return call() == http.StatusOK })
	clear(connections)
	m.setIntention("web", "api", api.IntentionActionDeny)
	began := time.Now()
	testkit.Eventually(t, "web's request is rejected", func() bool { return call() == http.StatusForbidden })
	t.Logf("web was refused after %v", time.Since(began))
	m.setIntention("web", "api", api.IntentionActionAllow)
	testkit.Eventually(t, "web calls api again", func() bool { return call() == http.StatusOK })
	if len(connections) != 1 {
		t.Errorf("it took %d connections", len(connections))
	}
}

// The sidecar of a stopping task serves until its connections are closed.
func TestEnvoy_DeregisteredServiceClosesDeniedConnections(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	m.sidecar("db", greetingServer(t))
	connections := map[string]net.Conn{}
	for _, caller := range []string{"web", "job"} {
		port := freePort(t)
		m.sidecar(caller, 1, api.Upstream{DestinationName: "db", LocalBindPort: port})
		m.setIntention(caller, "db", api.IntentionActionAllow)
		testkit.Eventually(t, caller+" connects", func() bool {
			conn, first := greeting(t, onLoopback(port))
			connections[caller] = conn
			return first == "hello"
		})
	}
	m.must(m.client.Agent().ServiceDeregister("db-sidecar-proxy"))
	m.must(m.client.Agent().ServiceDeregister("db"))
	m.setIntention("web", "db", api.IntentionActionDeny)
	began := time.Now()
	testkit.Eventually(t, "the denied connection ends", func() bool { return !echoes(connections["web"]) })
	t.Logf("it ended after %v", time.Since(began))
	if !echoes(connections["job"]) {
		t.Error("SAFETY: an allowed connection has ended")
	}
}
