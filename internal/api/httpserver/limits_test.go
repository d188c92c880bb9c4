//go:build ci || release

package httpserver_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/test/support/tier"
)

func TestRates(t *testing.T) {
	tier.In(t, "ci:long")
	now := time.Unix(1_800_000_000, 0)
	once := func() *limit.Rate {
		return &limit.Rate{PerSecond: 0.1, Burst: 1, Now: func() time.Time { return now }}
	}
	type call struct {
		remote, method, target string
		status                 int
	}
	const a, b, kv, self = "192.0.2.1:1", "192.0.2.2:1", "/v1/kv/a", "/v1/agent/self"
	for _, c := range []struct {
		name   string
		server bool
		rates  httpserver.Rates
		calls  []call
		count  string // line of the metrics; empty for none
	}{
		{"none", true, httpserver.Rates{}, []call{{a, "PUT", kv, 200}, {a, "PUT", kv, 200}, {a, "GET", kv, 200}, {a, "GET", kv, 200}}, ""},
		{"global read rate", true, httpserver.Rates{Read: once()}, []call{{a, "PUT", kv, 200}, {a, "GET", kv, 200}, {a, "GET", kv, 429}, {b, "GET", kv, 200}, {b, "PUT", kv, 200}},
			`consul_rpc_rate_limit_exceeded{limit_type="global",op="kv.read",mode="enforcing"} 1`},
		{"global write rate", true, httpserver.Rates{Write: once()}, []call{{a, "PUT", kv, 200}, {a, "PUT", kv, 429}, {b, "PUT", kv, 200}, {b, "PUT", kv, 429}, {a, "GET", kv, 200}, {a, "GET", kv, 200}}, ""},
		{"reads of one source", true, httpserver.Rates{SourceRead: once()}, []call{{a, "PUT", kv, 200}, {a, "GET", kv, 200}, {b, "GET", kv, 200}, {a, "GET", kv, 429}},
			`consul_rpc_rate_limit_exceeded{limit_type="source",op="kv.read",mode="enforcing"} 1`},
		{"writes of one source", true, httpserver.Rates{SourceWrite: once()}, []call{{a, "PUT", kv, 200}, {b, "PUT", kv, 200}, {b, "PUT", kv, 429}}, ""},
		{"only counted", true, httpserver.Rates{Read: once(), Permissive: true}, []call{{a, "PUT", kv, 200}, {a, "GET", kv, 200}, {a, "GET", kv, 200}},
			`consul_rpc_rate_limit_exceeded{limit_type="global",op="kv.read",mode="permissive"} 1`},
		{"no limit for /v1/agent/self", true, httpserver.Rates{Read: once()}, []call{{a, "GET", self, 200}, {a, "GET", self, 200}}, ""},
		{"of what a client agent passes on", false, httpserver.Rates{Forwarded: once(), Permissive: true}, []call{{a, "PUT", kv, 200}, {a, "PUT", kv, 429}, {a, "GET", self, 200}},
			"consul_client_rpc_exceeded 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			metrics := telemetry.New(telemetry.Config{})
			w := routestest.NewWorld(t, func(a *routestest.Served) {
				a.Server, a.Limits, a.Metrics = c.server, httpserver.NewRequestLimits(c.rates), metrics
			})
			for i, call := range c.calls {
				rec := w.From(call.remote, call.method, call.target, "")
				if rec.Code != call.status {
					t.Errorf("call %d: %d %s, want %d", i, rec.Code, rec.Body, call.status)
				}
				if rec.Code != http.StatusTooManyRequests {
					continue
				}
				if after, err := strconv.Atoi(rec.Header().Get("Retry-After")); err != nil || after < 1 || after > 40 || rec.Body.String() != httpserver.TooManyRequests {
					t.Errorf("Retry-After %d, %v: %s", after, err, rec.Body)
				}
			}
			var text strings.Builder
			routestest.Check(t, metrics.WritePrometheus(&text, telemetry.Text))
			if !strings.Contains(text.String(), c.count) {
				t.Errorf("no %s in\n%s", c.count, text.String())
			}
		})
	}
}

// The source of a request is the address of its connection, or the header of another server.
func TestAttack_ForgedSource(t *testing.T) {
	tier.In(t, "ci:long")
	for _, c := range []struct {
		name string
		port bool // the server port
		kind serverport.Kind
		want string
	}{
		{"a client of the API", false, serverport.Unidentified, "192.0.2.1"},
		{"a client of the API, through TLS", false, serverport.Server, "192.0.2.1"},
		{"an unidentified client on the server port", true, serverport.Unidentified, "192.0.2.1"},
		{"a client agent", true, serverport.Agent, "192.0.2.1"},
		{"a server", true, serverport.Server, "10.9.9.9"},
	} {
		req := httptest.NewRequest(http.MethodGet, "/v1/kv/a", nil)
		req.RemoteAddr = "192.0.2.1:999"
		for _, name := range []string{"X-Forwarded-For", "X-Real-Ip", "Forwarded", serverport.SourceHeader} {
			req.Header.Set(name, "10.9.9.9")
		}
		req = req.WithContext(serverport.WithIdentity(req.Context(), serverport.Identity{Kind: c.kind}))
		a := &httpserver.API{}
		a.SetPeer(c.port)
		if got := a.SourceOf(req); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
		req.Header.Set(serverport.HopsHeader, "1")
		if got := a.SourceOf(httpserver.WithForwardedAddr(req)); got != c.want {
			t.Errorf("%s that passes a request on: %s, want %s", c.name, got, c.want)
		}
	}
}

// Bodies of unauthenticated callers use limited memory, and a single source cannot use all of it.
func TestAttack_BodiesInMemory(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t, func(a *routestest.Served) {
		a.Limits = httpserver.NewRequestLimits(httpserver.Rates{})
		a.SetBodyTimeout(2 * routestest.Timeout) // the bodies stay until the test is done
		*a.Limits.Bytes() = limit.Quota{PerSource: 100 << 10, Total: 300 << 10}
		*a.Limits.Places() = limit.Quota{PerSource: 5, Total: 100}
	})
	addr := w.Listen(httpserver.Limits{})
	held := func(n int) net.Conn {
		conn, err := net.Dial("tcp", addr)
		routestest.Check(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		routestest.Check(t, conn.SetDeadline(time.Now().Add(routestest.Timeout)))
		_, err = fmt.Fprintf(conn, "POST /v1/acl/login HTTP/1.1\r\nHost: x\r\nContent-Length: 130000\r\n\r\n%s", strings.Repeat(" ", n))
		routestest.Check(t, err)
		return conn
	}
	awaitHeld := func(p *limit.Quota, want int64) {
		t.Helper()
		for until := time.Now().Add(routestest.Timeout); p.InUse() != want; runtime.Gosched() {
			if time.Now().After(until) {
				t.Fatalf("%d held, want %d", p.InUse(), want)
			}
		}
	}
	big := held(90 << 10)
	awaitHeld(w.API.Limits.Bytes(), 90<<10)
	refused := held(20 << 10)
	resp, err := http.ReadResponse(bufio.NewReader(refused), nil)
	routestest.Check(t, err)
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusTooManyRequests || resp.Header.Get("Retry-After") == "" || string(body) != httpserver.TooManyBodies {
		t.Errorf("bytes: %d %s", resp.StatusCode, body)
	}
	if rec := w.From("192.0.2.7:1", "POST", "/v1/acl/login", `{"AuthMethod":"x"}`); rec.Code != http.StatusForbidden {
		t.Errorf("another source: %d %s", rec.Code, rec.Body)
	}
	awaitHeld(w.API.Limits.Places(), 1)
	for range 4 {
		held(1)
	}
	awaitHeld(w.API.Limits.Places(), 5)
	resp, err = http.ReadResponse(bufio.NewReader(held(1)), nil)
	routestest.Check(t, err)
	if resp.StatusCode != http.StatusTooManyRequests {
		t.Errorf("places: %d", resp.StatusCode)
	}
	req, err := http.NewRequest(http.MethodPut, "http://"+addr+"/v1/acl/policy", strings.NewReader(`{"Name":"p"}`))
	routestest.Check(t, err)
	req.Header.Set("X-Consul-Token", routestest.Management)
	if resp, err := http.DefaultClient.Do(req); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("a caller with a token: %v %v", resp, err)
	}
	_ = big.Close()
}

func TestRequestLimits_ReleaseAfterABody(t *testing.T) {
	tier.In(t, "ci:long")
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Limits = httpserver.NewRequestLimits(httpserver.Rates{}) })
	for range 3 {
		w.From("192.0.2.7:1", "POST", "/v1/acl/login", `{"AuthMethod":"x"}`)
		w.From("192.0.2.7:1", "PUT", "/v1/acl/policy", `{"Name":"p"}`)
		w.From("192.0.2.7:1", "POST", "/v1/acl/login", strings.Repeat("[", httpserver.MaxLoginBody+1))
	}
	if b, p := w.API.Limits.Bytes().InUse(), w.API.Limits.Places().InUse(); b != 0 || p != 0 {
		t.Errorf("%d bytes and %d places are held by nobody", b, p)
	}
}

func TestRequestLimits_QueueOfLongBodies(t *testing.T) {
	tier.In(t, "ci:long")
	limits := httpserver.NewRequestLimits(httpserver.Rates{})
	limits.Texts().Slots, limits.Texts().MaxWait = 1, routestest.Timeout
	w := routestest.NewWorld(t, func(a *routestest.Served) { a.Limits = limits })
	leave, err := limits.Texts().Enter(t.Context(), "somebody", "")
	if err != nil {
		t.Fatal(err)
	}
	ask := func(path, body, token string) int {
		req := httptest.NewRequest(http.MethodPost, path, strings.NewReader(body))
		if token != "" {
			req.Header.Set("X-Consul-Token", token)
		}
		rec := httptest.NewRecorder()
		w.Handler.ServeHTTP(rec, req)
		return rec.Code
	}
	long := strings.Repeat(" ", httpserver.QueuedBytes) + "["
	status := make(chan int)
	go func() { status <- ask("/v1/acl/login", long, "") }()
	for waiting := 0; waiting == 0; runtime.Gosched() {
		_, waiting, _ = limits.Texts().Stats()
	}
	for name, got := range map[string]int{
		"a short text":                ask("/v1/acl/login", "[", ""),
		"a long request with a token": ask("/v1/acl/login/explain", long, routestest.Management),
	} {
		if got != http.StatusBadRequest {
			t.Errorf("%s is answered %d", name, got)
		}
	}
	leave()
	if got := <-status; got != http.StatusBadRequest {
		t.Errorf("the long text that waited is answered %d", got)
	}
}
