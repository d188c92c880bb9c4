//go:build ci || release

package integration

import (
	"encoding/json"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Envoy has default limits: 15 s for a request, 5 minutes for an idle stream, an hour for an idle TCP connection, and
// 1,024 concurrent requests. The configuration must disable them.
func TestEnvoy_DefaultLimits(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	port := silent.Listener.Addr().(*net.TCPAddr).Port
	m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api", Protocol: "http",
		Expose: api.ExposeConfig{Paths: []api.ExposePath{{Path: "/health", LocalPathPort: port, ListenerPort: freePort(t)}}}})
	upstream := freePort(t)
	sidecars := map[string]sidecar{
		"db": m.sidecar("db", greetingServer(t)), "api": m.sidecar("api", port),
		"web": m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: upstream}, api.Upstream{DestinationName: "db", LocalBindPort: freePort(t)}),
	}
	limits := map[string]int{}
	for name, listeners := range map[string]int{"db": 1, "api": 2, "web": 3} {
		s := sidecars[name]
		testkit.Eventually(t, name+" is configured", func() bool { return s.listens(t, listeners) })
		eachObject(s.config(t), func(o map[string]any) {
			kind, _ := o["@type"].(string)
			none := func(what string, has, want any) {
				if limits[what]++; has != want {
					t.Errorf("%s has %v as its %s", name, has, what)
				}
			}
			switch kind = kind[strings.LastIndexByte(kind, '.')+1:]; {
			case kind == "HttpConnectionManager":
				none("time of a stream without a word", o["stream_idle_timeout"], "0s")
				common, _ := o["common_http_protocol_options"].(map[string]any)
				none("time of a connection without a request", common["idle_timeout"], "0s")
			case kind == "TcpProxy":
				none("time of a connection without a word", o["idle_timeout"], "0s")
			case kind == "Cluster" && o["name"] != "local_agent":
				breakers, _ := o["circuit_breakers"].(map[string]any)
				thresholds, _ := breakers["thresholds"].([]any)
				if len(thresholds) != 1 {
					t.Fatalf("%s has thresholds %v", name, thresholds)
				}
				for _, key := range []string{"max_connections", "max_pending_requests", "max_requests"} {
					none(key, thresholds[0].(map[string]any)[key], float64(math.MaxUint32))
				}
			}
			if to, ok := o["route"].(map[string]any); ok {
				none("time of a request", to["timeout"], "0s")
			}
		})
	}
	for what, least := range map[string]int{"time of a stream without a word": 3, "time of a connection without a word": 2, "max_requests": 5, "time of a request": 3} {
		if limits[what] < least {
			t.Errorf("%s: seen in %d places", what, limits[what])
		}
	}

	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"local_request_timeout_ms": 50}})
	testkit.Eventually(t, "the user's limit in api's request", func() bool {
		told := false
		eachObject(sidecars["api"].config(t), func(o map[string]any) { told = told || o["timeout"] == "0.050s" })
		return told
	})
	sidecars["web"].awaitStat(t, "api", "membership_healthy", 1)
	if got := httpStatus("http://" + onLoopback(upstream)); got != http.StatusGatewayTimeout {
		t.Errorf("a request that takes longer than the user said gets %d", got)
	}
}

// Large headers pass both sidecars, wherever the limit is set.
func TestEnvoy_MaxRequestHeaders(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	defaults := &api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "http"}}
	m.write(defaults)
	m.write(&api.ServiceRouterConfigEntry{Kind: api.ServiceRouter, Name: "front", Routes: []api.ServiceRoute{
		{Destination: &api.ServiceRouteDestination{Service: "api"}},
	}})
	direct, routed := freePort(t), freePort(t)
	m.sidecar("api", app.Listener.Addr().(*net.TCPAddr).Port)
	m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: direct},
		api.Upstream{DestinationName: "front", LocalBindPort: routed})
	await := func(kib, want int) {
		t.Helper()
		for _, port := range []int{direct, routed} {
			testkit.Eventually(t, fmt.Sprintf("status %d for %d KiB of headers", want, kib), func() bool {
				req := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+onLoopback(port), nil)
				req.RequestURI, req.Close = "", true
				req.Header.Set("X-Large", strings.Repeat("a", kib<<10))
				res, err := http.DefaultClient.Do(req)
				return err == nil && res.Body.Close() == nil && res.StatusCode == want
			})
		}
	}
	await(1, http.StatusOK)
	await(70, http.StatusRequestHeaderFieldsTooLarge)
	defaults.Config["max_request_headers_kb"] = 96
	m.write(defaults)
	await(70, http.StatusOK)
	m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api", MaxRequestHeadersKB: new(uint32(128))})
	await(110, http.StatusOK)
}

// listens reports whether Envoy accepts connections and has the expected number of listeners, without the internal
// listener of a sidecar. Before Envoy is ready, the number includes listeners without routes.
func (s sidecar) listens(t *testing.T, listeners int) bool {
	c, err := net.DialTimeout("tcp", s.admin, soon)
	if err != nil {
		return false
	}
	_ = c.Close()
	return httpStatus("http://"+s.admin+"/ready") == http.StatusOK && s.stats(t, "total_listeners_active") == fmt.Sprintf("listener_manager.total_listeners_active: %d\n", listeners+1)
}

// config returns Envoy's current configuration.
func (s sidecar) config(t *testing.T) any {
	t.Helper()
	r, err := http.Get("http://" + s.admin + "/config_dump")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	var all any
	if err := json.NewDecoder(r.Body).Decode(&all); err != nil {
		t.Fatal(err)
	}
	return all
}

// eachObject calls f with each object in a document.
func eachObject(in any, f func(map[string]any)) {
	switch in := in.(type) {
	case []any:
		for _, e := range in {
			eachObject(e, f)
		}
	case map[string]any:
		f(in)
		for _, e := range in {
			eachObject(e, f)
		}
	}
}
