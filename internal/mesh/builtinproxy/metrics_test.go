package builtinproxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/testkit"
)

func TestMetrics_ForwardedAndDenied(t *testing.T) {
	a := newAgent(t)
	settings := publicFor("api", echo(t, "api"))
	settings.Metrics = "127.0.0.1:0"
	api := a.start(Config{Settings: settings})
	api.awaitListeners(1) // one more listener, for metrics
	a.change(func() { a.instances["api"] = []string{api.at["public listener"]} })
	web := a.start(Config{Settings: upstreamTo("web", "api")})
	const about = `{direction="inbound",service="api",namespace="default",partition="default"} `
	has := func(lines ...string) func() bool {
		return func() bool {
			text := metricsOf(t, api)
			for _, line := range lines {
				name, value, _ := strings.Cut(line, " ")
				if !strings.Contains(text, "\nlictor_proxy_"+name+about+value+"\n") {
					return false
				}
			}
			return true
		}
	}
	if got, err := call(web.at["api"], "hello "); err != nil || got != "hello api" {
		t.Fatalf("got %q, %v", got, err)
	}
	testkit.Eventually(t, "the call to be counted", has("connections_total 1", "received_bytes_total 6", "sent_bytes_total 9", "connections_open 0", "connections_refused_total 0"))
	a.deny("web", true)
	testkit.Eventually(t, "a rejected request", func() bool {
		_, _ = call(web.at["api"], "hello ")
		return !has("connections_refused_total 0")()
	})
	if err := api.stop(); err != nil {
		t.Error(err)
	}
	if _, err := http.Get("http://" + api.at["metrics"] + "/metrics"); err == nil {
		t.Error("there are metrics after the end")
	}
}

func TestMetrics_AddressInUse(t *testing.T) {
	settings := publicFor("api", "127.0.0.1:1")
	settings.Metrics = echo(t, "")
	if r := newAgent(t).start(Config{Settings: settings}); r.at[PublicListener] == "" {
		t.Error("it does not listen")
	}
}

func TestMetrics_EnvoyNames(t *testing.T) {
	a := newAgent(t)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/missing" {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer service.Close()
	settings := publicFor("api", strings.TrimPrefix(service.URL, "http://"))
	settings.Metrics = "127.0.0.1:0"
	api := a.start(Config{Settings: settings})
	api.awaitListeners(1)
	a.change(func() { a.instances["api"] = []string{api.at[PublicListener]} })
	calling := upstreamTo("web", "api")
	calling.Metrics = "127.0.0.1:0"
	web := a.start(Config{Settings: calling})
	web.awaitListeners(1)
	for _, path := range []string{"/", "/", "/missing"} {
		response, err := http.Get("http://" + web.at["api"] + path)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
	}
	const (
		source  = `local_cluster="web",consul_source_service="web",consul_source_namespace="default",consul_source_partition="default",consul_source_datacenter="dc1"`
		cluster = source + `,envoy_cluster_name="api",consul_destination_service="api",consul_destination_service_subset="",consul_destination_namespace="default",` +
			`consul_destination_partition="",consul_destination_datacenter="dc1",consul_destination_peer="",consul_destination_target="api.default.dc1"`
	)
	ofAPI := strings.ReplaceAll(source, "web", "api")
	for _, c := range []struct {
		proxy *runningProxy
		lines []string
	}{
		{web, []string{
			`envoy_server_live{` + source + `} 1`,
			`envoy_cluster_membership_healthy{` + cluster + `} 1`,
			`envoy_cluster_upstream_rq_total{` + cluster + `} 3`,
			`envoy_cluster_upstream_rq_xx{` + cluster + `,envoy_response_code_class="4"} 1`,
			`envoy_cluster_upstream_rq_time_bucket{` + cluster + `,le="+Inf"} 3`,
			`envoy_cluster_upstream_rq_time_count{` + cluster + `} 3`,
		}},
		{api, []string{
			`envoy_http_downstream_rq_xx{` + ofAPI + `,envoy_http_conn_manager_prefix="public_listener",envoy_response_code_class="2"} 2`,
			`envoy_cluster_upstream_rq_total{` + ofAPI + `,envoy_cluster_name="local_app"} 3`,
		}},
	} {
		text := metricsOf(t, c.proxy)
		for _, line := range c.lines {
			if !strings.Contains(text, "\n"+line+"\n") {
				t.Errorf("there is no %s in\n%s", line, text)
			}
		}
	}
}

func TestMetrics_FailedAttempts(t *testing.T) {
	a := newAgent(t)
	api := a.start(Config{Settings: publicFor("api", echo(t, "api"))})
	a.change(func() { a.instances["api"] = []string{"127.0.0.1:1", api.at[PublicListener]} })
	calling := upstreamTo("web", "api")
	calling.Metrics = "127.0.0.1:0"
	web := a.start(Config{Settings: calling})
	web.awaitListeners(1)
	for range 2 { // each instance is the first one once
		if got, err := call(web.at["api"], "hello "); err != nil || got != "hello api" {
			t.Fatalf("got %q, %v", got, err)
		}
	}
	has := func(line string) bool { return regexp.MustCompile(`(?m)^` + line + `$`).MatchString(metricsOf(t, web)) }
	if !has(`envoy_cluster_upstream_cx_connect_fail{.*} 1`) || !has(`lictor_proxy_connections_failed_total{.*} 0`) {
		t.Error(metricsOf(t, web))
	}
	a.change(func() { a.instances["api"] = nil })
	testkit.Eventually(t, "a connection without an instance", func() bool {
		_, _ = call(web.at["api"], "hello ")
		return has(`envoy_cluster_upstream_cx_none_healthy{.*} [1-9]\d*`)
	})
}

func metricsOf(t *testing.T, p *runningProxy) string {
	t.Helper()
	response, err := http.Get("http://" + p.at["metrics"] + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response.Status, err)
	}
	return string(text)
}
