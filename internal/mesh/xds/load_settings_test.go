package xds

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// An explicit setting replaces a default that is meant for bursts.
func TestBuild_SettingsOverrideLoadDefaults(t *testing.T) {
	const safeStreams, waits = `"max_concurrent_streams":100,`, `"max_connect_attempts":24`
	withHTTP, withGRPC := configured("protocol", proxycfg.HTTP), configured("protocol", proxycfg.GRPC)
	callsGRPC := calls(stock(func(u *proxycfg.Upstream) { u.Protocol = proxycfg.GRPC }))
	for _, c := range []struct {
		name, text    string
		base, setting func(*proxycfg.Snapshot)
	}{
		{"a local timeout with tcp", waits, allowed, configured("local_connect_timeout_ms", 5000)},
		{"a local timeout with http", `"connect_timeout":"120s"`, withHTTP, configured("local_connect_timeout_ms", 5000)},
		{"no request buffer", "max_request_bytes", withHTTP, configured("http_request_buffer_kb", 0)},
		{"a local timeout for all attempts", firstAttemptSuffix, withHTTP, configured("local_connect_timeout_ms", 60000)},
		{"one limit for all attempts", firstAttemptSuffix, withHTTP, configured("max_inbound_connections", 1)},
		{"a buffer for retries", `"request_body_buffer_limit":"1048576"`, callsGRPC, configured("http2_retry_buffer_kb", 64)},
		{"a window", `"initial_stream_window_size":262144`, withGRPC, configured("http2_stream_window_kb", 1)},
		{"a window between proxies", `"initial_stream_window_size":1048576`, callsGRPC, configured("http2_stream_window_kb", 1<<30)},
		{"streams to the application", safeStreams, withGRPC, configured("http2_max_concurrent_streams", 4)},
		{"streams to an upstream", safeStreams, callsGRPC, configured("http2_max_concurrent_streams", 1<<40)},
		{"inbound connections", safeStreams, withGRPC, configured("max_inbound_connections", 1)},
		{"inbound connections of an upstream", safeStreams, callsGRPC, func(s *proxycfg.Snapshot) { s.Upstreams[0].LimitsInbound = true }},
		{"connections to an upstream", safeStreams, callsGRPC, func(s *proxycfg.Snapshot) {
			s.Upstreams[0].Config = map[string]any{"limits": map[string]any{"max_connections": 1}}
		}},
	} {
		for _, m := range []*Builder{{}, {Internal: true}, {Internal: true, Direct: netip.MustParseAddrPort("127.0.0.1:8080")}} {
			for s, want := range map[*proxycfg.Snapshot]bool{shop(c.base): true, shop(c.base, c.setting): false} {
				all, err := m.Build(s)
				if err != nil {
					t.Fatal(err)
				}
				text := strings.Join(strings.Fields(string(readable(t, all))), "")
				if got := strings.Contains(text, c.text); got != want {
					t.Errorf("%s, internal %t, direct %v: has %s = %t, want %t", c.name, m.Internal, m.Direct, c.text, got, want)
				}
			}
		}
	}
}
