package envoyconfig

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func TestValueWarnings_Messages(t *testing.T) {
	for config, want := range map[string]string{
		`{"follow_deployments":false,"cloudwatch_metrics":"true","rebalance_connections":0,"prefer_ipv6":"1","own":""}`: "",
		`{"protocol":" HTTP","bind_address":"::","bind_port":"8080","http_request_buffer_kb":0,"name_ports":[80]}`:      "",
		`{"follow_deployments":"no","bind_port":null}`:                                                                  "", // an error of Decode

		`{"follow_deployments":""}`:                 `follow_deployments = "" is treated as false: write true or false`,
		`{"CloudwatchMetrics":2}`:                   `CloudwatchMetrics = 2 is treated as true: write true or false`,
		`{"rebalance_connections":""}`:              `rebalance_connections = "" is ignored, so the default applies: write true or false`,
		`{"prefer_ipv6":1}`:                         `prefer_ipv6 = 1 is ignored`,
		`{"prefer_ipv6":"yes"}`:                     `prefer_ipv6 = "yes" is invalid`,
		`{"http2_stream_window_kb":10485760}`:       `http2_stream_window_kb = 10485760 is treated as 1048576`,
		`{"http2_stream_window_kb":1}`:              `is treated as 64`,
		`{"http_pool_idle_timeout_ms":0}`:           `the default applies`,
		`{"http_request_buffer_kb":""}`:             `is not a decimal number, and is treated as 0`,
		`{"max_inbound_connections":true}`:          `is not a decimal number, and is treated as 1`,
		`{"max_headers_count":"010"}`:               `is octal because of its leading 0, and is treated as 8`,
		`{"local_request_timeout_ms":0.5}`:          `is not an integer, and is treated as 0`,
		`{"max_request_headers_kb":1e30}`:           `overflows`,
		`{"envoy_gateway_trusted_hops":-1}`:         `wraps around`,
		`{"envoy_gateway_trusted_hops":4294967296}`: `overflows`,
		`{"otel_sampling_percent":""}`:              `is treated as 0`,
		`{"otel_endpoint":false}`:                   `is not a string`,
		`{"local_source":"Instance"}`:               `so the default applies`,
		`{"port_protocols":[{"a":"h2"}]}`:           `port_protocols["a"] = "h2" is not one of`,
		`{"bind_address":"localhost"}`:              `listens at all addresses`,
		`{"BindPort":1,"bind_port":2}`:              `are the same key`,

		`{"envoy_gateway_bind_addresses":{"a":{"prot":1}}}`: `.prot" has no effect: unknown key`,
	} {
		checkWarnings(t, ValueWarnings, config, want)
	}
	for config, want := range map[string]string{
		`{"limits":[{"MaxConnections":0}],"passive_health_check":{"interval":1e10,"base_ejection_time":"1s"}}`: "",

		`{"limits":{"max_connections":-1}}`:                    "limits.max_connections = -1 is negative",
		`{"passive_health_check":{"interval":10}}`:             "is treated as 10ns",
		`{"passive_health_check":{"max_ejection_percent":10}}`: "is treated as 50",
	} {
		checkWarnings(t, UpstreamValueWarnings, config, want)
	}
}

func checkWarnings(t *testing.T, warningsOf func(map[string]any) []string, text, want string) {
	t.Helper()
	var config map[string]any
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		t.Fatal(err)
	}
	got := warningsOf(config)
	if len(got) != min(1, len(want)) || !strings.Contains(strings.Join(got, ""), want) {
		t.Errorf("the warnings of %s = %q, want %q", text, got, want)
	}
}

func TestValueWarnings_EveryIntegerHasBounds(t *testing.T) {
	var walk func(key string, typ reflect.Type)
	walk = func(key string, typ reflect.Type) {
		switch zero := reflect.Zero(typ); {
		case typ.Kind() == reflect.Struct:
			for field := range typ.Fields() {
				walk(keyOf(field), field.Type)
			}
		case typ.Kind() == reflect.Pointer, typ.Kind() == reflect.Slice, typ.Kind() == reflect.Map:
			walk(key, typ.Elem())
		case (zero.CanInt() || zero.CanUint()) && typ.Name() != "Duration" && integerKeys[key] == bounds{}:
			t.Errorf("integerKeys lacks %s", key)
		}
	}
	for _, settings := range []any{Settings{}, UpstreamSettings{}, undecodedSettings{}} {
		walk("", reflect.TypeOf(settings))
	}
}
