//go:build ci || release

package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// write writes a config entry.
func (m *meshAgent) write(e api.ConfigEntry) {
	m.Helper()
	_, _, err := m.client.ConfigEntries().Set(e, nil)
	m.must(err)
}

func TestEnvoy_TLS13Only(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	m.write(&api.MeshConfigEntry{TLS: &api.MeshTLSConfig{Incoming: &api.MeshDirectionalTLSConfig{TLSMinVersion: "TLSv1_3"}}})
	url := "http://" + m.calls("api", helloServer(t))
	testkit.Eventually(t, "web calls api", func() bool { return httpStatus(url) == http.StatusOK })
}

// Configurations in Envoy's own format work in all common notations, even with filters unknown to Consul.
func TestEnvoy_CustomJSON(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	port := helloServer(t)
	public := freePort(t)
	m.sidecarAt("api", port, public, api.AgentServiceConnectProxyConfig{Config: map[string]any{
		"envoy_public_listener_json": fmt.Sprintf(`{"@type":"type.googleapis.com/envoy.config.listener.v3.Listener","name":"public_listener",
			"address":{"socket_address":{"address":"127.0.0.1","port_value":%d}},"traffic_direction":"INBOUND","filter_chains":[{"filters":[
			{"name":"envoy.filters.network.http_connection_manager","typedConfig":{
				"@type":"type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager","stat_prefix":"ingress_http",
				"http_filters":[{"name":"envoy.filters.http.lua","typed_config":{"@type":"type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua",
					"default_source_code":{"inline_string":"function envoy_on_response(h) h:headers():add('x-own', 'yes') end"}}},
					{"name":"envoy.filters.http.router"}],
				"route_config":{"name":"local_route","virtual_hosts":[{"name":"local_service","domains":["*"],
					"routes":[{"match":{"prefix":"/"},"route":{"cluster":"mine"}}]}]}}}]}]}`, public),
		"envoy_local_cluster_json": fmt.Sprintf(`{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"mine","type":"STATIC","connect_timeout":"5s",
			"load_assignment":{"cluster_name":"mine","endpoints":[{"lb_endpoints":[{"endpoint":{"address":{"socket_address":
			{"address":"127.0.0.1","port_value":%d}}}}]}]}}`, port),
	}})
	upstream := freePort(t)
	m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: upstream})
	testkit.Eventually(t, "the filter's header in the response to web", func() bool {
		r, err := http.Get("http://" + onLoopback(upstream))
		if err != nil {
			return false
		}
		_ = r.Body.Close()
		return r.Header.Get("x-own") == "yes"
	})
}

// Fields of config entries: rate limits, access logs, and permissive mutual TLS for callers outside of the mesh.
func TestEnvoy_ConfigEntryFields(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	log := filepath.Join(t.TempDir(), "access.log")
	m.write(&api.MeshConfigEntry{AllowEnablingPermissiveMutualTLS: true})
	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "http"},
		AccessLogs: &api.AccessLogsConfig{Enabled: true, Type: api.FileLogSinkType, Path: log}})
	m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "api", MutualTLSMode: api.MutualTLSModePermissive})
	m.write(&api.ServiceConfigEntry{Kind: api.ServiceDefaults, Name: "shop",
		RateLimits: &api.RateLimits{InstanceLevel: api.InstanceLevelRateLimits{Routes: []api.InstanceLevelRouteRateLimits{{PathPrefix: "/slow", RequestsPerSecond: 1}}}}})
	port := helloServer(t)
	m.sidecarAt("api", port, freePort(t), api.AgentServiceConnectProxyConfig{Config: map[string]any{"bind_address": "127.0.0.2"}})
	testkit.Eventually(t, "a call to api from outside the mesh", func() bool { return httpStatus(fmt.Sprintf("http://127.0.0.2:%d", port)) == http.StatusOK })

	m.setIntention("web", "shop", api.IntentionActionAllow)
	url := "http://" + m.calls("shop", helloServer(t))
	testkit.Eventually(t, "web calls shop", func() bool { return httpStatus(url) == http.StatusOK })
	testkit.Eventually(t, "a rate limit for one path", func() bool { return httpStatus(url+"/slow") == http.StatusTooManyRequests })
	if got := httpStatus(url); got != http.StatusOK {
		t.Errorf("and those of others: %d", got)
	}
	testkit.Eventually(t, "the log has a line about a request", func() bool {
		text, err := os.ReadFile(log)
		return err == nil && strings.Contains(string(text), `"upstream_cluster":"local_app"`)
	})
}

// An error that only Envoy can detect does not stop a service: the invalid part is left out.
func TestEnvoy_InvalidCustomJSON(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	port, public := helloServer(t), freePort(t)
	m.sidecarAt("api", port, public, api.AgentServiceConnectProxyConfig{Config: map[string]any{
		"envoy_public_listener_json": fmt.Sprintf(`{"name":"mine","address":{"socket_address":{"address":"127.0.0.1","port_value":%d}},"filter_chains":[{"filters":[
			{"name":"own","typed_config":{"@type":"type.googleapis.com/envoy.extensions.filters.network.nope.v3.Nope"}}]}]}`, public),
	}})
	upstream := freePort(t)
	m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: upstream})
	testkit.Eventually(t, "web calls api", func() bool { return httpStatus("http://"+onLoopback(upstream)) == http.StatusOK })
	if !strings.Contains(m.log.String(), "Envoy rejected the custom configuration") {
		t.Error("the log does not say so")
	}
}
