//go:build ci || release

package integration

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/auth/jwt/jwttest"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// caller is a service without a sidecar.
type caller struct {
	*testing.T
	certificate tls.Certificate
}

// caller returns a service of the default partition with its certificate.
func (m *meshAgent) caller(name, namespace string) *caller {
	m.Helper()
	leaf, _, err := m.client.Agent().ConnectCALeaf(name, &api.QueryOptions{Namespace: namespace})
	m.must(err)
	pair, err := tls.X509KeyPair([]byte(leaf.CertPEM), []byte(leaf.PrivateKeyPEM))
	m.must(err)
	return &caller{m.T, pair}
}

func (c *caller) dial(address, sni string, protocols ...string) (net.Conn, error) {
	d := &tls.Dialer{NetDialer: &net.Dialer{Timeout: soon}, Config: &tls.Config{
		Certificates: []tls.Certificate{c.certificate}, InsecureSkipVerify: true, ServerName: sni, NextProtos: protocols, // the server certificate is not tested here
	}}
	ctx, cancel := context.WithTimeout(c.Context(), soon)
	defer cancel()
	return d.DialContext(ctx, "tcp", address)
}

// openConn is an open connection of a caller.
type openConn interface {
	// works reports whether the next request, or the next data, is answered.
	works() bool
}

type openTCP struct{ net.Conn }

func (c openTCP) works() bool { return c.Conn != nil && echoes(c.Conn) }

// newTCP is the address of a greetingServer; each call opens a new connection.
type newTCP string

func (address newTCP) works() bool {
	conn, err := net.DialTimeout("tcp", string(address), soon)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(soon))
	_, err = io.ReadFull(conn, make([]byte, 5))
	return err == nil && echoes(conn)
}

// connect opens a connection to a greetingServer. It is unusable if the caller is denied.
func (c *caller) connect(address, sni string) openTCP {
	conn, err := c.dial(address, sni)
	if err != nil {
		return openTCP{}
	}
	c.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(soon))
	if _, err := io.ReadFull(conn, make([]byte, 5)); err != nil {
		return openTCP{}
	}
	return openTCP{conn}
}

// openHTTP is an HTTP client with a persistent connection.
type openHTTP struct {
	*http.Client
	url, token string
	grpc       bool
}

// ofGRPC maps gRPC status codes from Envoy to HTTP statuses.
var ofGRPC = map[string]int{"7": http.StatusForbidden, "14": http.StatusTooManyRequests, "16": http.StatusUnauthorized}

// status returns the status of the next request, 0 without a response.
func (c *openHTTP) status() int {
	r, err := http.NewRequest(http.MethodGet, c.url, nil)
	if err != nil {
		return 0
	}
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	if c.grpc {
		r.Header.Set("Content-Type", "application/grpc")
	}
	answer, err := c.Do(r)
	if err != nil {
		return 0
	}
	_, _ = io.Copy(io.Discard, answer.Body)
	_ = answer.Body.Close()
	if status, failed := ofGRPC[answer.Header.Get("Grpc-Status")]; failed {
		return status
	}
	return answer.StatusCode
}

func (c *openHTTP) works() bool { return c.status() == http.StatusOK }

// client returns a client for an HTTP service.
func (c *caller) client(address, sni, token string) *openHTTP {
	transport := &http.Transport{ForceAttemptHTTP2: true, DialTLSContext: func(context.Context, string, string) (net.Conn, error) {
		return c.dial(address, sni, "h2", "http/1.1")
	}}
	c.Cleanup(transport.CloseIdleConnections)
	return &openHTTP{Client: &http.Client{Transport: transport, Timeout: soon}, url: "https://" + address, token: token}
}

// during makes calls continuously until stop is called, which returns the number of failed calls.
func during(calls ...openConn) (stop func() string) {
	ctx, cancel := context.WithCancel(context.Background())
	done, lost, total := make(chan struct{}, len(calls)), atomic.Int64{}, atomic.Int64{}
	for _, c := range calls {
		go func() {
			for ctx.Err() == nil {
				total.Add(1)
				if !c.works() {
					lost.Add(1)
				}
			}
			done <- struct{}{}
		}()
	}
	return func() string {
		cancel()
		for range calls {
			<-done
		}
		if lost.Load() > 0 {
			return fmt.Sprintf("%d of %d calls failed", lost.Load(), total.Load())
		}
		return ""
	}
}

// configured waits until the configuration of an Envoy has a text.
func (s sidecar) configured(t *testing.T, text string) {
	t.Helper()
	testkit.Eventually(t, "the proxy has "+text, func() bool { return strings.Contains(s.dump(), text) })
}

// dump returns the configuration of an Envoy, "" where there is none.
func (s sidecar) dump() string {
	r, err := http.Get("http://" + s.admin + "/config_dump?include_eds")
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	all, err := io.ReadAll(r.Body)
	if err != nil {
		return ""
	}
	return string(all)
}

// draining returns the number of replaced listeners and filter chains with open connections, -1 if Envoy does not
// respond.
func (s sidecar) draining() (sum int) {
	r, err := http.Get("http://" + s.admin + "/stats?filter=listener_manager.total_.*_draining")
	if err != nil {
		return -1
	}
	defer r.Body.Close()
	lines := bufio.NewScanner(r.Body)
	for lines.Scan() {
		_, value, _ := strings.Cut(lines.Text(), ": ")
		n, err := strconv.Atoi(value)
		if err != nil {
			return -1
		}
		sum += n
	}
	return sum
}

// A denial closes the open connections of the caller, and no others, after any earlier change.
func TestEnvoy_DeniedAfterAnotherChange(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	m.outside("mail", "localhost", greetingServer(t))
	m.outside("ldap", "127.0.0.1", greetingServer(t))
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{{Name: "mail"}, {Name: "ldap"}}})
	at := map[string]sidecar{"db": m.sidecar("db", greetingServer(t)), "mail": m.terminating("out", `service "mail" { policy = "write" } service "ldap" { policy = "write" }`)}
	at["ldap"] = at["mail"]
	m.direct = true
	otherPort := greetingServer(t)
	at["task"] = m.sidecar("task", greetingServer(t))
	roots, _, err := m.client.Agent().ConnectCARoots(nil)
	m.must(err)
	web, job := m.caller("web", ""), m.caller("job", "")
	defaults := func(text string, change func(*api.ServiceConfigEntry)) func(string) string {
		return func(service string) string {
			e := &api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: service}
			change(e)
			m.write(e)
			return text
		}
	}
	moved := func(address string) func(string) string {
		return func(service string) string {
			port := greetingServer(t)
			m.outside(service, address, port)
			return fmt.Sprintf(`"port_value": %d`, port)
		}
	}
	at["db"].configured(t, defaults(`"max_connections": 2,`, func(e *api.ServiceConfigEntry) { e.MaxInboundConnections = 2 })("db"))
	testkit.Eventually(t, "two connections work, and no third", func() bool {
		working := 0
		for range 3 {
			if c := web.connect(at["db"].public, ""); c.works() {
				working++
				defer c.Close()
			}
		}
		return working == 2
	})
	defaults("", func(*api.ServiceConfigEntry) {})("db")
	for _, c := range []struct {
		service, name string
		change        func(service string) (text string) // expected in the proxy's configuration after the change
	}{
		{"db", "nothing", func(string) string { return "" }},
		{"db", "LocalConnectTimeoutMs", defaults(`"1.234s"`, func(e *api.ServiceConfigEntry) { e.LocalConnectTimeoutMs = 1234 })},
		{"db", "MaxInboundConnections", defaults(`1234`, func(e *api.ServiceConfigEntry) { e.MaxInboundConnections = 1234 })},
		{"db", "BalanceInboundConnections", defaults(`exact_balance`, func(e *api.ServiceConfigEntry) { e.BalanceInboundConnections = "exact_balance" })},
		{"db", "Protocol", defaults(`http_connection_manager`, func(e *api.ServiceConfigEntry) { e.Protocol = "http" })},
		{"task", "MaxInboundConnections", func(service string) string {
			stats := at[service].stats(t, `local_app.upstream_cx_total$&usedonly`)
			if !strings.HasPrefix(stats, "cluster.local_app.") || strings.Contains(stats, "intentions~") {
				t.Errorf("connections do not count for local_app alone:\n%s", stats)
			}
			return defaults(`"max_connections": 1234`, func(e *api.ServiceConfigEntry) { e.MaxInboundConnections = 1234 })(service)
		}},
		{"task", "Protocol", defaults(`http_connection_manager`, func(e *api.ServiceConfigEntry) { e.Protocol = "http" })},
		{"mail", "nothing", func(string) string { return "" }},
		{"mail", "its address", moved("localhost")},
		{"mail", "Protocol", defaults(`http_connection_manager`, func(e *api.ServiceConfigEntry) { e.Protocol = "http" })},
		{"ldap", "its address", moved("127.0.0.1")},
		{"ldap", "Protocol", defaults(`http_connection_manager`, func(e *api.ServiceConfigEntry) { e.Protocol = "http" })},
		{"task", "its port", func(service string) string {
			proxy, _, err := m.client.Agent().Service(service+"-sidecar-proxy", nil)
			m.must(err)
			m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{
				Kind: proxy.Kind, ID: proxy.ID, Name: proxy.Service, Address: proxy.Address, Port: proxy.Port,
				Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: service, LocalServicePort: otherPort},
			}))
			return fmt.Sprintf(`"port_value": %d`, otherPort)
		}},
		{"db", "its registration", func(service string) string { m.must(m.client.Agent().ServiceDeregister(service)); return "" }},
	} {
		t.Run(c.service+", "+c.name, func(t *testing.T) {
			sni := c.service + ".default.dc1.internal." + roots.TrustDomain
			var allowed, denied openTCP
			testkit.Eventually(t, "both connect", func() bool {
				allowed, denied = web.connect(at[c.service].public, sni), job.connect(at[c.service].public, sni)
				return allowed.works() && denied.works()
			})
			lost := during(allowed)
			at[c.service].configured(t, c.change(c.service))
			if !denied.works() {
				t.Error("the change has ended a connection")
			}
			m.setIntention("job", c.service, api.IntentionActionDeny)
			began := time.Now()
			testkit.Eventually(t, "the connection of the denied caller ends", func() bool { return !denied.works() })
			t.Logf("denied after %v", time.Since(began))
			m.setIntention("job", c.service, api.IntentionActionAllow)
			if text := lost(); text != "" {
				t.Error(text)
			}
			defaults("", func(*api.ServiceConfigEntry) {})(c.service)
		})
	}
}

// Names count in any case and in any length, and wildcards in any namespace.
func TestEnvoy_DeniedByAWildcard(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	db := m.sidecar("db", greetingServer(t))
	_, _, err := m.client.Namespaces().Create(&api.Namespace{Name: "team"}, nil)
	m.must(err)
	long := strings.Repeat("a-long.name_", 20)
	callers := []*caller{m.caller("web", ""), m.caller("Web.Shop", "")}
	denied := []*caller{m.caller("job", ""), m.caller("Job", ""), m.caller(long, ""), m.caller("L"+long, ""), m.caller("Web-Shop", ""), m.caller("web", "team")}
	m.setIntention("web", "db", api.IntentionActionAllow)
	m.setIntention("web.shop", "db", api.IntentionActionAllow)
	var held []openTCP
	for _, c := range append(callers, denied...) {
		var conn openTCP
		testkit.Eventually(t, "all connect", func() bool {
			conn = c.connect(db.public, "")
			return conn.works()
		})
		held = append(held, conn)
	}
	lost := during(held[0], held[1])
	for _, namespace := range []string{"default", "*"} {
		_, err := m.client.Connect().IntentionUpsert(&api.Intention{SourceNS: namespace, SourceName: "*", DestinationName: "db", Action: api.IntentionActionDeny}, nil)
		m.must(err)
	}
	for i, c := range held[2:] {
		testkit.Eventually(t, fmt.Sprintf("the end of denied connection %d", i), func() bool { return !c.works() })
	}
	if text := lost(); text != "" {
		t.Error(text)
	}
}

// Envoy frees replaced rules while worker threads may still evaluate them.
func TestEnvoy_RulesReplacedUnderLoad(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	db := m.sidecar("db", greetingServer(t))
	var busy []openConn
	for _, name := range []string{"web", "Web"} {
		c := m.caller(name, "")
		testkit.Eventually(t, name+" connects", func() bool { return c.connect(db.public, "").works() })
		busy = append(busy, c.connect(db.public, ""))
	}
	lost := during(busy...)
	for n := range 100 {
		m.setIntention("job", "db", []api.IntentionAction{api.IntentionActionDeny, api.IntentionActionAllow}[n%2])
	}
	if text := lost(); text != "" {
		t.Error(text)
	}
}

// What changes about requests counts for the next one on an open connection, and no request that is allowed fails.
func TestEnvoy_ChangesOnAnOpenConnection(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	protocols := map[string]string{"api": "http", "app": "http", "rpc": "grpc"}
	for service, protocol := range protocols {
		m.setProtocol(service, protocol)
	}
	m.outside("app", "127.0.0.1", namedHTTPServer(t, "app"))
	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{{Name: "app"}}})
	at := map[string]sidecar{"api": m.sidecar("api", namedHTTPServer(t, "api")), "rpc": m.sidecar("rpc", namedHTTPServer(t, "rpc")), "app": m.terminating("out", `service "app" { policy = "write" }`)}
	roots, _, err := m.client.Agent().ConnectCARoots(nil)
	m.must(err)
	web, job := m.caller("web", ""), m.caller("job", "")
	issuer, later := jwttest.New(t), jwttest.New(t)
	provider := func(i *jwttest.Issuer) {
		m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "okta", Issuer: "okta",
			JSONWebKeySet: &api.JSONWebKeySet{Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keysOf(t, i)))}}})
	}
	token := func(i *jwttest.Issuer) string {
		return i.Sign(t, map[string]any{"iss": "okta", "exp": time.Now().Add(time.Hour).Unix()})
	}
	intentions := func(service string, jwt *api.IntentionJWTRequirement, sources ...*api.SourceIntention) {
		m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: service, Sources: sources, JWT: jwt})
	}
	everybody := &api.SourceIntention{Name: "*", Action: api.IntentionActionAllow}
	for service, s := range at {
		t.Run(service, func(t *testing.T) {
			sni := service + ".default.dc1.internal." + roots.TrustDomain
			provider(issuer)
			intentions(service, nil, everybody)
			good, bad := web.client(s.public, sni, token(issuer)), job.client(s.public, sni, "")
			for _, c := range []*openHTTP{good, bad} {
				c.grpc = protocols[service] == "grpc"
				testkit.Eventually(t, "both call", c.works)
			}
			begins := func(what string, status int, change func()) {
				t.Helper()
				lost := during(good)
				change()
				began := time.Now()
				testkit.Eventually(t, what, func() bool { return bad.status() == status })
				t.Logf("%s after %v", what, time.Since(began))
				if text := lost(); text != "" {
					t.Errorf("%s: %s", what, text)
				}
			}
			begins("a caller is denied", http.StatusForbidden, func() {
				intentions(service, nil, everybody, &api.SourceIntention{Name: "job", Action: api.IntentionActionDeny})
			})
			begins("it is allowed again", http.StatusOK, func() { intentions(service, nil, everybody) })
			begins("a token is required", http.StatusForbidden, func() {
				intentions(service, &api.IntentionJWTRequirement{Providers: []*api.IntentionJWTProvider{{Name: "okta"}}}, everybody)
			})
			bad.token = token(issuer)
			begins("a token is accepted", http.StatusOK, func() {})
			provider(later)
			testkit.Eventually(t, "the key is removed", func() bool { return !bad.works() && !good.works() })
			bad.token = token(later)
			testkit.Eventually(t, "the other key is accepted", bad.works)
			intentions(service, nil, everybody)
			testkit.Eventually(t, "no token is required", good.works)
			if service != "app" {
				m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: service, Protocol: protocols[service], RateLimits: &api.RateLimits{InstanceLevel: api.InstanceLevelRateLimits{RequestsPerSecond: 1}}})
				testkit.Eventually(t, "requests are limited", func() bool { return bad.status() == http.StatusTooManyRequests })
				m.setProtocol(service, protocols[service])
			}
			testkit.Eventually(t, "both call again", func() bool { return good.works() && bad.works() })
			lost := during(good)
			m.setProtocol(service, "tcp")
			s.configured(t, `"stat_prefix": "connect_authz"`)
			intentions(service, nil, everybody, &api.SourceIntention{Name: "job", Action: api.IntentionActionDeny})
			testkit.Eventually(t, "a caller is denied after the change to TCP", func() bool { return !bad.works() })
			if text := lost(); text != "" {
				t.Error(text)
			}
		})
	}
}

// TCP connections outlive listeners and clusters that a change replaces, and still end when they are denied.
func TestEnvoy_OpenTCPConnectionAfterTheDrainTime(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	for _, name := range []string{"spare", "other"} { // they get connections that cross the end of a denial, and greet with their name
		m.sidecar(name, serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) {
			_, _ = io.WriteString(c, name)
			_, _ = io.Copy(c, c)
		}).(*net.TCPAddr).Port)
	}
	port := map[string]int{"web": freePort(t), "edge": freePort(t)}
	m.write(&api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "edge", Listeners: []api.IngressListener{
		{Port: port["edge"], Protocol: "tcp", Services: []api.IngressService{{Name: "db"}}},
	}})
	db := m.sidecar("db", greetingServer(t))
	callers := map[string]sidecar{
		"web":  m.sidecar("web", 1, api.Upstream{DestinationName: "db", LocalBindPort: port["web"]}),
		"edge": m.gateway(api.ServiceKindIngressGateway, "edge"),
	}
	resolver := func(change func(*api.ServiceResolverConfigEntry)) func() {
		return func() {
			e := &api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "db"}
			change(e)
			m.write(e)
		}
	}
	for _, c := range []struct {
		name   string
		change func()
		text   string // expected in the caller's proxy configuration after the change
	}{
		{"AccessLogs", func() {
			m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, AccessLogs: &api.AccessLogsConfig{Enabled: true}})
		}, "StdoutAccessLog"},
		{"Failover", resolver(func(e *api.ServiceResolverConfigEntry) {
			e.Failover = map[string]api.ServiceResolverFailover{"*": {Service: "spare"}}
		}), "failover~db"},
		{"FailoverOrder", resolver(func(e *api.ServiceResolverConfigEntry) {
			e.Failover = map[string]api.ServiceResolverFailover{"*": {Targets: []api.ServiceResolverFailoverTarget{{Service: "other"}, {Service: "spare"}}}}
		}), `"other.default.dc1.internal`},
		{"DefaultSubset", resolver(func(e *api.ServiceResolverConfigEntry) {
			e.DefaultSubset, e.Subsets = "v1", map[string]api.ServiceResolverSubset{"v1": {}}
		}), `"cluster": "v1.db`},
	} {
		t.Run(c.name, func(t *testing.T) {
			held := map[string]openTCP{}
			for caller := range callers {
				testkit.Eventually(t, caller+" connects to db", func() bool {
					conn, text := greeting(t, onLoopback(port[caller]))
					held[caller] = openTCP{conn}
					return text == "hello" && held[caller].works()
				})
			}
			lost := during(held["web"], held["edge"], newTCP(onLoopback(port["web"])), newTCP(onLoopback(port["edge"])))
			c.change()
			for _, s := range callers {
				s.configured(t, c.text)
			}
			for _, s := range []sidecar{db, callers["web"], callers["edge"]} {
				testkit.Eventually(t, "no draining connections", func() bool { return s.draining() == 0 })
			}
			if text := lost(); text != "" {
				t.Error(text)
			}
			for caller, conn := range held {
				m.setIntention(caller, "db", api.IntentionActionDeny)
				testkit.Eventually(t, "the connection of "+caller+" ends when it is denied", func() bool { return !conn.works() })
				m.setIntention(caller, "db", api.IntentionActionAllow)
			}
		})
	}
}

func TestEnvoy_PlaintextConnectionWithStrictTLS(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	m.write(&api.MeshConfigEntry{AllowEnablingPermissiveMutualTLS: true})
	mode := func(mode api.MutualTLSMode) {
		m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "db", MutualTLSMode: mode})
	}
	mode(api.MutualTLSModePermissive)
	port, public := greetingServer(t), freePort(t)
	m.sidecarAt("db", port, public, api.AgentServiceConnectProxyConfig{Config: map[string]any{"bind_address": "127.0.0.2"}})
	web := m.caller("web", "")
	var plain, secure openTCP
	testkit.Eventually(t, "both connect", func() bool {
		conn, _ := greeting(t, fmt.Sprintf("127.0.0.2:%d", port))
		plain, secure = openTCP{conn}, web.connect(fmt.Sprintf("127.0.0.2:%d", public), "")
		return plain.works() && secure.works()
	})
	lost := during(secure)
	mode(api.MutualTLSModeStrict)
	testkit.Eventually(t, "the plaintext connection ends", func() bool { return !plain.works() })
	if text := lost(); text != "" {
		t.Error(text)
	}
}

// Applications keep their connections to the sidecar while the clusters of an upstream are renamed.
func TestEnvoy_CallsDuringClusterChanges(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	m.setProtocol("api", "http")
	m.sidecar("api", namedHTTPServer(t, "api"))
	m.sidecar("db", greetingServer(t))
	port, tcp := freePort(t), freePort(t)
	web := m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: port}, api.Upstream{DestinationName: "db", LocalBindPort: tcp})
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	calls := &openHTTP{Client: &http.Client{Transport: transport, Timeout: soon}, url: "http://" + onLoopback(port)}
	testkit.Eventually(t, "web calls api", calls.works)
	var held openTCP
	testkit.Eventually(t, "web connects to db", func() bool {
		conn, _ := greeting(t, onLoopback(tcp))
		held = openTCP{conn}
		return held.works()
	})
	lost := during(calls, held)
	for _, service := range []string{"api", "db"} {
		m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: service, DefaultSubset: "v1", Subsets: map[string]api.ServiceResolverSubset{"v1": {}}})
		web.configured(t, `"v1.`+service+`.default`)
	}
	for _, service := range []string{"api", "db"} {
		_, err := m.client.ConfigEntries().Delete(api.ServiceResolver, service, nil)
		m.must(err)
	}
	testkit.Eventually(t, "the clusters of subsets are removed", func() bool { all := web.dump(); return all != "" && !strings.Contains(all, `"v1.`) })
	if text := lost(); text != "" {
		t.Error(text)
	}
}

// Envoy chooses the route at the headers, and needs its cluster only once it has the body.
func TestEnvoy_UploadDuringRouteChange(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	m.sidecar("api", namedHTTPServer(t, "api"))
	port := freePort(t)
	web := m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: port})
	routeTo := func(subset string) {
		subsets := map[string]api.ServiceResolverSubset{subset: {}}
		m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "api", DefaultSubset: subset, Subsets: subsets})
		web.configured(t, `"cluster": "`+subset+`.api.default`)
	}
	routeTo("v1")
	calls := &openHTTP{Client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, url: "http://" + onLoopback(port)}
	testkit.Eventually(t, "web calls api", calls.works)

	conn, err := net.Dial("tcp", onLoopback(port))
	m.must(err)
	defer conn.Close()
	_, err = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: api\r\nContent-Length: 2\r\n\r\na")
	m.must(err)
	routeTo("v2")
	_, err = io.WriteString(conn, "b")
	m.must(err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	m.must(err)
	if response.StatusCode != http.StatusOK {
		t.Errorf("the upload gets %s, want 200", response.Status)
	}
}

// A caller can have open connections to the TCP listener of a service whose protocol has become HTTP.
func TestEnvoy_DeniedHTTPRequestOverTCPListener(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	callee := m.sidecar("api", namedHTTPServer(t, "api"))
	good, bad := m.caller("web", "").client(callee.public, "", ""), m.caller("job", "").client(callee.public, "", "")
	for _, c := range []*openHTTP{good, bad} {
		testkit.Eventually(t, "both call", c.works)
	}
	lost := during(good)
	m.setProtocol("api", "http")
	callee.configured(t, "http_connection_manager")
	m.setIntention("job", "api", api.IntentionActionDeny)
	testkit.Eventually(t, "requests of the denied caller fail", func() bool { return !bad.works() })
	testkit.Eventually(t, "with a status", func() bool { return bad.status() == http.StatusForbidden })
	if text := lost(); text != "" {
		t.Error(text)
	}
}

func TestEnvoy_JWTRequiredOnAnOpenConnection(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.drainTime = "600"
	m.setProtocol("api", "http")
	m.sidecar("api", namedHTTPServer(t, "api"))
	issuer := jwttest.New(t)
	m.write(&api.JWTProviderConfigEntry{Kind: api.JWTProvider, Name: "okta", Issuer: issuer.URL,
		JSONWebKeySet: &api.JSONWebKeySet{Local: &api.LocalJWKS{JWKS: base64.StdEncoding.EncodeToString([]byte(keysOf(t, issuer)))}}})
	gateway := &api.APIGatewayConfigEntry{Kind: api.APIGateway, Name: "edge", Listeners: []api.APIGatewayListener{{Name: "http", Port: freePort(t), Protocol: "http"}}}
	m.write(gateway)
	m.write(&api.HTTPRouteConfigEntry{Kind: api.HTTPRoute, Name: "api", Parents: []api.ResourceReference{{Kind: api.APIGateway, Name: "edge"}},
		Rules: []api.HTTPRouteRule{{Services: []api.HTTPService{{Name: "api"}}}}})
	m.gateway(api.ServiceKindAPIGateway, "edge")
	client := func(token string) *openHTTP {
		transport := &http.Transport{}
		t.Cleanup(transport.CloseIdleConnections)
		return &openHTTP{Client: &http.Client{Transport: transport, Timeout: soon}, url: "http://" + onLoopback(gateway.Listeners[0].Port), token: token}
	}
	good, bad := client(issuer.Sign(t, map[string]any{"exp": time.Now().Add(time.Hour).Unix()})), client("")
	for _, c := range []*openHTTP{good, bad} {
		testkit.Eventually(t, "both call", c.works)
	}
	lost := during(good)
	gateway.Listeners[0].Default = &api.APIGatewayPolicy{JWT: &api.APIGatewayJWTRequirement{Providers: []*api.APIGatewayJWTProvider{{Name: "okta"}}}}
	m.write(gateway)
	testkit.Eventually(t, "a request without a token is denied", func() bool { return bad.status() == http.StatusUnauthorized })
	if text := lost(); text != "" {
		t.Error(text)
	}
}
