package configapi

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// RoutingKinds are the kinds that routing:write may change. The others hold keys, or decide whom the mesh trusts.
var RoutingKinds = []configentry.Kind{
	configentry.KindServiceDefaults, configentry.KindServiceRouter, configentry.KindServiceSplitter, configentry.KindServiceResolver,
	configentry.KindHTTPRoute, configentry.KindTCPRoute, configentry.KindAPIGateway, configentry.KindIngressGateway,
	configentry.KindProxyDefaults,
}

// PrivilegedFields are the fields of these kinds, as Type.Field, that could disclose a proxy's token, its keys or the AWS
// credentials of its task. A test lists all other fields, so that a new one needs a decision.
var PrivilegedFields = []string{
	// Code and raw configuration.
	"ProxyDefaults.EnvoyExtensions", "ServiceDefaults.EnvoyExtensions", "UpstreamConfig.EnvoyListenerJSON", "UpstreamConfig.EnvoyClusterJSON",
	"APIGateway.ExtAuthz", "HTTPFilters.ExtAuthz", "HTTPFilters.ExtProc",
	// Connections to any port or address, such as Envoy's admin API or the endpoint for credentials.
	"ProxyDefaults.Expose", "ServiceDefaults.Expose", "ServiceDefaults.Destination",
	// Files, and formats that can print the environment.
	"AccessLogs.Path", "AccessLogs.JSONFormat", "AccessLogs.TextFormat",
	// The keys that a gateway receives.
	"APIListenerTLS.Certificates", "APIListenerTLS.SDS", "GatewayTLS.SDS", "GatewayServiceTLS.SDS",
}

// routingKeys are the keys of Config in proxy-defaults that are not privileged.
var routingKeys = []string{
	"protocol", "local_source", "prefer_ipv6", "balance_inbound_connections", "otel_sampling_percent", "follow_deployments",
	"cloudwatch_metrics", "rebalance_connections", "request_paths", "reuse_connections",
	"connect_timeout_ms", "handshake_timeout_ms", "http_pool_idle_timeout_ms", "http_request_buffer_kb", "http2_stream_window_kb",
	"http_retry_buffer_kb", "http2_retry_buffer_kb",
	"http2_max_concurrent_streams", "local_connect_timeout_ms", "local_idle_timeout_ms", "local_request_timeout_ms",
	"max_headers_count", "max_inbound_connections", "max_request_headers_kb", "max_response_headers_kb",
}

// fieldValue is a field with its value in JSON.
type fieldValue struct{ field, value string }

// changedPrivileged returns the sorted names of the privileged fields in which two entries differ. Either may be nil.
func changedPrivileged(stored, next *configentry.Entry) []string {
	before, after, changed := privilegedValues(stored), privilegedValues(next), map[string]bool{}
	for _, values := range []map[fieldValue]bool{before, after} {
		for v := range values {
			if before[v] != after[v] {
				changed[v.field] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(changed))
}

// addsValue reports whether next has a value of a privileged field that stored lacks.
func addsValue(stored, next *configentry.Entry, field string) bool {
	before := privilegedValues(stored)
	for v := range privilegedValues(next) {
		if v.field == field && !before[v] {
			return true
		}
	}
	return false
}

func exposesSubset(next, stored configentry.Expose) bool {
	isNew := func(path configentry.ExposePath) bool { return !slices.Contains(stored.Paths, path) }
	return (stored.Checks || !next.Checks) && !slices.ContainsFunc(next.Paths, isNew)
}

// privilegedValues ignores the positions in lists, so that listeners and rules can be added around a privileged one.
func privilegedValues(e *configentry.Entry) map[fieldValue]bool {
	values := map[fieldValue]bool{}
	add := func(field string, value any) {
		text, _ := json.Marshal(value) // the entry was decoded from JSON
		if v := string(text); v != "[]" && v != "{}" {
			values[fieldValue{field, v}] = true
		}
	}
	walkPrivileged(reflect.ValueOf(e), add)
	if e != nil && e.ProxyDefaults != nil {
		for key, value := range envoyconfig.NormalizeKeys(e.ProxyDefaults.Config) {
			if !slices.Contains(routingKeys, key) {
				add("Config."+key, []any{value}) // an empty value counts too
			}
		}
	}
	return values
}

func walkPrivileged(v reflect.Value, visit func(field string, value any)) {
	switch v.Kind() {
	case reflect.Pointer:
		walkPrivileged(v.Elem(), visit)
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			walkPrivileged(element, visit)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			switch {
			case !field.IsExported() || value.IsZero():
			case slices.Contains(PrivilegedFields, v.Type().Name()+"."+field.Name):
				visit(field.Name, withUpstream(v.Interface(), value.Interface()))
			default:
				walkPrivileged(value, visit)
			}
		}
	}
}

// withUpstream adds the upstream to the value of one of its fields, so that a move to another upstream is a change.
func withUpstream(parent, value any) any {
	if u, ok := parent.(configentry.UpstreamConfig); ok {
		return []any{u.Peer, u.Partition, u.Namespace, u.Name, value}
	}
	return value
}
