//go:build ci || release

package roles

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

func TestOperator_GetsWarningsForValues(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	c := newCluster(t)
	const (
		config   = `"Config":{"http2_stream_window_kb":10485760}`
		defaults = `{"Kind":"proxy-defaults","Name":"global",` + config + "}"
		proxy    = `"Kind":"connect-proxy","Port":1,"Proxy":{"DestinationServiceName":"web",` + config + "}"
		upstream = `{"Kind":"service-defaults","Name":"web","UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"MaxEjectionPercent":10}}}}`
		resolver = `{"Kind":"service-resolver","Name":"web","ConnectTimeout":5000,"RequestTimeout":""}`
		seconds  = "ConnectTimeout = 5000 is treated as 1h23m20s"
		node     = `"Node":"n","Address":"127.0.0.1"`
		warning  = "http2_stream_window_kb = 10485760 is treated as 1048576"
	)
	dir := t.TempDir()
	for name, text := range map[string]string{"global.json": defaults, "resolver.json": resolver} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tc := range []struct{ name, got, want string }{
		{"the plan", c.run(operator, 2, "apply", "-plan", dir), warning},
		{"the plan of a duration", c.run(operator, 2, "apply", "-plan", dir), seconds},
		{"a duration", c.send(operator, "PUT /v1/config", resolver).header, seconds},
		{"an empty text", c.send(operator, "PUT /v1/config", resolver).header, "is ignored, so the default applies"},
		{"a transaction", c.send(operator, "PUT /v1/config-txn", `[{"Verb":"set","Entry":`+resolver+`}]`).body, seconds},
		{"a write", c.send(operator, "PUT /v1/config", defaults).header, warning},
		{"the overview", c.send(viewer, "GET /v1/operator/attention", "").body, warning},
		{"the agent", c.must("PUT /v1/agent/service/register", `{"Name":"a",%s}`, proxy).header, warning},
		{"the catalog", c.must("PUT /v1/catalog/register", `{%s,"Service":{"Service":"b",%s}}`, node, proxy).header, warning},
		{"Meta", c.must("PUT /v1/agent/service/register", `{"Name":"c","Meta":{"ecs-rollback":"True"}}`).header, "ecs-rollback"},
		{"a field", c.send(operator, "PUT /v1/config", upstream).header, "UpstreamConfig.Defaults.PassiveHealthCheck.MaxEjectionPercent = 10"},
	} {
		if !strings.Contains(tc.got, tc.want) {
			t.Errorf("%s returns %s, want the warning %s", tc.name, tc.got, tc.want)
		}
	}
}
