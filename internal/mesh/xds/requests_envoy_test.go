package xds

import (
	"bufio"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// raw sends the text of a request and returns the status line and body of the response.
func raw(t *testing.T, address, request string) string {
	t.Helper()
	c, err := net.DialTimeout("tcp", address, callTimeout)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(callTimeout))
	_, _ = io.WriteString(c, request)
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err.Error()
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body)
	return fmt.Sprint(r.StatusCode, " ", string(text))
}

// serveAll runs an Envoy as a sidecar with a public listener, an upstream and an exposed path, and as an API gateway,
// all with the same server. The upstream may have more instances. It returns the addresses of the listeners.
func serveAll(t *testing.T, protocol string, server proxycfg.Endpoint, others ...proxycfg.Endpoint) (Resources, map[string]string) {
	t.Helper()
	at := takePorts(t, 4)
	d := &configentry.RouteDestination{RequestHeaders: &configentry.HeaderModifier{Set: map[string]string{"x-way": ""}}, RetryOnStatusCodes: []int{503}}
	upstream := stock(func(u *proxycfg.Upstream) {
		u.Protocol, u.LocalBindPort, u.Endpoints = protocol, at[1], append(others, server)
	})
	sidecar := shop(allowed, configured("protocol", protocol), exposes(catalog.ExposePath{Path: "/exposed", LocalPathPort: server.Port, ListenerPort: at[2], Protocol: protocol}),
		calls(chained(upstream, `{"Kind":"service-router","Name":"stock","Routes":[{"Destination":{"RequestHeaders":{"Set":{"x-way":""}}}}]}`)))
	sidecar.Proxy.Address, sidecar.Proxy.Port, sidecar.Proxy.Proxy.LocalServicePort = "127.0.0.1", at[0], server.Port
	gateway := apiGateway(ports.VirtualHost{Domains: []string{"*"}, Routes: []ports.Route{toStock("/", d)}})
	gateway.Proxy.Address, gateway.Ports[0].Port, gateway.Ports[0].Protocol = "127.0.0.1", at[3], protocol
	calls(upstream)(gateway)
	all := Resources{}
	for _, s := range []*proxycfg.Snapshot{sidecar, gateway} {
		some, err := (&Builder{Internal: true, Gateway: BuildGateway}).Build(s)
		if err != nil {
			t.Fatal(err)
		}
		for kind, byName := range some {
			for _, r := range byName {
				all.put(kind, r)
			}
		}
	}
	addresses := map[string]string{}
	for i, name := range []string{"the public listener", "an upstream's listener", "an exposed path", "an API gateway"} {
		addresses[name] = fmt.Sprintf("127.0.0.1:%d", at[i])
	}
	return all, addresses
}

func TestEnvoyRequests_Defaults(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	server := httpInstance(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "websocket" {
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", "websocket")
			w.WriteHeader(http.StatusSwitchingProtocols)
			return
		}
		_, _ = fmt.Fprintf(w, "way %q sampled %q id %s", r.Header["X-Way"], r.Header["X-B3-Sampled"], r.Header.Get("X-Request-Id"))
	})
	all, addresses := serveAll(t, proxycfg.HTTP, server, stopped(t))
	startStatic(t, all, map[string]any{"tracing": map[string]any{"http": map[string]any{
		"name": "envoy.tracers.zipkin", "typed_config": map[string]any{
			"@type": urlPrefix + "envoy.config.trace.v3.ZipkinConfig", "collector_cluster": localApp, "collector_endpoint": "/spans", "collector_endpoint_version": "HTTP_JSON",
		}}}})
	const get = "GET /exposed HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n"
	for _, c := range []struct{ name, request, want string }{
		{"another protocol is offered", "GET /exposed HTTP/1.1\r\nHost: shop\r\nConnection: Upgrade\r\nUpgrade: TLS/1.2\r\n\r\n", "200 "},
		{"several are offered", "GET /exposed HTTP/1.1\r\nHost: shop\r\nConnection: Upgrade\r\nUpgrade: HTTP/2.0, TLS/1.3\r\n\r\n", "200 "},
		{"an HTTP/1.0 caller", "GET /exposed HTTP/1.0\r\nHost: shop\r\n\r\n", "200 "},
		{"an HTTP/1.0 caller without a host", "GET /exposed HTTP/1.0\r\n\r\n", "200 "},
		{"a trace is asked for", get + "x-client-trace-id: 1\r\n\r\n", `sampled ["1"]`},
		{"no trace is asked for", get + "\r\n", `sampled ["0"]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			for name, address := range addresses {
				if got := raw(t, address, c.request); !strings.HasPrefix(got, "200 ") || !strings.Contains(got, c.want) {
					t.Errorf("%s: %s", name, got)
				}
			}
		})
	}
	const id = "019b4b3e-1f3a-7c1d-9c1d-3f1a2b3c4d5e" // version 7: Envoy's tracing would change the version
	if got := raw(t, addresses["an upstream's listener"], get+"x-request-id: "+id+"\r\n\r\n"); !strings.HasSuffix(got, id) {
		t.Errorf("the ID of a request has changed: %s", got)
	}
	for _, name := range []string{"an upstream's listener", "an API gateway"} {
		if got := raw(t, addresses[name], get+"x-way: mine\r\n\r\n"); !strings.Contains(got, `way [""]`) {
			t.Errorf("RequestHeaders.Set with an empty value, %s: %s", name, got)
		}
		if got := raw(t, addresses[name], "GET / HTTP/1.1\r\nHost: shop\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"); !strings.HasPrefix(got, "101 ") {
			t.Errorf("a WebSocket, %s: %s", name, got)
		}
	}
}

// http2Server returns an instance of an HTTP/2 service without TLS.
func http2Server(t *testing.T, answer http.HandlerFunc) proxycfg.Endpoint {
	s := httptest.NewUnstartedServer(answer)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Config.HTTP2 = &http.HTTP2Config{MaxConcurrentStreams: 1 << 20}
	s.Start()
	t.Cleanup(s.Close)
	return instanceAt(s.Listener.Addr())
}

func TestEnvoyStreams_Defaults(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	const many = 1100 // Envoy's default limit is 1,024 streams per connection
	var arrived atomic.Int64
	together := make(chan struct{})
	server := http2Server(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Type") == "application/grpc" {
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set("Grpc-Status", "12")
			return
		}
		if arrived.Add(1) == many {
			close(together)
		}
		select {
		case <-together:
		case <-r.Context().Done():
		}
	})
	all, addresses := serveAll(t, proxycfg.GRPC, server, stopped(t))
	envoy := startStatic(t, all, nil)
	transport := &http.Transport{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{StrictMaxConcurrentRequests: true}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	client := http.Client{Transport: transport, Timeout: callTimeout}
	call := func(address, path, kind string) string {
		r, err := http.NewRequest(http.MethodPost, "http://"+address+path, http.NoBody)
		if err != nil {
			return err.Error()
		}
		r.Header.Set("Content-Type", kind)
		answer, err := client.Do(r)
		if err != nil {
			return err.Error()
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		_ = answer.Body.Close()
		return answer.Status
	}
	t.Run("many streams in a connection", func(t *testing.T) {
		if got := results(many, many, func(int) string { return call(addresses["an upstream's listener"], "/", "") }); got["200 OK"] != many {
			t.Errorf("%v", got)
		}
	})
	for _, name := range []string{"the public listener", "an API gateway"} {
		t.Run("statistics of gRPC methods, "+name, func(t *testing.T) {
			for i := range 20 {
				if got := call(addresses[name], fmt.Sprintf("/shop.Nobody%d/Has%d", i, i), "application/grpc"); got != "200 OK" {
					t.Fatal(got)
				}
			}
			if got := envoy.stats(t, "Nobody"); got != "" {
				t.Errorf("%d statistics of unknown methods, such as %.200s", strings.Count(got, "\n"), got)
			}
		})
	}
}

// Clients outside the mesh can use little memory of a gateway, without limiting requests permitted by a route.
func TestEnvoyGateway_Limits(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	var calls atomic.Int64
	server := httpInstance(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/unread" {
			for part := make([]byte, 64<<10); r.Context().Err() == nil; {
				_, _ = w.Write(part)
			}
			return
		}
		n, _ := io.Copy(io.Discard, r.Body)
		if calls.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = fmt.Fprint(w, n)
	})
	all, addresses := serveAll(t, proxycfg.HTTP, server)
	envoy := startStatic(t, all, nil)
	gateway := addresses["an API gateway"]
	for _, c := range []struct {
		name, address string
		length        int
	}{{"a retry of a long request", gateway, 500_000}, {"more than the buffer for retries", gateway, 5_000_000}, {"the same in a sidecar", addresses["an upstream's listener"], 5_000_000}} {
		if got := raw(t, c.address, fmt.Sprintf("POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: %d\r\n\r\n%s", c.length, strings.Repeat("a", c.length))); got != fmt.Sprint("200 ", c.length) {
			t.Errorf("%s: %s", c.name, got)
		}
	}

	c, err := net.Dial("tcp", gateway)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = io.WriteString(c, "GET /unread HTTP/1.1\r\nHost: shop\r\n\r\n")
	received, buffered := 0, 0
	for deadline := time.Now().Add(callTimeout); ; { // until the write buffers are full
		last := received
		received, buffered = envoy.number(t, "^cluster.stock.*upstream_cx_rx_bytes_total"), envoy.number(t, "^http.ingress.*downstream_cx_tx_bytes_buffered")
		if buffered > 0 && received == last {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("Envoy reads on")
		}
	}
	if buffered > 200_000 {
		t.Errorf("%d bytes are buffered for a caller that reads nothing", buffered)
	}
}

// Connections without a TLS handshake are closed after the timeout.
func TestEnvoyListeners_HandshakeTimeout(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	chainPEM, keyPEM := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{DNSNames: []string{"shop.example"}}, nil))
	certificate := &tls.TlsCertificate{CertificateChain: inlineString(chainPEM), PrivateKey: inlineString(keyPEM)}
	secure, err := TransportSocket(&tls.DownstreamTlsContext{
		CommonTlsContext: &tls.CommonTlsContext{TlsCertificates: []*tls.TlsCertificate{certificate}},
	})
	if err != nil {
		t.Fatal(err)
	}
	all, err := build(shop(allowed, configured("handshake_timeout_ms", 50)), Version{})
	if err != nil {
		t.Fatal(err)
	}
	l := &listener.Listener{}
	unpack(t, all[Listener]["public_listener:0.0.0.0:21000"], l)
	chain := l.FilterChains[0] // the certificate and the routes would come over xDS
	chain.TransportSocket, chain.Filters = secure, []*listener.Filter{responder(t, &Part{Snapshot: shop()}, &HTTPFilters{})}
	c, err := net.Dial("tcp", running(t, l))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(callTimeout))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a connection without a handshake: %v", err)
	}
}
