//go:build ci || release

package integration

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// The traffic on the map is exactly what a load generator sent, for each kind of proxy.
func TestServiceMap_TrafficOfLoad(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	for _, c := range []struct {
		name  string
		start func(m *meshAgent, name string, port int, upstreams ...api.Upstream)
	}{
		{"built-in proxy", (*meshAgent).builtIn},
		{"Envoy", func(m *meshAgent, name string, port int, upstreams ...api.Upstream) {
			m.sidecar(name, port, upstreams...)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.name == "Envoy" {
				realenvoy.Path(t)
			}
			m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
			m.setProtocol("api", "http")
			callee := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/broken" {
					w.WriteHeader(http.StatusInternalServerError)
				}
			}))
			t.Cleanup(callee.Close)
			c.start(m, "api", callee.Listener.Addr().(*net.TCPAddr).Port)
			upstream, unreachable := freePort(t), freePort(t)
			c.start(m, "web", 1, api.Upstream{DestinationName: "api", LocalBindPort: upstream}, api.Upstream{DestinationName: "nobody", LocalBindPort: unreachable})
			url := "http://" + onLoopback(upstream)
			measured := func(destination string) callstats.Traffic {
				var found trafficapi.ServiceMap
				if _, err := m.client.Raw().Query("/v1/connect/map", &found, &api.QueryOptions{}); err != nil {
					t.Fatal(err)
				}
				for _, c := range found.Calls {
					if c.Source.Name == "web" && c.Destination.Name == destination {
						return c.Traffic
					}
				}
				return callstats.Traffic{}
			}
			first, failed := uint64(0), uint64(0) // calls while the proxies start, which may be measured or not
			testkit.Eventually(t, "the calls to be measured", func() bool {
				if first++; httpStatus(url) != http.StatusOK {
					failed++
				}
				return measured("api").Seconds > 0
			})
			sendLoad(t, url, 8, 50)
			for range 10 {
				if code := httpStatus("http://" + onLoopback(unreachable)); code == http.StatusOK {
					t.Error("a service without instances responds")
				}
			}
			testkit.Eventually(t, "the load on the map", func() bool {
				got := measured("api")
				if got.Errors > 80+failed || got.Requests > 400+first {
					t.Fatalf("%+v is more than was sent", got)
				}
				_, some := got.Latency.Quantile(.5)
				failing := measured("nobody")
				return got.Errors >= 80 && got.Requests >= 400 && some && failing.Errors == 10 && failing.Requests+failing.Connections == 10
			})
		})
	}
}

// sendLoad sends requests from several clients, each over one connection. Every fifth request is answered with status 500.
func sendLoad(t *testing.T, url string, clients, each int) {
	t.Helper()
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			client := http.Client{Transport: &http.Transport{}, Timeout: soon}
			defer client.CloseIdleConnections()
			for i := range each {
				path := "/"
				if i%5 == 0 {
					path = "/broken"
				}
				request, err := http.NewRequestWithContext(context.Background(), http.MethodGet, url+path, nil)
				if err != nil {
					t.Error(err)
					return
				}
				answer, err := client.Do(request)
				if err != nil {
					t.Error(err)
					return
				}
				_, _ = io.Copy(io.Discard, answer.Body)
				_ = answer.Body.Close()
			}
		})
	}
	all.Wait()
}
