//go:build ci || release

package integration

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/consul/api"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

type span struct{ service, id, parent string }

// otlpReceiver keeps the spans that it receives, by trace ID.
type otlpReceiver struct {
	collector.UnimplementedTraceServiceServer
	mu     sync.Mutex
	traces map[string][]span
}

func (r *otlpReceiver) Export(_ context.Context, req *collector.ExportTraceServiceRequest) (*collector.ExportTraceServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, resource := range req.ResourceSpans {
		service := ""
		for _, a := range resource.Resource.GetAttributes() {
			if a.Key == "service.name" {
				service = a.Value.GetStringValue()
			}
		}
		for _, scope := range resource.ScopeSpans {
			for _, s := range scope.Spans {
				id := hex.EncodeToString(s.TraceId)
				r.traces[id] = append(r.traces[id], span{service, hex.EncodeToString(s.SpanId), hex.EncodeToString(s.ParentSpanId)})
			}
		}
	}
	return &collector.ExportTraceServiceResponse{}, nil
}

// path returns the services of the spans that descend from parent, and the ID of the last span.
func (r *otlpReceiver) path(trace, parent string) (services []string, last string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		i := slices.IndexFunc(r.traces[trace], func(s span) bool { return s.parent == parent })
		if i < 0 {
			return services, parent
		}
		services, parent = append(services, r.traces[trace][i].service), r.traces[trace][i].id
	}
}

// serveOTLP returns a receiver and its URL.
func serveOTLP(t *testing.T, overHTTP bool) (*otlpReceiver, string) {
	r := &otlpReceiver{traces: map[string][]span{}}
	if overHTTP {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			body, err := io.ReadAll(req.Body)
			var export collector.ExportTraceServiceRequest
			if err != nil || req.URL.Path != "/v1/traces" || proto.Unmarshal(body, &export) != nil {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			_, _ = r.Export(req.Context(), &export)
		}))
		t.Cleanup(s.Close)
		return r, s.URL + "/v1/traces"
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	collector.RegisterTraceServiceServer(s, r)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return r, "http://" + l.Addr().String()
}

// headerServer responds with the values of the request header that the path names.
func headerServer(t *testing.T) int {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, strings.Join(r.Header.Values(r.URL.Path[1:]), ","))
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).Port
}

// forwardedHeader sends a header to a headerServer, and returns the value that arrived.
func forwardedHeader(url, name, value string) string {
	req, err := http.NewRequest(http.MethodGet, url+"/"+name, nil)
	if err != nil {
		return err.Error()
	}
	if req.Close = true; value != "" {
		req.Header.Set(name, value)
	}
	resp, err := (&http.Client{Timeout: soon}).Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

const parentSpan = "00f067aa0ba902b7"

func traceparent(trace int, flags string) string {
	return fmt.Sprintf("00-%032x-%s-%s", trace, parentSpan, flags)
}

// One setting, written while the proxies run, sends whole traces to a collector.
func TestEnvoy_OpenTelemetry(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	for name, overHTTP := range map[string]bool{"gRPC": false, "HTTP": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			receiver, endpoint := serveOTLP(t, overHTTP)
			m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
			m.setProtocol("api", "http")
			url := "http://" + m.calls("api", headerServer(t))
			sampled := traceparent(1, "01")
			testkit.Eventually(t, "an unchanged header without a tracer", func() bool {
				return forwardedHeader(url, "traceparent", sampled) == sampled
			})

			m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"otel_endpoint": endpoint}})
			arrived := map[string]string{} // by trace ID
			testkit.Eventually(t, "spans of web and api between the caller's and the application's", func() bool {
				id := len(arrived) + 2
				arrived[fmt.Sprintf("%032x", id)] = forwardedHeader(url, "traceparent", traceparent(id, "01"))
				for trace, header := range arrived {
					services, last := receiver.path(trace, parentSpan)
					if slices.Equal(services, []string{"web", "api"}) && header == "00-"+trace+"-"+last+"-01" {
						return true
					}
				}
				return false
			})
			const id = "6b1f0c1e-1f3a-4c1d-9c1d-3f1a2b3c4d5e"
			if got := forwardedHeader(url, "x-request-id", id); got != id {
				t.Errorf("x-request-id %s arrived as %s", id, got)
			}
			if got := forwardedHeader(url, "traceparent", ""); !strings.HasSuffix(got, "-01") {
				t.Errorf("a request without a trace arrived with %q, want a sampled trace", got)
			}
			if got := forwardedHeader(url, "traceparent", traceparent(1, "00")); !strings.HasSuffix(got, "-00") {
				t.Errorf("a trace that is not sampled arrived as %q", got)
			}

			m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global",
				Config: map[string]any{"otel_endpoint": endpoint, "otel_sampling_percent": 0}})
			testkit.Eventually(t, "no new traces", func() bool { return strings.HasSuffix(forwardedHeader(url, "traceparent", ""), "-00") })
			if got := forwardedHeader(url, "traceparent", sampled); !strings.HasSuffix(got, "-01") {
				t.Errorf("with 0 percent a sampled trace arrived as %q", got)
			}
		})
	}
}

// A tracer in the bootstrap, as in Consul's documentation, keeps the decision of the application.
func TestEnvoy_BootstrapTracer(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	m.bootstrapConfig = map[string]any{"envoy_tracing_json": `{"http":{"name":"envoy.tracers.opentelemetry","typed_config":{
		"@type":"type.googleapis.com/envoy.config.trace.v3.OpenTelemetryConfig","service_name":"mine",
		"grpc_service":{"envoy_grpc":{"cluster_name":"local_agent"}}}}}`}
	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: m.bootstrapConfig})
	url := "http://" + m.calls("api", headerServer(t))
	testkit.Eventually(t, "a trace of Envoy that is not sampled", func() bool {
		return strings.HasSuffix(forwardedHeader(url, "traceparent", ""), "-00")
	})
	for _, flags := range []string{"00", "01"} {
		if got := forwardedHeader(url, "traceparent", traceparent(1, flags)); !strings.HasSuffix(got, flags) {
			t.Errorf("a trace with the flags %s arrived as %q", flags, got)
		}
	}
}

func TestEnvoy_GatewayBehindLoadBalancer(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	m.setProtocol("api", "http")
	m.sidecar("api", headerServer(t))
	port := freePort(t)
	m.write(&api.IngressGatewayConfigEntry{Kind: api.IngressGateway, Name: "edge", Listeners: []api.IngressListener{
		{Port: port, Protocol: "http", Services: []api.IngressService{{Name: "api", Hosts: []string{"*"}}}},
	}})
	m.gateway(api.ServiceKindIngressGateway, "edge")
	url := "http://" + onLoopback(port)
	testkit.Eventually(t, "the load balancer's protocol", func() bool { return forwardedHeader(url, "x-forwarded-proto", "https") == "https" })
	for _, c := range []struct{ name, sent, want string }{
		{"x-forwarded-proto", "", "http"},
		{"x-request-id", "order-17", "order-17"},
		{"x-envoy-upstream-rq-timeout-ms", "1", ""},
	} {
		if got := forwardedHeader(url, c.name, c.sent); got != c.want {
			t.Errorf("%s: %q arrived as %q, want %q", c.name, c.sent, got, c.want)
		}
	}
	if got := forwardedHeader(url, "x-forwarded-client-cert", "URI=spiffe://forged"); strings.Contains(got, "forged") {
		t.Errorf("SAFETY: the caller's x-forwarded-client-cert arrived: %s", got)
	}

	m.write(&api.ProxyConfigEntry{Kind: api.ProxyDefaults, Name: "global", Config: map[string]any{"envoy_gateway_trusted_hops": 0}})
	testkit.Eventually(t, "the gateway's own protocol", func() bool { return forwardedHeader(url, "x-forwarded-proto", "https") == "http" })
	if got := forwardedHeader(url, "x-request-id", "order-17"); got == "order-17" {
		t.Error("without a trusted hop the caller's x-request-id arrived")
	}
}
