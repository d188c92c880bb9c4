//go:build ci || release

package integration

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Every old root signs the next one, so each rotation adds a certificate to the chain. Applications reject requests
// with large headers.
func TestEnvoy_ForwardedClientCertificate(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	for _, bits := range []int{384, 256} {
		m.rotate(bits)
	}
	callers := make(chan string, 1)
	callee := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case callers <- r.Header.Get("X-Forwarded-Client-Cert"):
		default:
		}
	}))
	t.Cleanup(callee.Close)
	at := "http://" + m.calls("api", callee.Listener.Addr().(*net.TCPAddr).Port)
	testkit.Eventually(t, "web calls api", func() bool { return httpStatus(at) == http.StatusOK })
	who := <-callers
	said := map[string]string{}
	for _, pair := range strings.Split(who, ";") {
		key, value, _ := strings.Cut(pair, "=")
		said[key] = strings.Trim(value, `"`)
	}
	if _, subject := said["Subject"]; !subject || !strings.HasSuffix(said["URI"], "/svc/web") {
		t.Errorf("who calls: %s", who)
	}
	if pem, err := url.PathUnescape(said["Cert"]); err != nil || !strings.HasPrefix(pem, "-----BEGIN CERTIFICATE-----") {
		t.Errorf("the caller's certificate is %q, %v", pem, err)
	}
	if n := strings.Count(who, "BEGIN%20CERTIFICATE"); n != 1 {
		t.Errorf("there are %d certificates in a header of %d bytes", n, len(who))
	}
}

// Dashboards find a proxy's metrics by these names and tags.
func TestEnvoy_MetricsForDashboards(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"protocol": "http"}})
	m.sidecar("api", helloServer(t))
	upstream := freePort(t)
	web := m.sidecar("web", 1, api.Upstream{DestinationName: "api", LocalBindPort: upstream})
	testkit.Eventually(t, "web calls api", func() bool { return httpStatus("http://"+onLoopback(upstream)) == http.StatusOK })
	r, err := http.Get("http://" + web.admin + "/stats/prometheus")
	m.must(err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	m.must(err)
	lines := strings.Split(string(text), "\n")
	source := []string{`local_cluster="web"`, `consul_source_service="web"`, `consul_source_namespace="default"`, `consul_source_partition="default"`, `consul_source_datacenter="dc1"`}
	destination := []string{`envoy_cluster_name="api"`, `consul_destination_service="api"`, `consul_destination_namespace="default"`, `consul_destination_datacenter="dc1"`,
		`consul_destination_routing_type="internal"`, `consul_destination_target="api.default.dc1"`}
	for name, tags := range map[string][]string{
		"envoy_server_live": nil, "envoy_server_memory_allocated": nil,
		"envoy_cluster_upstream_rq_total": destination, "envoy_cluster_upstream_rq_time_bucket": destination, "envoy_cluster_upstream_cx_active": destination,
		"envoy_cluster_upstream_rq_xx": append(destination, `envoy_response_code_class="2"`), "envoy_cluster_membership_healthy": destination,
		"envoy_http_downstream_rq_xx": {`envoy_http_conn_manager_prefix="upstream"`, `consul_upstream_service="api"`, `consul_upstream_datacenter="dc1"`},
	} {
		if !slices.ContainsFunc(lines, func(line string) bool {
			return strings.HasPrefix(line, name+"{") && !slices.ContainsFunc(append(source, tags...), func(tag string) bool { return !strings.Contains(line, tag) })
		}) {
			t.Errorf("there is no %s with %q", name, tags)
		}
	}
}
