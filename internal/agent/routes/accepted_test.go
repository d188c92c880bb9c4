package routes_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
)

// Released versions accepted any settings of proxies, so these requests still have to succeed, also with settings that
// Envoy rejects or that only another version of Envoy supports.
func TestWrite_SettingsRejectedByEnvoy(t *testing.T) {
	const (
		unknown = `{\"name\":\"local_app\",\"of_another_version\":1}`
		broken  = `{`
	)
	for _, c := range []struct{ name, path, body, warning string }{
		{"proxy-defaults with an unknown field", "/v1/config",
			`{"Kind":"proxy-defaults","Name":"global","Config":{"envoy_local_cluster_json":"` + unknown + `"}}`, "Config: envoy_local_cluster_json: "},
		{"proxy-defaults with text that is no JSON", "/v1/config",
			`{"Kind":"proxy-defaults","Name":"global","Config":{"envoy_tracing_json":"` + broken + `"}}`, "Config: envoy_tracing_json: "},
		{"proxy-defaults with an access log that is no JSON", "/v1/config",
			`{"Kind":"proxy-defaults","Name":"global","AccessLogs":{"Enabled":true,"JSONFormat":"%START_TIME%"}}`, "AccessLogs: "},
		{"service-defaults with an unknown field", "/v1/config",
			`{"Kind":"service-defaults","Name":"web","UpstreamConfig":{"Defaults":{"EnvoyClusterJSON":"` + unknown + `"}}}`, "UpstreamConfig.Defaults: envoy_cluster_json: "},
		{"service-defaults with rate limits that contradict each other", "/v1/config",
			`{"Kind":"service-defaults","Name":"web","Protocol":"http","RateLimits":{"InstanceLevel":{"RequestsPerSecond":5,"RequestsMaxBurst":4}}}`, "RateLimits.InstanceLevel: "},
		{"a router with a header that proxies cannot send", "/v1/config",
			`{"Kind":"service-router","Name":"web","Routes":[{"Destination":{"RequestHeaders":{"Set":{"Content-Length":"1"}}}}]}`,
			"Routes[0].Destination.RequestHeaders.Set"},
		{"a proxy in the catalog", "/v1/catalog/register", `{"Node":"ext","Address":"10.0.0.1","Service":{"Service":"web-proxy","Kind":"connect-proxy","Port":1,
			"Proxy":{"DestinationServiceName":"web","Config":{"envoy_local_cluster_json":"` + unknown + `"}}}}`, "Proxy.Config: envoy_local_cluster_json: "},
		{"a port that is too large", "/v1/catalog/register", `{"Node":"ext","Address":"10.0.0.1","Service":{"Service":"web","Port":70000}}`, "Port: 70000"},
		{"a port of an agent's service that is too large", "/v1/agent/service/register", `{"Name":"web","Port":70000}`, "Port: 70000"},
		{"a proxy in a transaction", "/v1/txn", `[{"Node":{"Verb":"set","Node":{"Node":"ext","Address":"10.0.0.1"}}},{"Service":{"Verb":"set","Node":"ext","Service":{"Service":"web-proxy",
			"Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web","Config":{"balance_inbound_connections":"some"}}}}}]`, "operation 1: Invalid Proxy.Config: balance_inbound_connections: "},
		{"a sidecar of an agent", "/v1/agent/service/register", `{"Name":"web","Port":80,"Connect":{"SidecarService":{"Port":81,
			"Proxy":{"Upstreams":[{"DestinationName":"db","LocalBindPort":82,"Config":{"envoy_listener_json":"` + broken + `"}}]}}}}`, "Proxy.Upstreams[0].Config: envoy_listener_json: "},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := routestest.NewWorld(t)
			if strings.Contains(c.body, "Routes") {
				w.Must("PUT", "/v1/config", `{"Kind":"service-defaults","Name":"web","Protocol":"http"}`, nil)
			}
			rec := w.Call("PUT", c.path, c.body, routestest.AsManagement)
			if rec.Code != http.StatusOK || !strings.Contains(strings.Join(rec.Header().Values("Warning"), "\n"), c.warning) {
				t.Errorf("%d %s, warnings %q", rec.Code, rec.Body, rec.Header().Values("Warning"))
			}
		})
	}
}
