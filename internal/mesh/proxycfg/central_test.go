package proxycfg

import (
	"encoding/json"
	"testing"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Config entries with a value in each field.
const (
	web = `{"Kind":"service-defaults","Name":"web","Protocol":"http","Mode":"transparent",
		"TransparentProxy":{"OutboundListenerPort":15001,"DialedDirectly":true},"MutualTLSMode":"strict","MeshGateway":{"Mode":"local"},
		"Expose":{"Checks":true,"Paths":[{"ListenerPort":21500,"Path":"/health","LocalPathPort":8080,"Protocol":"http2","ParsedFromCheck":true}]},
		"ExternalSNI":"web.example","UpstreamConfig":{"Overrides":[{"Name":"db","Partition":"east","Namespace":"n","Peer":"","EnvoyListenerJSON":"{}",
		"EnvoyClusterJSON":"{}","Protocol":"tcp","ConnectTimeoutMs":100,"Limits":{"MaxConnections":1,"MaxPendingRequests":2,"MaxConcurrentRequests":3,
		"PassiveHealthCheck":{"Interval":5000000000,"MaxFailures":2}},"MeshGateway":{},"BalanceOutboundConnections":"exact_balance"}],
		"Defaults":{"PassiveHealthCheck":{"Interval":10000000000,"MaxFailures":5,"EnforcingConsecutive5xx":99,"EnforcingConsecutiveGatewayFailure":1,
		"Consecutive5xx":3,"ConsecutiveGatewayFailure":2,"MaxEjectionPercent":50,"BaseEjectionTime":30000000000},"MeshGateway":{"Mode":"none"}}},
		"Destination":{"Addresses":["db.example","10.0.0.1","fd00::1"],"Port":5432},"MaxInboundConnections":7,"LocalConnectTimeoutMs":8,
		"LocalRequestTimeoutMs":9,"BalanceInboundConnections":"exact_balance","MaxRequestHeadersKB":64,"RateLimits":{"InstanceLevel":{"RequestsPerSecond":5,
		"RequestsMaxBurst":6,"Routes":[{"PathExact":"/a","PathPrefix":"","PathRegex":"","RequestsPerSecond":1,"RequestsMaxBurst":2}]}},
		"EnvoyExtensions":[{"Name":"builtin/lua","Required":false,"Arguments":{"Script":"x","List":[1,true]},"ConsulVersion":">1","EnvoyVersion":">1"}],
		"Meta":{"a":"b"},"CreateIndex":5,"ModifyIndex":6,"Hash":7}`
	allProxies = `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http","local_connect_timeout_ms":500,"nested":{"list":[1,"a"]}},
		"Mode":"direct","TransparentProxy":{},"MutualTLSMode":"strict","MeshGateway":{"Mode":"remote"},"Expose":{},
		"AccessLogs":{"Enabled":true,"DisableListenerLogs":true,"Type":"file","Path":"/dev/null","JSONFormat":"{}"},
		"EnvoyExtensions":[],"FailoverPolicy":{"Mode":"order-by-locality","Regions":["r"]},"PrioritizeByLocality":{"Mode":"failover"}}`
)

func entry(t *testing.T, text string) *configentry.Entry {
	t.Helper()
	e, err := configentry.DecodeJSON([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	e.Scope = tenancy.Default
	if err := e.Normalize(); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestResolveCentral(t *testing.T) {
	proxy := entry(t, allProxies).ProxyDefaults
	service := entry(t, web).ServiceDefaults
	none := ResolveCentral(tenancy.Default, nil, nil)
	if text := asJSON(t, none); text != `{"Config":null,"Mode":"","TransparentProxy":{},"MutualTLSMode":"","MeshGateway":{},"Expose":{},"AccessLogs":null,"EnvoyExtensions":null}` {
		t.Error(text)
	}
	all := ResolveCentral(tenancy.Default, proxy, nil)
	if all.Mode != "direct" || all.MeshGateway.Mode != "remote" || all.Config["protocol"] != "http" || all.AccessLogs == nil {
		t.Errorf("%+v", all)
	}
	loud := entry(t, `{"Kind":"proxy-defaults","Name":"global","Config":{"Protocol":"grpc"}}`)
	find := func(k configentry.Kind, _ tenancy.Scope, _ string) (*configentry.Entry, error) {
		if k != loud.Kind {
			return nil, nil
		}
		return loud, nil
	}
	if got, err := configentry.ProtocolOf(find, configentry.Service{Name: "web"}); got != "grpc" || err != nil {
		t.Errorf("in capitals, all services speak %q, %v", got, err)
	}
	if got := ResolveCentral(tenancy.Default, loud.ProxyDefaults, service).Config; got["protocol"] != "http" || got["Protocol"] != nil {
		t.Errorf("in capitals, the protocol of all is beside that of the service: %v", got)
	}
	own := ResolveCentral(tenancy.Default, proxy, service)
	if own.Mode != "transparent" || own.MeshGateway.Mode != "local" || own.TransparentProxy.OutboundListenerPort != 15001 || !own.Expose.Checks || len(own.EnvoyExtensions) != 1 {
		t.Errorf("%+v", own)
	}
	if text := asJSON(t, own.Config); text != `{"balance_inbound_connections":"exact_balance","local_connect_timeout_ms":8,"local_request_timeout_ms":9,`+
		`"max_inbound_connections":7,"max_request_headers_kb":64,"nested":{"list":[1,"a"]},"protocol":"http",`+
		`"rate_limits":{"instance_level":{"requests_max_burst":6,"requests_per_second":5,"routes":[{"path_exact":"/a","path_prefix":"","path_regex":"","requests_max_burst":2,"requests_per_second":1}]}}}` {
		t.Error(text)
	}
	if proxy.Config["max_inbound_connections"] != nil {
		t.Error("the entry has changed")
	}
}

func TestCentral_Upstream(t *testing.T) {
	proxy := entry(t, allProxies).ProxyDefaults
	service := entry(t, web).ServiceDefaults
	db := &configentry.ServiceDefaults{Protocol: "grpc"}
	at := func(partition, namespace, name string) configentry.Service {
		return configentry.Service{Name: name, Scope: tenancy.Scope{Partition: partition, Namespace: namespace}}
	}
	const passive = `"passive_health_check":{"base_ejection_time":"30s","consecutive_5xx":3,"consecutive_gateway_failure":2,"enforcing_consecutive_5xx":99,` +
		`"enforcing_consecutive_gateway_failure":1,"interval":"10s","max_ejection_percent":50,"max_failures":5}`
	for _, c := range []struct {
		name    string
		central Central
		to      configentry.Service
		own     *configentry.ServiceDefaults
		want    string
	}{
		{"nothing", ResolveCentral(tenancy.Default, nil, nil), at("default", "default", "db"), nil, `{"Config":null,"MeshGateway":{}}`},
		{"the protocol of all proxies", ResolveCentral(tenancy.Default, proxy, nil), at("default", "default", "db"), nil, `{"Config":{"protocol":"http"},"MeshGateway":{}}`},
		{"the upstream's own protocol", ResolveCentral(tenancy.Default, proxy, nil), at("default", "default", "db"), db, `{"Config":{"protocol":"grpc"},"MeshGateway":{}}`},
		{"all upstreams", ResolveCentral(tenancy.Default, nil, service), at("default", "default", "db"), db, `{"Config":{` + passive + `,"protocol":"grpc"},"MeshGateway":{"Mode":"none"}}`},
		{"one upstream", ResolveCentral(tenancy.Default, nil, service), at("east", "n", "DB"), db, `{"Config":{"balance_outbound_connections":"exact_balance","connect_timeout_ms":100,` +
			`"envoy_cluster_json":"{}","envoy_listener_json":"{}","limits":{"max_concurrent_requests":3,"max_connections":1,"max_pending_requests":2},` +
			`"passive_health_check":{"interval":"5s","max_failures":2},"protocol":"tcp"},"MeshGateway":{"Mode":"none"}}`},
	} {
		if got := asJSON(t, c.central.Upstream(c.to, c.own)); got != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", c.name, got, c.want)
		}
	}
}

func asJSON(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
