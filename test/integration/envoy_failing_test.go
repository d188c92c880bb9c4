//go:build ci || release

package integration

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// countingApp is an HTTP/1.1 and HTTP/2 server that responds with its name, and with status 500 at /fail and /fail/NAME.
type countingApp struct {
	*httptest.Server
	port             int
	requests, closed atomic.Int64
}

func newCountingApp(t *testing.T, name string) *countingApp {
	a := &countingApp{}
	a.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.requests.Add(1)
		_, _ = io.Copy(io.Discard, r.Body)
		if mark := r.URL.Query().Get("mark"); mark != "" {
			w.Header().Set("x-lictor-unreached", mark)
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		if r.URL.Path == "/fail" || r.URL.Path == "/fail/"+name {
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, name)
	}))
	a.Config.Protocols = new(http.Protocols)
	a.Config.Protocols.SetHTTP1(true)
	a.Config.Protocols.SetUnencryptedHTTP2(true)
	a.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			a.closed.Add(1)
		}
	}
	a.Start()
	t.Cleanup(a.Close)
	a.port = a.Listener.Addr().(*net.TCPAddr).Port
	return a
}

// The proxies of an instance.
const (
	withEnvoy = iota
	withBuiltIn
	withoutProxy // connections are refused, although its checks pass
)

// addInstance registers an instance, whose ID is the service's name, a dash and more, and starts its proxy.
func (m *meshAgent) addInstance(id string, port, proxy int) {
	m.Helper()
	name, _, _ := strings.Cut(id, "-")
	s := api.AgentServiceRegistration{ID: id, Name: name, Port: port, Locality: &api.Locality{Region: "eu", Zone: "a"}}
	if proxy == withEnvoy {
		started := m.sidecarOf(s, freePort(m.T), api.AgentServiceConnectProxyConfig{})
		testkit.Eventually(m, id+" listens", func() bool { return started.listens(m.T, 1) })
		return
	}
	s.Connect = &api.AgentServiceConnect{SidecarService: &api.AgentServiceRegistration{
		Address: "127.0.0.1", Port: freePort(m.T), Checks: api.AgentServiceChecks{{Name: "lives", AliasService: id}},
	}}
	m.must(m.client.Agent().ServiceRegister(&s))
	if proxy == withBuiltIn {
		m.runBuiltIn(id+"-sidecar-proxy", name)
		testkit.Eventually(m, id+" listens", func() bool {
			c, err := net.Dial("tcp", onLoopback(s.Connect.SidecarService.Port))
			return err == nil && c.Close() == nil
		})
	}
}

// webCalls starts the Envoy of web with upstreams, and returns their addresses once it has the number of passing instances
// for each service.
func (m *meshAgent) webCalls(passing map[string]int) (sidecar, map[string]string) {
	m.Helper()
	var upstreams []api.Upstream
	addresses := map[string]string{}
	for name := range passing {
		port := freePort(m.T)
		upstreams, addresses[name] = append(upstreams, api.Upstream{DestinationName: name, LocalBindPort: port}), onLoopback(port)
	}
	web := m.sidecarOf(api.AgentServiceRegistration{ID: "web", Name: "web", Port: 1, Locality: &api.Locality{Region: "eu", Zone: "a"}},
		freePort(m.T), api.AgentServiceConnectProxyConfig{Upstreams: upstreams})
	testkit.Eventually(m, "web listens", func() bool { return web.listens(m.T, len(passing)+1) })
	for name, n := range passing {
		web.awaitStat(m.T, name, "membership_healthy", n)
	}
	return web, addresses
}

// clusterStat returns a statistic of the cluster of a service.
func (s sidecar) clusterStat(t *testing.T, service, name string) (n int) {
	t.Helper()
	_, value, _ := strings.Cut(s.stats(t, `^cluster\.`+service+`\..*\.`+name+`$`), ": ")
	_, _ = fmt.Sscan(value, &n)
	return n
}

func (s sidecar) awaitStat(t *testing.T, service, name string, want int) {
	t.Helper()
	testkit.Eventually(t, fmt.Sprintf("%s of %s is %d", name, service, want), func() bool { return s.clusterStat(t, service, name) == want })
}

// post sends a POST with headers, and returns the status and the body, or the error.
func post(url string, headers ...string) string {
	r, err := http.NewRequest(http.MethodPost, url, strings.NewReader("order"))
	if err != nil {
		return err.Error()
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response, err := (&http.Client{Timeout: soon}).Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body), response.Header.Get("x-lictor-unreached"))
}

// tally counts the results of n calls.
func tally(n int, call func() string) map[string]int {
	results := map[string]int{}
	for range n {
		results[call()]++
	}
	return results
}

// expectAll fails the test unless all of 20 calls have a result.
func expectAll(t *testing.T, what, want string, call func() string) {
	t.Helper()
	if got := tally(20, call); got[want] != 20 {
		t.Errorf("%s: %v, want only %q", what, got, want)
	}
}

func greetingAt(t *testing.T, address string) func() string {
	return func() string { _, first := greeting(t, address); return first }
}

func openMesh(t *testing.T, protocols map[string]string) *meshAgent {
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	for service, protocol := range protocols {
		m.setProtocol(service, protocol)
	}
	return m
}

func (m *meshAgent) failOver(from, to string) {
	m.write(&api.ServiceResolverConfigEntry{
		Kind: api.ServiceResolver, Name: from, Failover: map[string]api.ServiceResolverFailover{"*": {Service: to}},
	})
}

// importSettings writes the outlier detection and the locality of lictor import ecs for the calls of web.
func (m *meshAgent) importSettings() {
	ejection := 10 * time.Minute // beyond the end of the test
	m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "web", UpstreamConfig: &api.UpstreamConfiguration{
		Defaults: &api.UpstreamConfig{PassiveHealthCheck: &api.PassiveHealthCheck{MaxFailures: 5, BaseEjectionTime: &ejection}},
	}})
	m.write(&api.ProxyConfigEntry{
		Kind: api.ProxyDefaults, Name: "global", PrioritizeByLocality: &api.ServiceResolverPrioritizeByLocality{Mode: "proportional"},
	})
}

// At most half of the instances are ejected for statuses. An ejected one gets the calls once it is the last that passes, also
// as a failover target, and a critical one gets none.
func TestEnvoy_EjectedInstances(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"two": "http", "four": "http", "main": "http"})
	m.importSettings()
	m.failOver("main", "two")
	apps := map[string]*countingApp{}
	for _, id := range []string{"two-1", "two-2", "four-1", "four-2", "four-3", "four-4", "main-1"} {
		apps[id] = newCountingApp(t, id)
		m.addInstance(id, apps[id].port, withBuiltIn)
	}
	web, at := m.webCalls(map[string]int{"two": 2, "four": 4, "main": 1})

	tally(100, func() string { return post("http://" + at["four"] + "/fail") })
	if got := tally(20, func() string { return post("http://" + at["four"]) }); len(got) != 2 {
		t.Errorf("after a path that fails everywhere: %v, want two of four instances", got)
	}

	two := func() string { return post("http://" + at["two"]) }
	tally(12, func() string { return post("http://" + at["two"] + "/fail/two-1") })
	web.awaitStat(t, "two", "ejections_active", 1)
	m.must(m.client.Agent().EnableServiceMaintenance("two-2", ""))
	web.awaitStat(t, "two", "membership_total", 1)
	testkit.Eventually(t, "two-2 gets no calls", func() bool { return two() != "200 two-2" })
	expectAll(t, "the last passing instance is ejected", "200 two-1", two)

	m.must(m.client.Agent().EnableServiceMaintenance("main-1", ""))
	failover := func() string { return post("http://" + at["main"]) }
	testkit.Eventually(t, "a failover to the ejected instance", func() bool { return failover() == "200 two-1" })
	expectAll(t, "the failover target is ejected", "200 two-1", failover)

	m.must(m.client.Agent().EnableServiceMaintenance("two-1", ""))
	testkit.Eventually(t, "an outage", func() bool { return two() == "503 no healthy upstream" })
	expectAll(t, "SAFETY: all instances are critical", "503 no healthy upstream", two)
	expectAll(t, "SAFETY: all targets are critical", "503 no healthy upstream", failover)
	web.awaitStat(t, "two", "membership_total", 2) // for alerts
	m.must(m.client.Agent().DisableServiceMaintenance("main-1"))
	testkit.Eventually(t, "the end of the outage", func() bool { return failover() == "200 main-1" })
}

// The only passing instance refuses connections, and its replacement is still critical.
func TestEnvoy_FailoverAfterRefusedConnections(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	for _, imported := range []bool{false, true} {
		t.Run(fmt.Sprint("imported settings ", imported), func(t *testing.T) {
			m := openMesh(t, map[string]string{"api": "http", "spare": "http"})
			if imported {
				m.importSettings()
			}
			m.failOver("api", "spare")
			m.failOver("db", "replica")
			m.addInstance("spare-1", newCountingApp(t, "spare").port, withBuiltIn)
			m.addInstance("replica-1", greetingServer(t), withBuiltIn)
			for _, id := range []string{"api-dead", "api-new", "db-dead", "db-new"} {
				m.addInstance(id, 1, withoutProxy)
			}
			m.must(m.client.Agent().EnableServiceMaintenance("api-new", ""))
			m.must(m.client.Agent().EnableServiceMaintenance("db-new", ""))
			web, at := m.webCalls(map[string]int{"spare": 1, "replica": 1, "api": 1, "db": 1})
			expectAll(t, "HTTP", "200 spare", func() string { return post("http://" + at["api"]) })
			web.awaitStat(t, "api", "ejections_active", 1)
			db := greetingAt(t, at["db"])
			t.Logf("the first connection: %q", db()) // races with Envoy's main thread, which ejects the instance
			web.awaitStat(t, "db", "ejections_active", 1)
			testkit.Eventually(t, "a failover of TCP", func() bool { return db() == "hello" })
			expectAll(t, "TCP", "hello", db)
		})
	}
}

// An application has closed its port, and its proxy still runs.
func TestEnvoy_ClosedApplicationPort(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"api": "http", "rpc": "grpc", "only": "http"})
	apps := map[string]*countingApp{"api": newCountingApp(t, "api"), "rpc": newCountingApp(t, "rpc")}
	for name, app := range apps {
		m.addInstance(name+"-1", app.port, withEnvoy)
		m.addInstance(name+"-closed", freePort(t), withEnvoy)
	}
	m.addInstance("only-closed", freePort(t), withEnvoy)
	m.failOver("only", "api")
	m.addInstance("db-1", greetingServer(t), withBuiltIn)
	m.addInstance("db-closed", freePort(t), withBuiltIn)
	m.write(&api.ServiceRouterConfigEntry{Kind: api.ServiceRouter, Name: "api", Routes: []api.ServiceRoute{{
		Match:       &api.ServiceRouteMatch{HTTP: &api.ServiceRouteHTTPMatch{PathPrefix: "/own"}},
		Destination: &api.ServiceRouteDestination{NumRetries: 1, RetryOnStatusCodes: []uint32{429}, RequestTimeout: time.Minute},
	}}})
	edgePort := freePort(t)
	m.write(&api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "edge", Listeners: []api.IngressListener{
		{Port: edgePort, Protocol: "http", Services: []api.IngressService{{Name: "api", Hosts: []string{"*"}}}},
	}})
	edge := m.gateway(api.ServiceKindIngressGateway, "edge")
	web, at := m.webCalls(map[string]int{"api": 2, "rpc": 2, "only": 1, "db": 2})
	edge.awaitStat(t, "api", "membership_healthy", 2)
	testkit.Eventually(t, "the gateway listens", func() bool { return httpStatus("http://"+onLoopback(edgePort)) != 0 })
	apps["api"].requests.Store(0)
	mark := m.markOf("web", "api")

	expectAll(t, "a route with retries", "200 api", func() string { return post("http://" + at["api"] + "/own") }) // before the ejection
	expectAll(t, "HTTP", "200 api", func() string { return post("http://" + at["api"]) })
	expectAll(t, "a gateway", "200 api", func() string { return post("http://" + onLoopback(edgePort)) })
	expectAll(t, "the mark of an application", "503 api", func() string { return post("http://" + at["api"] + "?mark=" + mark) })
	if n := apps["api"].requests.Load(); n != 80 {
		t.Errorf("SAFETY: the application got %d of 80 requests", n)
	}
	h2 := &http.Transport{Protocols: new(http.Protocols)}
	h2.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(h2.CloseIdleConnections)
	expectAll(t, "gRPC", "rpc", func() string {
		r, err := (&http.Client{Transport: h2, Timeout: soon}).Post("http://"+at["rpc"]+"/a.B/C", "application/grpc", strings.NewReader("order"))
		if err != nil {
			return err.Error()
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		return string(body) + r.Header.Get("grpc-message")
	})
	web.awaitStat(t, "rpc", "ejections_active", 1)

	expectAll(t, "a failover", "200 api", func() string { return post("http://" + at["only"]) })
	web.awaitStat(t, "only", "ejections_active", 1)
	tally(20, func() string { return post("http://" + at["only"] + "/fail") })
	if n := web.clusterStat(t, "api", "ejections_enforced_consecutive_5xx"); n > 1 {
		t.Errorf("%d ejections, want none for the statuses of an application", n)
	}

	db := greetingAt(t, at["db"])
	testkit.Eventually(t, "a rejected handshake", func() bool { db(); return web.clusterStat(t, "db", "upstream_cx_connect_fail") > 0 })
	expectAll(t, "TCP to built-in proxies", "hello", db)
}

// An application with the built-in proxy can pass on the mark that one of its own calls got.
func TestEnvoy_MarkOfAnotherCall(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"api": "http", "web": "http"})
	app := newCountingApp(t, "app")
	m.addInstance("api-1", app.port, withBuiltIn)
	m.addInstance("web-1", app.port, withBuiltIn)
	m.write(&api.ServiceResolverConfigEntry{
		Kind: api.ServiceResolver, Name: "web", DefaultSubset: "builtin",
		Subsets: map[string]api.ServiceResolverSubset{"builtin": {Filter: `Service.ID contains "web-1"`}},
	})
	_, at := m.webCalls(map[string]int{"api": 1, "web": 0}) // the cluster has the name of the subset
	testkit.Eventually(t, "a call to web", func() bool { return post("http://"+at["web"]) == "200 app" })
	for _, tc := range []struct{ name, upstream, mark string }{
		{"a call of the callee", "api", m.markOf("api", "db")},
		{"a call of another instance of the caller", "api", m.markOf("web", "db")},
		{"the caller's name in another namespace", "api", strings.Replace(m.markOf("web", "api"), "/ns/default/", "/ns/team/", 1)},
		{"a service that calls itself", "web", m.markOf("web", "web")},
	} {
		app.requests.Store(0)
		if got := post("http://" + at[tc.upstream] + "?mark=" + tc.mark); got != "503 app" || app.requests.Load() != 1 {
			t.Errorf("SAFETY: %s: response %q after %d requests, want one request and no mark", tc.name, got, app.requests.Load())
		}
	}
}

// The built-in proxy recognizes the mark as Envoy writes it.
func TestEnvoy_MarkForBuiltInCaller(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"api": "http"})
	m.addInstance("api-closed", freePort(t), withEnvoy)
	port := freePort(t)
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Name: "web", Port: 1, Connect: &api.AgentServiceConnect{
		SidecarService: &api.AgentServiceRegistration{Address: "127.0.0.1", Port: freePort(t), Proxy: &api.AgentServiceConnectProxyConfig{
			Upstreams: []api.Upstream{{DestinationName: "api", LocalBindPort: port}},
		}},
	}}))
	m.runBuiltIn("web-sidecar-proxy", "web")
	testkit.Eventually(t, "a marked response", func() bool { return strings.Contains(post("http://"+onLoopback(port)), "spiffe://") })
	conn, err := net.Dial("tcp", onLoopback(port))
	m.must(err)
	defer conn.Close()
	responses := bufio.NewReader(conn)
	succeeds := func() bool {
		_ = conn.SetDeadline(time.Now().Add(soon))
		_, _ = io.WriteString(conn, sends(getLine).request)
		response, err := readHead(responses)
		m.must(err)
		m.must(response.readBody(responses, false))
		return response.start == okLine
	}
	succeeds() // the connection now leads to api-closed
	m.addInstance("api-1", newCountingApp(t, "api").port, withBuiltIn)
	testkit.Eventually(t, "a response of the other instance on the same connection", succeeds)
}

// markOf returns, for a query, the mark of a call that has reached no application.
func (m *meshAgent) markOf(caller, callee string) string {
	m.Helper()
	roots, _, err := m.client.Connect().CARoots(nil)
	m.must(err)
	prefix := "spiffe://" + roots.TrustDomain + "/ns/default/dc/dc1/svc/"
	return prefix + caller + "+" + prefix + callee
}

// An instance that was unreachable for a moment gets the calls when the other one crashes, also for a gateway and with timeouts.
func TestEnvoy_InstancesFailInTurn(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"api": "http"})
	m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "api", RequestTimeout: time.Minute})
	first, second := newCountingApp(t, "api-1"), newCountingApp(t, "api-2")
	m.addInstance("api-1", first.port, withoutProxy)
	m.addInstance("api-2", second.port, withBuiltIn)
	web, at := m.webCalls(map[string]int{"api": 2})
	call := func() string { return post("http://" + at["api"]) }
	testkit.Eventually(t, "an ejection", func() bool { call(); return web.clusterStat(t, "api", "ejections_active") == 1 })
	m.runBuiltIn("api-1-sidecar-proxy", "api")
	second.Close()
	// A call can reach api-1 before any has found the closed port, and the first that finds it fails.
	testkit.Eventually(t, "the ejection of api-2, and calls at api-1", func() bool {
		return call() == "200 api-1" && web.clusterStat(t, "api", "ejections_enforced_total") >= 2
	})
	if n := web.clusterStat(t, "api", "ejections_overflow"); n > 0 {
		t.Errorf("a limit prevented %d ejections, so calls failed until the first one ended", n)
	}
	expectAll(t, "the other instance has crashed", "200 api-1", call)
}

// The mesh closes an idle connection to an application that would keep it, so no request crosses the application's own FIN.
func TestEnvoy_ClosesIdleConnectionsFirst(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"envoy": "http", "builtin": "http"})
	apps := map[string]*countingApp{"envoy": newCountingApp(t, "app"), "builtin": newCountingApp(t, "app")}
	m.addInstance("envoy-1", apps["envoy"].port, withEnvoy)
	m.addInstance("builtin-1", apps["builtin"].port, withBuiltIn)
	_, at := m.webCalls(map[string]int{"envoy": 1, "builtin": 1})
	if realenvoy.Version(t) < "1.40" { // only the sidecar of an application closes first
		delete(apps, "builtin")
	}
	for name, app := range apps {
		expectAll(t, name, "200 app", func() string { return post("http://" + at[name]) })
		before := app.closed.Load()
		post("http://" + at[name])
		testkit.Eventually(t, "the connection to "+name+" is closed", func() bool { return app.closed.Load() > before })
	}
}

// Callers with keep-alive lose no call while each instance is replaced, and while the last one leaves to a failover target.
func TestEnvoy_PlannedStops(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"api": "http", "spare": "http"})
	m.failOver("api", "spare")
	apps := map[string]*countingApp{}
	add := func(id string) {
		apps[id] = newCountingApp(t, id)
		m.addInstance(id, apps[id].port, withEnvoy)
	}
	add("api-1")
	add("api-2")
	add("spare-1")
	_, at := m.webCalls(map[string]int{"api": 2, "spare": 1})
	calls := m.load(4, "http://"+at["api"])
	only := func(id string) {
		t.Helper()
		testkit.Eventually(t, "calls of only "+id, func() bool {
			return tally(10, func() string { return post("http://" + at["api"]) })["200 "+id] == 10
		})
	}
	m.must(m.client.Agent().EnableServiceMaintenance("api-1", ""))
	only("api-2")
	for range 3 {
		m.must(m.client.Agent().EnableServiceMaintenance("api-2", ""))
		only("spare-1")
		m.must(m.client.Agent().DisableServiceMaintenance("api-2"))
		only("api-2")
	}
	if n := calls.of(""); n > 0 {
		t.Errorf("%d calls failed", n)
	}
}

func TestEnvoy_SlowStart(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	m := openMesh(t, map[string]string{"api": "http"})
	const window = 5 * time.Second
	resolver := map[string]any{"Kind": api.ServiceResolver, "Name": "api", "SlowStart": window.String()}
	_, err := m.client.Raw().Write("/v1/config", resolver, nil, nil)
	m.must(err)
	m.addInstance("api-old", newCountingApp(t, "old").port, withBuiltIn)
	_, at := m.webCalls(map[string]int{"api": 1})
	call := func() string { return post("http://" + at["api"]) }
	testkit.Eventually(t, "a call to the first instance", func() bool { return call() == "200 old" })
	warm := time.Now().Add(window) // the first instance is new too
	m.addInstance("api-new", newCountingApp(t, "new").port, withBuiltIn)
	testkit.Eventually(t, "a call to the second instance", func() bool { return call() == "200 new" })
	m.must(m.client.Agent().EnableServiceMaintenance("api-new", ""))
	testkit.Eventually(t, "only the first instance, after its window", func() bool {
		return time.Now().After(warm) && tally(30, call)["200 old"] == 30
	})

	// The weight grows with time, from a tenth. The limit follows it, so that a busy machine does not fail the test.
	began := time.Now()
	m.must(m.client.Agent().DisableServiceMaintenance("api-new"))
	testkit.Eventually(t, "the first call", func() bool { return call() == "200 new" })
	limit := 3.0 // for the position in the round robin
	got := tally(40, func() string {
		result := call()
		weight := min(1, max(0.1, time.Since(began).Seconds()/window.Seconds()))
		limit += weight / (1 + weight)
		return result
	})["200 new"]
	t.Logf("the new instance gets %d of 40 calls within %v, with a limit of %.1f", got, time.Since(began), limit)
	if float64(got) > limit {
		t.Errorf("the new instance gets %d of 40 calls, want at most %.1f", got, limit)
	}
	testkit.Eventually(t, "its full share", func() bool { return tally(40, call)["200 new"] >= 19 })
}
