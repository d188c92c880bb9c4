package xds

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	ofService      = configentry.KindServiceDefaults
	ofProxies      = configentry.KindProxyDefaults
	ofMesh         = configentry.KindMesh
	refused        = "refused"   // validation rejects the field
	otherComponent = "elsewhere" // used by other components than Envoy
)

// fieldEffects contains each field of config entries about proxies, with a value. Either the value changes Envoy's
// resources, or writing the entry returns a warning or an error.
var fieldEffects = []struct {
	kind        configentry.Kind
	field, text string
	by          string
}{
	{ofService, "Protocol", `"Protocol":"grpc"`, ""},
	{ofService, "Mode", `"Mode":"transparent"`, ""},
	{ofService, "AccessLogs", `"AccessLogs":{"Enabled":true}`, ""},
	{ofService, "TransparentProxy.OutboundListenerPort", `"Mode":"transparent","TransparentProxy":{"OutboundListenerPort":1}`, ""},
	{ofService, "TransparentProxy.DialedDirectly", "", otherComponent},
	{ofService, "MutualTLSMode", `"MutualTLSMode":"permissive"`, ""},
	{ofService, "MeshGateway.Mode", "", otherComponent},
	{ofService, "Expose.Checks", `"Expose":{"Checks":true}`, ""},
	{ofService, "Expose.Paths", `"Expose":{"Paths":[{"Path":"/a","ListenerPort":1,"LocalPathPort":2,"Protocol":"http2"}]}`, ""},
	{ofService, "ExternalSNI", "", otherComponent},
	{ofService, "Ports", "", otherComponent},
	{ofProxies, "Names", "", otherComponent},
	{ofService, "UpstreamConfig.Overrides", `"UpstreamConfig":{"Overrides":[{"Name":"stock","ConnectTimeoutMs":1}]}`, ""},
	{ofService, "UpstreamConfig.Defaults.Name", "", refused},
	{ofService, "UpstreamConfig.Defaults.Partition", "", refused},
	{ofService, "UpstreamConfig.Defaults.Namespace", "", refused},
	{ofService, "UpstreamConfig.Defaults.Peer", "", refused},
	{ofService, "UpstreamConfig.Defaults.EnvoyListenerJSON", `"UpstreamConfig":{"Defaults":{"EnvoyListenerJSON":"{\"name\":\"x\"}"}}`, ""},
	{ofService, "UpstreamConfig.Defaults.EnvoyClusterJSON", `"UpstreamConfig":{"Defaults":{"EnvoyClusterJSON":"{\"name\":\"x\"}"}}`, ""},
	{ofService, "UpstreamConfig.Defaults.Protocol", `"UpstreamConfig":{"Defaults":{"Protocol":"grpc"}}`, ""},
	{ofService, "UpstreamConfig.Defaults.ConnectTimeoutMs", `"UpstreamConfig":{"Defaults":{"ConnectTimeoutMs":1}}`, ""},
	{ofService, "UpstreamConfig.Defaults.Limits.MaxConnections", `"UpstreamConfig":{"Defaults":{"Limits":{"MaxConnections":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.Limits.MaxPendingRequests", `"UpstreamConfig":{"Defaults":{"Limits":{"MaxPendingRequests":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.Limits.MaxConcurrentRequests", `"UpstreamConfig":{"Defaults":{"Limits":{"MaxConcurrentRequests":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.Limits.PassiveHealthCheck", `"UpstreamConfig":{"Defaults":{"Limits":{"PassiveHealthCheck":{"MaxFailures":1}}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.Interval", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"Interval":"1s"}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.MaxFailures", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"MaxFailures":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.EnforcingConsecutive5xx", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"EnforcingConsecutive5xx":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.EnforcingConsecutiveGatewayFailure", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"EnforcingConsecutiveGatewayFailure":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.Consecutive5xx", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"Consecutive5xx":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.ConsecutiveGatewayFailure", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"ConsecutiveGatewayFailure":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.MaxEjectionPercent", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"MaxEjectionPercent":1}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.PassiveHealthCheck.BaseEjectionTime", `"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"BaseEjectionTime":"1s"}}}`, ""},
	{ofService, "UpstreamConfig.Defaults.MeshGateway.Mode", "", otherComponent},
	{ofService, "UpstreamConfig.Defaults.BalanceOutboundConnections", `"UpstreamConfig":{"Defaults":{"BalanceOutboundConnections":"exact_balance"}}`, ""},
	{ofService, "Destination.Addresses", "", otherComponent},
	{ofService, "Destination.Port", "", otherComponent},
	{ofService, "MaxInboundConnections", `"MaxInboundConnections":1`, ""},
	{ofService, "LocalConnectTimeoutMs", `"LocalConnectTimeoutMs":1`, ""},
	{ofService, "LocalSource", `"LocalSource":"instance"`, ""},
	{ofService, "LocalRequestTimeoutMs", `"LocalRequestTimeoutMs":1`, ""},
	{ofService, "BalanceInboundConnections", `"BalanceInboundConnections":"exact_balance"`, ""},
	{ofService, "MaxRequestHeadersKB", `"MaxRequestHeadersKB":1`, ""},
	{ofService, "RateLimits.InstanceLevel.RequestsPerSecond", `"RateLimits":{"InstanceLevel":{"RequestsPerSecond":1}}`, ""},
	{ofService, "RateLimits.InstanceLevel.RequestsMaxBurst", `"RateLimits":{"InstanceLevel":{"RequestsPerSecond":1,"RequestsMaxBurst":2}}`, ""},
	{ofService, "RateLimits.InstanceLevel.Routes", `"RateLimits":{"InstanceLevel":{"Routes":[{"PathExact":"/a","RequestsPerSecond":1}]}}`, ""},
	{ofService, "EnvoyExtensions", `"EnvoyExtensions":[{"Name":"builtin/lua"}]`, ""},
	{ofService, "PrioritizeByLocality.Mode", "", otherComponent}, // servers evaluate it

	{ofProxies, "Config", `"Config":{"local_connect_timeout_ms":1}`, ""},
	{ofProxies, "Config", `"Config":{"protocol":"grpc"}`, ""},
	{ofProxies, "Config", `"Config":{"bind_address":"10.0.0.8"}`, ""},
	{ofProxies, "Config", `"Config":{"bind_port":"1"}`, ""},
	{ofProxies, "Config", `"Config":{"local_request_timeout_ms":1}`, ""},
	{ofProxies, "Config", `"Config":{"local_idle_timeout_ms":1}`, ""},
	{ofProxies, "Config", `"Config":{"max_inbound_connections":1}`, ""},
	{ofProxies, "Config", `"Config":{"balance_inbound_connections":"exact_balance"}`, ""},
	{ofProxies, "Config", `"Config":{"max_request_headers_kb":1}`, ""},
	{ofProxies, "Config", `"Config":{"max_response_headers_kb":1}`, ""},
	{ofProxies, "Config", `"Config":{"max_headers_count":1}`, ""},
	{ofProxies, "Config", `"Config":{"xds_fetch_timeout_ms":1}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_public_listener_json":"{\"name\":\"x\",\"filter_chains\":[{}]}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_local_cluster_json":"{\"name\":\"x\"}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_listener_tracing_json":"{}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_statsd_url":"udp://10.0.0.1:1"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_dogstatsd_url":"unix:///a"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_prometheus_bind_addr":"0.0.0.0:1"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_stats_bind_addr":"0.0.0.0:1"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_stats_tags":["a=b"]}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_stats_flush_interval":"1s"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_extra_static_clusters_json":"{\"name\":\"x\"}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_extra_static_listeners_json":"{\"name\":\"x\"}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_extra_stats_sinks_json":"{\"name\":\"x\"}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_stats_config_json":"{}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_tracing_json":"{}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_bootstrap_json_tpl":"{}"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_telemetry_collector_bind_socket_dir":"/a"}`, ""},
	{ofProxies, "Config", `"Config":{"connect_timeout_ms":1}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_gateway_bind_tagged_addresses":true}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_gateway_bind_addresses":{"a":{"address":"10.0.0.7","port":1}}}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_gateway_no_default_bind":true}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_dns_discovery_type":"STRICT_DNS"}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_gateway_remote_tcp_enable_keepalive":true}`, ""},
	{ofProxies, "Config", `"Config":{"envoy_mesh_gateway_no_default_bind":true}`, ""},
	{ofProxies, "Mode", `"Mode":"transparent"`, ""},
	{ofProxies, "TransparentProxy.OutboundListenerPort", `"Mode":"transparent","TransparentProxy":{"OutboundListenerPort":1}`, ""},
	{ofProxies, "TransparentProxy.DialedDirectly", "", otherComponent},
	{ofProxies, "MutualTLSMode", `"MutualTLSMode":"permissive"`, ""},
	{ofProxies, "MeshGateway.Mode", "", otherComponent},
	{ofProxies, "Expose.Checks", `"Expose":{"Checks":true}`, ""},
	{ofProxies, "Expose.Paths", `"Expose":{"Paths":[{"Path":"/a","ListenerPort":1,"LocalPathPort":2}]}`, ""},
	{ofProxies, "AccessLogs.Enabled", `"AccessLogs":{"Enabled":true}`, ""},
	{ofProxies, "AccessLogs.DisableListenerLogs", `"AccessLogs":{"Enabled":true,"DisableListenerLogs":true}`, ""},
	{ofProxies, "AccessLogs.Type", `"AccessLogs":{"Enabled":true,"Type":"stderr"}`, ""},
	{ofProxies, "AccessLogs.Path", `"AccessLogs":{"Enabled":true,"Type":"file","Path":"/a"}`, ""},
	{ofProxies, "AccessLogs.JSONFormat", `"AccessLogs":{"Enabled":true,"JSONFormat":"{}"}`, ""},
	{ofProxies, "AccessLogs.TextFormat", `"AccessLogs":{"Enabled":true,"TextFormat":"a"}`, ""},
	{ofProxies, "EnvoyExtensions", `"EnvoyExtensions":[{"Name":"builtin/lua"}]`, ""},
	{ofProxies, "FailoverPolicy.Mode", "", otherComponent},
	{ofProxies, "FailoverPolicy.Regions", `"FailoverPolicy":{"Regions":["a"]}`, ""},
	{ofProxies, "PrioritizeByLocality.Mode", "", otherComponent},

	{ofMesh, "TransparentProxy.MeshDestinationsOnly", `"TransparentProxy":{"MeshDestinationsOnly":true}`, ""},
	{ofMesh, "AllowEnablingPermissiveMutualTLS", "", otherComponent}, // checked when MutualTLSMode is written
	{ofMesh, "ValidateClusters", `"ValidateClusters":true`, ""},
	{ofMesh, "TLS.Incoming.TLSMinVersion", `"TLS":{"Incoming":{"TLSMinVersion":"TLSv1_3"}}`, ""},
	{ofMesh, "TLS.Incoming.TLSMaxVersion", `"TLS":{"Incoming":{"TLSMaxVersion":"TLSv1_2"}}`, ""},
	{ofMesh, "TLS.Incoming.CipherSuites", `"TLS":{"Incoming":{"CipherSuites":["ECDHE-ECDSA-AES256-GCM-SHA384"]}}`, ""},
	{ofMesh, "TLS.Outgoing.TLSMinVersion", `"TLS":{"Outgoing":{"TLSMinVersion":"TLSv1_3"}}`, ""},
	{ofMesh, "TLS.Outgoing.TLSMaxVersion", `"TLS":{"Outgoing":{"TLSMaxVersion":"TLSv1_2"}}`, ""},
	{ofMesh, "TLS.Outgoing.CipherSuites", `"TLS":{"Outgoing":{"CipherSuites":["ECDHE-ECDSA-AES256-GCM-SHA384"]}}`, ""},
	{ofMesh, "HTTP.SanitizeXForwardedClientCert", `"HTTP":{"SanitizeXForwardedClientCert":true}`, ""},
	{ofMesh, "HTTP.Incoming.RequestNormalization.InsecureDisablePathNormalization", `"HTTP":{"Incoming":{"RequestNormalization":{"InsecureDisablePathNormalization":true}}}`, ""},
	{ofMesh, "HTTP.Incoming.RequestNormalization.MergeSlashes", `"HTTP":{"Incoming":{"RequestNormalization":{"MergeSlashes":true}}}`, ""},
	{ofMesh, "HTTP.Incoming.RequestNormalization.PathWithEscapedSlashesAction", `"HTTP":{"Incoming":{"RequestNormalization":{"PathWithEscapedSlashesAction":"REJECT_REQUEST"}}}`, ""},
	{ofMesh, "HTTP.Incoming.RequestNormalization.HeadersWithUnderscoresAction", `"HTTP":{"Incoming":{"RequestNormalization":{"HeadersWithUnderscoresAction":"DROP_HEADER"}}}`, ""},
	{ofMesh, "Peering.PeerThroughMeshGateways", "", otherComponent},
}

// resourcesWith returns all resources of an HTTP sidecar with an upstream, after a config entry was stored.
func resourcesWith(t *testing.T, e *configentry.Entry) string {
	t.Helper()
	registered := shop().Proxy
	registered.Address = "10.0.0.7"
	if e.Kind == ofMesh {
		registered.Proxy.Mode = proxycfg.ModeTransparent
	}
	registered.Proxy.Upstreams = []catalog.Upstream{stock().Upstream}
	entries := func(k configentry.Kind, _ tenancy.Scope, name string) (*configentry.Entry, error) {
		if e.Kind == k && (k != ofService || name == e.Name) {
			return e, nil
		}
		if k == ofService && (e.ProxyDefaults == nil || e.ProxyDefaults.Config["protocol"] == nil) {
			return &configentry.Entry{ServiceDefaults: &configentry.ServiceDefaults{Protocol: "http"}}, nil
		}
		return &configentry.Entry{}, nil
	}
	proxy, err := proxycfg.WithDefaults(registered, entries, func(configentry.Service) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	s := shop(allowed, func(s *proxycfg.Snapshot) { s.Proxy, s.Mesh = proxy, e.Mesh })
	u := stock()
	u.Upstream = proxy.Proxy.Upstreams[0]
	protocol, _ := u.Config["protocol"].(string)
	u.Protocol = proxycfg.ProtocolOf(protocol)
	all, err := build(shop(func(out *proxycfg.Snapshot) { *out = *s }, calls(u)), Version{})
	if err != nil {
		t.Error(err)
	}
	out, err := build(gateway(func(s *proxycfg.Snapshot) { s.Proxy.Proxy.Config = proxy.Proxy.Config }), Version{})
	if err != nil {
		t.Error(err)
	}
	versions := map[Type]map[string]string{}
	for kind, byName := range out {
		versions["gateway "+kind] = map[string]string{}
		for name, r := range byName {
			versions["gateway "+kind][name] = r.Version
		}
	}
	for kind, byName := range all {
		versions[kind] = map[string]string{}
		for name, r := range byName {
			versions[kind][name] = r.Version
		}
	}
	text, err := json.Marshal(versions)
	if err != nil {
		t.Fatal(err)
	}
	start, err := envoyconfig.Bootstrap{Admin: netip.MustParseAddrPort("127.0.0.1:1"), Agent: envoyconfig.Agent{Socket: "/a"}, Config: proxy.Proxy.Config}.JSON()
	if err != nil {
		t.Error(err)
	}
	return string(text) + string(start)
}

func TestConfigEntries_EveryFieldHasAnEffect(t *testing.T) {
	tier.In(t, "ci:long")
	known := map[string]bool{}
	for _, c := range fieldEffects {
		known[string(c.kind)+" "+c.field] = true
		if c.by != "" {
			continue
		}
		entry := func(fields string) *configentry.Entry {
			name := map[configentry.Kind]string{ofService: "shop", ofProxies: "global", ofMesh: "mesh"}[c.kind]
			if c.kind == ofService && c.field != "Protocol" {
				fields += `,"Protocol":"http"`
			}
			e, err := configentry.DecodeJSON([]byte(`{"Kind":"` + string(c.kind) + `","Name":"` + name + `"` + fields + `}`))
			if err == nil {
				e.Scope = tenancy.Default
				err = e.Normalize()
			}
			if err == nil {
				err = envoyvalidate.Entry(e)
			}
			if err != nil {
				t.Fatalf("%s: %v", c.field, err)
			}
			return e
		}
		e := entry("," + c.text)
		if heard := len(configentry.Warnings(e)) > 0; heard == (resourcesWith(t, e) != resourcesWith(t, entry(""))) {
			t.Errorf("%s of %s: warning about a missing effect: %v", c.text, c.kind, heard)
		}
	}
	said := func(kind configentry.Kind, field string) bool {
		for field != "" && !known[string(kind)+" "+field] {
			field = field[:max(0, strings.LastIndex(field, "."))]
		}
		return field != ""
	}
	for kind, of := range map[configentry.Kind]reflect.Type{ofService: reflect.TypeFor[configentry.ServiceDefaults](),
		ofProxies: reflect.TypeFor[configentry.ProxyDefaults](), ofMesh: reflect.TypeFor[configentry.Mesh]()} {
		for _, field := range fieldsOf(of, "") {
			if !said(kind, field) {
				t.Errorf("%s of %s: the expected effect is missing", field, kind)
			}
		}
	}
}

// fieldsOf returns the fields of a struct and of nested structs, but not of lists.
func fieldsOf(of reflect.Type, at string) []string {
	if of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct {
		return []string{strings.TrimSuffix(at, ".")}
	}
	var out []string
	for i := range of.NumField() {
		out = append(out, fieldsOf(of.Field(i).Type, at+of.Field(i).Name+".")...)
	}
	return out
}
