package envoyconfig

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// sendVerbatim sends a request whose target no client has cleaned up. The status is 0 without a response.
func sendVerbatim(addr netip.AddrPort, method, target string) (status int, body string) {
	conn, err := net.Dial("tcp", addr.String())
	if err != nil {
		return 0, err.Error()
	}
	defer conn.Close()

	fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: proxy\r\nContent-Length: 0\r\n\r\n", method, target)
	response, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: method})
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

func TestEnvoy_ListenersServeExactPaths(t *testing.T) {
	tier.In(t, "ci:envoy")
	free := func() netip.AddrPort { return netip.MustParseAddrPort(fmt.Sprint("127.0.0.1:", testkit.FreePort(t))) }
	stats, prometheus, ready := free(), free(), free()
	b := sidecar()
	b.Admin = free()
	b.Agent.Addr = free()
	b.Ready = ready
	b.Prometheus.Path = "/my/metrics"
	b.Config = map[string]any{"envoy_stats_bind_addr": stats.String(), "envoy_prometheus_bind_addr": prometheus.String()}
	text, err := b.JSON()
	if err != nil {
		t.Fatal(err)
	}
	// Envoy serves its listeners only after its first configuration, and the test has no xDS server.
	realenvoy.Start(t, []byte(strings.ReplaceAll(string(text), `"0s"`, `"0.01s"`)))
	testkit.Eventually(t, "the listeners", func() bool {
		status, _ := sendVerbatim(ready, http.MethodGet, "/ready")
		return status == http.StatusOK
	})

	served := []struct {
		listener     netip.AddrPort
		target, want string
	}{
		{listener: stats, target: "/stats", want: "server.live: "},
		{listener: stats, target: "/stats?format=json&filter=server.live", want: `"name":"server.live"`},
		{listener: stats, target: "/stats?format=prometheus", want: "envoy_server_live{"},
		{listener: stats, target: "/stats/prometheus", want: "envoy_server_live{"},
		{listener: stats, target: "/stats/prometheus?usedonly", want: "envoy_server_live{"},
		{listener: stats, target: "/stats?/../config_dump", want: "server.live: "},
		{listener: prometheus, target: "/my/metrics", want: "envoy_server_live{"},
		{listener: prometheus, target: "/my/metrics?usedonly&/../../config_dump", want: "envoy_server_live{"},
		{listener: ready, target: "/ready?/../config_dump", want: "LIVE"},
	}
	for _, tc := range served {
		if status, body := sendVerbatim(tc.listener, http.MethodGet, tc.target); status != http.StatusOK || !strings.Contains(body, tc.want) {
			t.Errorf("GET %s = %d %.100q, want 200 with %q", tc.target, status, body, tc.want)
		}
	}

	// The admin API's own counter is the oracle. It also counts the request that reads it.
	adminRequests := func() (n int) {
		_, body := sendVerbatim(b.Admin, http.MethodGet, "/stats?filter=^http.admin.downstream_rq_total$")
		if _, err := fmt.Sscanf(body, "http.admin.downstream_rq_total: %d", &n); err != nil {
			t.Fatalf("read the admin API's counter from %q: %v", body, err)
		}
		return n
	}
	for listener, path := range map[netip.AddrPort]string{stats: "/stats", prometheus: "/my/metrics", ready: "/ready"} {
		for _, target := range otherTargets(path) {
			before := adminRequests()
			for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodHead} {
				if status, body := sendVerbatim(listener, method, target); status < http.StatusBadRequest {
					t.Errorf("SAFETY: %s %s = %d %.60q, want an error", method, target, status, body)
				}
			}
			if n := adminRequests() - before - 1; n != 0 {
				t.Errorf("SAFETY: %d requests for %s have reached the admin API", n, target)
			}
		}
	}
}

// otherTargets returns requests for other handlers of the admin API, at a listener that serves path.
func otherTargets(path string) []string {
	targets := []string{"/", "/config_dump", "/stats/recentlookups", "/stats/recentlookups/enable", "/stats/recentlookups/clear"}
	for _, prefix := range []string{path, "http://proxy" + path, path + "/prometheus/.."} {
		for _, up := range []string{"/../", "/%2e%2e/", "/.%2E/", "%2f..%2f", `\..\`, "//..//", "x/../", ";/../", "#/../", "%3f/../"} {
			targets = append(targets, prefix+up+"config_dump", prefix+up+"reset_counters")
		}
	}
	return targets
}
