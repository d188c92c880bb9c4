package xds

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/tier"
)

// If two numbers give Envoy the same resources, one of them was limited or replaced, and has to get a warning.
func TestBuild_ChangedValuesGetWarnings(t *testing.T) {
	tier.In(t, "ci:long")
	build := func(key string, value any) string {
		var text strings.Builder
		for _, protocol := range []string{proxycfg.HTTP, proxycfg.GRPC} {
			upstream := calls(stock(func(u *proxycfg.Upstream) { u.Protocol = protocol }))
			all, err := (&Builder{}).Build(shop(configured("protocol", protocol), upstream, configured(key, value)))
			if err != nil {
				t.Fatalf("%s = %v: %v", key, value, err)
			}
			text.Write(readable(t, all))
		}
		return text.String()
	}
	for _, key := range envoyconfig.Keys() {
		isSize := strings.HasSuffix(key, "_kb") || strings.HasSuffix(key, "_ms") || strings.Contains(key, "max_")
		if !isSize || key == "connect_timeout_ms" { // that of gateways
			continue
		}
		values := map[string]float64{} // by their resources
		for _, value := range []float64{-1, 0, 1, 1.5, 63, 64, 8192, 8193, 1 << 20, 1<<20 + 1, 1 << 31, 1 << 32} {
			if len(envoyconfig.ValueWarnings(map[string]any{key: value})) > 0 {
				continue
			}
			resources := build(key, value)
			if other, same := values[resources]; same {
				t.Errorf("%s = %v has the effect of %v, and neither gets a warning", key, value, other)
			}
			values[resources] = value
		}
	}
}
