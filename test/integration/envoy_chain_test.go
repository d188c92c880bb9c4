//go:build ci || release

package integration

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// namedHTTPServer starts an HTTP server that returns name, the path and the header x-way, and returns its port.
func namedHTTPServer(t *testing.T, name string) int {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, name+" "+r.URL.Path+" "+r.Header.Get("x-way"))
	}))
	s.Config.Protocols = &http.Protocols{}
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).Port
}

// responseOf returns the response of a URL, "" without status 200.
func responseOf(c *http.Client, url string) string {
	r, err := c.Get(url)
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		return ""
	}
	return string(text)
}

// callContinuously calls a URL continuously until lost is called, which returns the number of failed calls.
func (m *meshAgent) callContinuously(url string) (lost func() int) {
	ctx, cancel := context.WithCancel(m.ctx)
	caller, result := &http.Client{Transport: &http.Transport{}, Timeout: soon}, make(chan int, 1)
	go func() {
		defer caller.CloseIdleConnections()
		n := 0
		for ctx.Err() == nil {
			if responseOf(caller, url) == "" {
				n++
			}
		}
		result <- n
	}()
	m.Cleanup(cancel)
	return func() int { cancel(); return <-result }
}

func TestEnvoy_DiscoveryChains(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "http"}})
	for _, version := range []string{"v1", "v2"} {
		m.sidecarOf(api.AgentServiceRegistration{ID: "api-" + version, Name: "api", Port: namedHTTPServer(t, version), Meta: map[string]string{"version": version}},
			freePort(t), api.AgentServiceConnectProxyConfig{})
	}
	m.sidecar("spare", namedHTTPServer(t, "spare"))
	ports := []int{freePort(t), freePort(t)}
	m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: ports[0]}, api.Upstream{DestinationName: "old", LocalBindPort: ports[1]})
	url, old := "http://"+onLoopback(ports[0]), "http://"+onLoopback(ports[1])
	caller := &http.Client{Transport: &http.Transport{}, Timeout: soon}
	t.Cleanup(caller.CloseIdleConnections)
	testkit.Eventually(t, "web calls api", func() bool { return responseOf(caller, url) != "" })

	lost := m.callContinuously(url)
	resolver := &api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "api", Subsets: map[string]api.ServiceResolverSubset{
		"v1": {Filter: "Service.Meta.version == v1"}, "v2": {Filter: "Service.Meta.version == v2"}}}
	m.write(resolver)
	m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "old", Redirect: &api.ServiceResolverRedirect{Service: "api", ServiceSubset: "v2"}})
	testkit.Eventually(t, "calls with the old path reach a subset of api", func() bool { return responseOf(caller, old+"/a") == "v2 /a " })

	m.write(&api.ServiceSplitterConfigEntry{Kind: api.ServiceSplitter, Name: "api", Splits: []api.ServiceSplit{
		{Weight: 70, ServiceSubset: "v1"},
		{Weight: 30, ServiceSubset: "v2", RequestHeaders: &api.HTTPHeaderModifiers{Set: map[string]string{"x-way": "100% new over %PROTOCOL%"}}},
	}})
	testkit.Eventually(t, "calls are split", func() bool { return responseOf(caller, url+"/") == "v2 / 100% new over HTTP/1.1" })

	m.write(&api.ServiceRouterConfigEntry{Kind: api.ServiceRouter, Name: "api", Routes: []api.ServiceRoute{{
		Match: &api.ServiceRouteMatch{HTTP: &api.ServiceRouteHTTPMatch{
			PathPrefix: "/one/", Methods: []string{"GET", "PUT"}, Header: []api.ServiceRouteHTTPMatchHeader{{Name: "x-none", Exact: "a", Invert: true}},
			QueryParam: []api.ServiceRouteHTTPMatchQueryParam{{Name: "q", Regex: "[0-9]+"}},
		}},
		Destination: &api.ServiceRouteDestination{ServiceSubset: "v1", PrefixRewrite: "/", NumRetries: 2, RetryOnConnectFailure: true, RetryOnStatusCodes: []uint32{503}},
	}}})
	testkit.Eventually(t, "a path leads to a subset", func() bool { return responseOf(caller, url+"/one/a?q=1") == "v1 /a " })
	for i := range 50 {
		if got := responseOf(caller, fmt.Sprintf("%s/one/a?q=%d", url, i)); got != "v1 /a " {
			t.Fatalf("call %d of a path that leads to v1: %q", i, got)
		}
	}

	if n := lost(); n > 0 {
		t.Errorf("SAFETY: %d calls got no answer while entries were written", n)
	}
	resolver.Failover = map[string]api.ServiceResolverFailover{"v1": {Targets: []api.ServiceResolverFailoverTarget{{Service: "nobody"}, {Service: "spare"}}}}
	m.write(resolver)
	m.must(m.client.Agent().EnableServiceMaintenance("api-v1", "gone"))
	testkit.Eventually(t, "calls reach the failover service", func() bool { return responseOf(caller, url+"/one/a?q=1") == "spare /a " })
	m.must(m.client.Agent().DisableServiceMaintenance("api-v1"))
	testkit.Eventually(t, "calls to api after its recovery", func() bool { return responseOf(caller, url+"/one/a?q=1") == "v1 /a " })
}

func TestEnvoy_DiscoveryChainsOfTCP(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "old", Redirect: &api.ServiceResolverRedirect{Service: "db"}})
	m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "db", Failover: map[string]api.ServiceResolverFailover{"*": {Service: "spare"}}})
	m.sidecar("spare", greetingServer(t))
	port := freePort(t)
	m.sidecar("web", 1, api.Upstream{DestinationName: "old", LocalBindPort: port})
	testkit.Eventually(t, "a call with the old path reaches the failover of db", func() bool { _, first := greeting(t, onLoopback(port)); return first == "hello" })
}
