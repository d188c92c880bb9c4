package envoyconfig

import "testing"

func TestDecode_Messages(t *testing.T) {
	for _, c := range []struct {
		config map[string]any
		want   string
	}{
		{map[string]any{"follow_deployments": "no"}, `follow_deployments must be true or false, not "no"`},
		{map[string]any{"bind_port": "http"}, `bind_port must be an integer, not "http"`},
		{map[string]any{"envoy_gateway_trusted_hops": "-1"}, `envoy_gateway_trusted_hops must be an integer of at least 0, not "-1"`},
		{map[string]any{"cloudwatch_metrics": "on", "bind_port": "a\nb"},
			`bind_port must be an integer, not "a\nb"; cloudwatch_metrics must be true or false, not "on"`},
		{map[string]any{"port_protocols": 1}, `'port_protocols' expected type 'map[string]string', got unconvertible type 'int'`},
		{map[string]any{"bind_port": "a", "envoy_gateway_bind_addresses": map[string]any{"lan": map[string]any{"port": "b"}}},
			`bind_port must be an integer, not "a"; envoy_gateway_bind_addresses[lan].port must be an integer, not "b"`},
	} {
		if err := Decode(c.config, &Settings{}); err == nil || err.Error() != c.want {
			t.Errorf("Decode(%v) = %v, want %s", c.config, err, c.want)
		}
	}
}
