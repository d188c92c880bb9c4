package xds

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	ports "github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

const lastGRPCCode = 16

func onlyHTTP2() *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return protocols
}

// failingInstance returns an HTTP/2 server that counts its calls, and fails each as its path /FORM/CODE requests.
func failingInstance(t *testing.T, calls *atomic.Int64) proxycfg.Endpoint {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		w.Header().Set("Content-Type", "application/grpc")
		switch form, code, _ := strings.Cut(r.URL.Path[1:], "/"); form {
		case "trailers-only":
			w.Header().Set("Grpc-Status", code)
		case "trailers":
			_ = http.NewResponseController(w).Flush()
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", code)
		case "http":
			n, _ := strconv.Atoi(code)
			w.WriteHeader(n)
		case "late-reset":
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		case "reset":
			panic(http.ErrAbortHandler)
		}
	}))
	s.Config.Protocols = onlyHTTP2()
	s.Start()
	t.Cleanup(s.Close)
	return instanceAt(s.Listener.Addr())
}

// grpcCaller returns a function that makes a call, and returns its status, headers and trailers.
func grpcCaller(t *testing.T) func(address, path string) string {
	client := &http.Client{Transport: &http.Transport{Protocols: onlyHTTP2()}, Timeout: callTimeout}
	t.Cleanup(client.CloseIdleConnections)
	return func(address, path string) string {
		r, err := client.Post("http://"+address+path, "application/grpc", nil)
		if err != nil {
			return err.Error()
		}
		defer r.Body.Close()
		_, _ = io.Copy(io.Discard, r.Body)
		for _, name := range []string{"Date", "Content-Length", "X-Envoy-Upstream-Service-Time"} {
			r.Header.Del(name)
		}
		return fmt.Sprint(r.StatusCode, r.Header, r.Trailer)
	}
}

func startSnapshot(t *testing.T, s *proxycfg.Snapshot) envoyAPI {
	t.Helper()
	all, err := build(s, Version{})
	if err != nil {
		t.Fatal(err)
	}
	return startStatic(t, all, nil)
}

// Each status arrives as in a direct call, and none leads to the standby or to a failover target.
func TestEnvoyStatuses_EjectNoInstance(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	var diverted atomic.Int64
	app, other := failingInstance(t, new(atomic.Int64)), failingInstance(t, &diverted)
	revisions := []proxycfg.Endpoint{app, onStandby(other)}
	instances := map[string][]proxycfg.Endpoint{"rpc": revisions, "h2": revisions, "shop": revisions, "main": {app}, "spare": {other}}
	u := caller{t, shop()}
	u.snapshot.Proxy.Address, u.snapshot.Proxy.Port = "127.0.0.1", takePorts(t, 1)[0]
	gateway := apiGateway(ports.VirtualHost{Domains: []string{"*"}, Routes: []ports.Route{toStock("/", nil)}})
	gateway.Proxy.Address, gateway.Ports[0].Port = "127.0.0.1", takePorts(t, 1)[0]
	calls(stock(func(u *proxycfg.Upstream) { u.Protocol, u.Endpoints = proxycfg.GRPC, revisions }))(gateway)
	const failover = `{"Kind":"service-resolver","Name":"main","Failover":{"*":{"Service":"spare"}}}`
	passive := map[string]any{"passive_health_check": map[string]any{"max_failures": 5}}
	addresses := map[string]string{
		"a passive check": u.add("only", proxycfg.GRPC, passive, map[string][]proxycfg.Endpoint{"only": {app}}),
		"grpc":            u.add("rpc", proxycfg.GRPC, nil, instances),
		"http2":           u.add("h2", proxycfg.HTTP2, nil, instances),
		"its own service": u.add("shop", proxycfg.GRPC, nil, instances),
		"a failover":      u.add("main", proxycfg.GRPC, nil, instances, failover),
		"a gateway":       fmt.Sprint("127.0.0.1:", gateway.Ports[0].Port),
	}
	startSnapshot(t, u.snapshot)
	startSnapshot(t, gateway)

	paths := []string{"/reset", "/late-reset"}
	for _, code := range []int{400, 404, 408, 429, 500, 501, 502, 503, 504, 599} {
		paths = append(paths, fmt.Sprint("/http/", code))
	}
	for code := range lastGRPCCode + 2 {
		paths = append(paths, fmt.Sprint("/trailers/", code), fmt.Sprint("/trailers-only/", code))
	}
	call := grpcCaller(t)
	for name, address := range addresses {
		for _, path := range paths {
			want := call(fmt.Sprint("127.0.0.1:", app.Port), path)
			got := results(connectAttempts, 1, func(int) string { return call(address, path) })
			if got[want] != connectAttempts && !strings.HasSuffix(path, "reset") {
				t.Errorf("%s: the responses for %s are %v, want %s", name, path, got, want)
			}
		}
		if got := call(address, "/reset"); !strings.Contains(got, " Grpc-Status:[14]") {
			t.Errorf("%s: Envoy's own response is %s, want UNAVAILABLE", name, got)
		}
		if n := diverted.Swap(0); n > 0 {
			t.Errorf("%s: %d of %d calls have left the instance, want none", name, n, len(paths)*connectAttempts)
		}
	}
}

func TestEnvoyStatuses_RetriedByRoute(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	var attempts atomic.Int64
	app := failingInstance(t, &attempts)
	u := caller{t, shop()}
	u.snapshot.Proxy.Address, u.snapshot.Proxy.Port = "127.0.0.1", takePorts(t, 1)[0]
	codes := map[string]int{"cancelled": 1, "deadline-exceeded": 4, "resource-exhausted": 8, "internal": 13, "unavailable": 14, "5xx": -1}
	addresses := map[string]string{}
	for on := range codes {
		addresses[on] = u.add(on, proxycfg.GRPC, nil, map[string][]proxycfg.Endpoint{on: {app}},
			`{"Kind":"service-router","Name":"`+on+`","Routes":[{"Destination":{"NumRetries":2,"RetryOn":["`+on+`"]}}]}`)
	}
	startSnapshot(t, u.snapshot)

	call := grpcCaller(t)
	for on, retried := range codes {
		for code := range lastGRPCCode + 1 {
			want := int64(1)
			if code == retried {
				want = 3
			}
			response := call(addresses[on], fmt.Sprint("/trailers-only/", code))
			if got := attempts.Swap(0); got != want || !strings.Contains(response, fmt.Sprintf(" Grpc-Status:[%d]", code)) {
				t.Errorf("RetryOn %s, code %d: %s after %d attempts, want that code after %d", on, code, response, got, want)
			}
		}
	}
}
