package httpserver_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// repeatWorld is a server whose clock and limits can change, that can lose the leader, and counts the calls of its handler.
type repeatWorld struct {
	*routestest.World
	addr    string
	ahead   atomic.Int64 // time that the clock is ahead
	alone   atomic.Bool  // there is no leader
	handled atomic.Int64
}

func newRepeatWorld(t *testing.T, limits httpserver.Limits) *repeatWorld {
	w := &repeatWorld{}
	w.World = routestest.NewKVWorld(t, func(s *routestest.Served) {
		s.Server = true
		s.Backend.WaitConsistent = func(context.Context, operation.Read) error {
			if w.alone.Load() {
				return raftnode.ErrNoLeader
			}
			return nil
		}
		s.Limits, s.Metrics = httpserver.NewRequestLimits(httpserver.Rates{}), telemetry.New(telemetry.Config{Now: func() time.Time { return time.Unix(1e9, 0) }})
		s.Resolver.(*operation.Resolver).Now = func() time.Time { return time.Now().Add(time.Duration(w.ahead.Load())) }
	})
	w.Must("PUT", "/v1/catalog/register", `{"Node":"n2","Address":"10.0.0.2","Service":{"Service":"web","Port":80},"Check":{"CheckID":"alive","ServiceID":"web","Status":"passing"}}`, nil)
	inner := w.Handler
	w.Handler = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w.handled.Add(1)
		inner.ServeHTTP(rw, r)
	})
	w.addr = w.Listen(limits)
	return w
}

// repeatConn is an open connection.
type repeatConn struct {
	net.Conn
	in *bufio.Reader
}

func (w *repeatWorld) dial() *repeatConn {
	w.T.Helper()
	c, err := net.Dial("tcp", w.addr)
	if err != nil {
		w.T.Fatal(err)
	}
	w.T.Cleanup(func() { _ = c.Close() })
	return &repeatConn{c, bufio.NewReader(c)}
}

// get returns the response to a GET request, and whether it came without the handler.
func (w *repeatWorld) get(c *repeatConn, path, secret string) (response string, repeated bool) {
	w.T.Helper()
	before := w.handled.Load()
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\nX-Consul-Token: %s\r\n\r\n", path, secret)
	r, err := http.ReadResponse(c.in, nil)
	if err != nil {
		w.T.Fatal(err)
	}
	if _, err := http.ParseTime(r.Header.Get("Date")); err != nil {
		w.T.Error(err)
	}
	return responseText(r), w.handled.Load() == before
}

// responseText returns everything except times and what net/http adds.
func responseText(r *http.Response) string {
	body, _ := io.ReadAll(r.Body)
	for _, name := range []string{"Date", "Content-Length", "Retry-After"} {
		r.Header.Del(name)
	}
	return fmt.Sprint(r.StatusCode, r.Header, string(body))
}

const (
	client       = "127.0.0.1:1"
	repeatKey    = "/v1/kv/a/1"
	repeatHealth = "/v1/health/service/web"
	repeatRules  = `key_prefix "a/" { policy = "read" } service "web" { policy = "read" } node_prefix "" { policy = "read" }`
)

// TestRepeat_Changes repeats a request, changes something, and compares the next responses with those of the handler.
func TestRepeat_Changes(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(w *repeatWorld)
	}{
		{"nothing", func(*repeatWorld) {}},
		{"another key, another service", func(w *repeatWorld) {
			w.Must("PUT", "/v1/kv/b", "x", nil)
			w.Must("PUT", "/v1/catalog/register", `{"Node":"n3","Address":"10.0.0.3","Service":{"Service":"db"}}`, nil)
		}},
		{"the value, the health", func(w *repeatWorld) {
			w.Must("PUT", "/v1/kv/a/1", "other", nil)
			w.Must("PUT", "/v1/catalog/register", `{"Node":"n2","Address":"10.0.0.2","Check":{"CheckID":"alive","ServiceID":"web","Status":"critical"}}`, nil)
		}},
		{"key and service deleted", func(w *repeatWorld) {
			w.Must("DELETE", "/v1/kv/a/1", "", nil)
			w.Must("PUT", "/v1/catalog/deregister", `{"Node":"n2"}`, nil)
		}},
		{"the policy denies", func(w *repeatWorld) {
			var policy struct{ ID string }
			w.Must("GET", "/v1/acl/policy/name/reader", "", &policy)
			w.Must("PUT", "/v1/acl/policy/"+policy.ID, `{"Name":"reader","Rules":"key_prefix \"\" { policy = \"deny\" }"}`, nil)
		}},
		{"the policy is deleted", func(w *repeatWorld) {
			var policy struct{ ID string }
			w.Must("GET", "/v1/acl/policy/name/reader", "", &policy)
			w.Must("DELETE", "/v1/acl/policy/"+policy.ID, "", nil)
		}},
		{"the token is deleted", func(w *repeatWorld) {
			var tokens []struct{ AccessorID, Description string }
			w.Must("GET", "/v1/acl/tokens", "", &tokens)
			for _, token := range tokens {
				if token.Description == "reader" {
					w.Must("DELETE", "/v1/acl/token/"+token.AccessorID, "", nil)
				}
			}
		}},
		{"the token expires", func(w *repeatWorld) { w.ahead.Store(int64(2 * time.Hour)) }},
		{"there is no leader", func(w *repeatWorld) { w.alone.Store(true) }},
		{"a rate limit", func(w *repeatWorld) {
			w.API.Limits.SetRates(httpserver.Rates{Read: &limit.Rate{PerSecond: 0.001, Burst: 1}})
			for w.From(client, "GET", repeatKey, "").Code == http.StatusOK {
			}
		}},
		{"a snapshot is restored", func(w *repeatWorld) {
			snapshot := w.Call("GET", "/v1/snapshot", "", routestest.AsManagement).Body.String()
			w.Must("PUT", "/v1/kv/a/1", "other", nil)
			w.Must("PUT", "/v1/snapshot", snapshot, nil)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newRepeatWorld(t, httpserver.Limits{})
			w.Token("reader", repeatRules) // creates the policy
			secret := "5c1f0b4e-0000-4c55-8f0e-000000000001"
			w.Must("PUT", "/v1/acl/token", `{"Description":"reader","ExpirationTTL":"1h","Policies":[{"Name":"reader"}],"SecretID":"`+secret+`"}`, nil)
			open := w.dial()
			for _, path := range []string{repeatKey, repeatHealth} {
				for i := range 4 {
					if response, repeated := w.get(open, path, secret); !strings.HasPrefix(response, "200 ") || repeated != (i >= 2) {
						t.Fatalf("request %d: repeated %v: %s", i, repeated, response)
					}
				}
			}
			c.change(w)
			for _, path := range []string{repeatKey, repeatHealth} {
				req := httptest.NewRequest("GET", path, nil)
				req.RemoteAddr = client
				req.Header.Set("X-Consul-Token", secret)
				rec := httptest.NewRecorder()
				w.Handler.ServeHTTP(rec, req)
				want := responseText(rec.Result())
				for range 3 {
					for name, conn := range map[string]*repeatConn{"open": open, "new": w.dial()} {
						if got, _ := w.get(conn, path, secret); got != want {
							t.Errorf("%s on the %s connection:\n%s\nwant\n%s", path, name, got, want)
						}
					}
				}
			}
		})
	}
}

// TestRepeat_AuthenticatedConnections opens more connections than an address may have without a token.
func TestRepeat_AuthenticatedConnections(t *testing.T) {
	w := newRepeatWorld(t, httpserver.Limits{MaxConnsPerClient: 2})
	for i := range 8 {
		if _, repeated := w.get(w.dial(), repeatKey, routestest.Management); repeated != (i >= 2) {
			t.Errorf("connection %d: repeated %v", i, repeated)
		}
	}
}

// TestRepeat_Metrics compares the metrics of five equal requests with those of the handler.
func TestRepeat_Metrics(t *testing.T) {
	for _, path := range []string{repeatKey, repeatHealth + "?tag=a"} {
		counts := func(read func(*repeatWorld)) string {
			w := newRepeatWorld(t, httpserver.Limits{})
			for range 5 {
				read(w)
			}
			w.API.Discovery.Catalog.ObserveQueries(w.API.Metrics)
			text, all := "", w.API.Metrics.Summary()
			for _, s := range all.Samples {
				if !strings.HasPrefix(s.Name, "consul.runtime") {
					text += fmt.Sprintln(s.Name, s.Labels, s.Count)
				}
			}
			for _, s := range all.Counters {
				text += fmt.Sprintln(s.Name, s.Labels, s.Sum)
			}
			return text
		}
		var c *repeatConn
		got := counts(func(w *repeatWorld) {
			if c == nil {
				c = w.dial()
			}
			w.get(c, path, routestest.Management)
		})
		if want := counts(func(w *repeatWorld) { w.Call("GET", path, "", routestest.AsManagement) }); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", path, got, want)
		}
	}
}

// TestRepeat_TokenTime repeats a request while the server waits for the leader. This is no part of the time to resolve the token.
func TestRepeat_TokenTime(t *testing.T) {
	w := newRepeatWorld(t, httpserver.Limits{})
	wait := time.Duration(0)
	w.API.Metrics, w.API.Backend.WaitConsistent = telemetry.New(telemetry.Config{}), func(context.Context, operation.Read) error {
		time.Sleep(wait)
		return nil
	}
	c := w.dial()
	for _, wait = range []time.Duration{0, 0, time.Second} {
		w.get(c, repeatKey, routestest.Management)
	}
	for _, s := range w.API.Metrics.Summary().Samples {
		if s.Name == "consul.acl.ResolveToken" && s.Max >= 1000 {
			t.Errorf("%v ms", s.Max)
		}
	}
}

// TestRepeat_OtherRequests repeats requests whose response depends on more than the state and the token.
func TestRepeat_OtherRequests(t *testing.T) {
	w := newRepeatWorld(t, httpserver.Limits{})
	c := w.dial()
	for _, path := range []string{repeatKey + "?stale", repeatKey + "?consistent", repeatKey + "?index=1", repeatHealth + "?near=n1", repeatHealth + "?filter=Service.Port==80", "/v1/agent/self"} {
		for range 4 {
			if response, repeated := w.get(c, path, routestest.Management); repeated || !strings.HasPrefix(response, "200 ") {
				t.Errorf("%s: repeated %v: %s", path, repeated, response)
			}
		}
	}
}

// TestRepeat_Memory keeps a response to a request, and then changes the result.
func TestRepeat_Memory(t *testing.T) {
	w := newRepeatWorld(t, httpserver.Limits{})
	var requests []weak.Pointer[http.Request]
	inner := w.Handler
	w.Handler = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		requests = append(requests, weak.Make(r))
		inner.ServeHTTP(rw, r)
	})
	w.addr = w.Listen(httpserver.Limits{})
	c := w.dial()
	value := func() weak.Pointer[kv.Pair] {
		p, _, err := w.API.Keys.KVs.Get(t.Context(), acl.Caller{Authorizer: acl.AllowAll()}, kvapi.KVRead{Scope: tenancy.Default, Key: "a/1"})
		if err != nil || p == nil {
			t.Fatal(p, err)
		}
		return weak.Make(p)
	}
	before := value()
	for _, path := range []string{repeatKey, repeatHealth, "/v1/agent/self"} { // the last request can still be in use
		for range 2 {
			w.get(c, path, routestest.Management)
		}
	}
	w.Must("PUT", "/v1/kv/a/1", "other", nil)
	w.Must("PUT", "/v1/kv/a/1", "another", nil)
	runtime.GC()
	if before.Value() != nil {
		t.Error("the previous value of the key is in memory")
	}
	for i, r := range requests[:4] {
		if r.Value() != nil {
			t.Errorf("request %d is in memory", i)
		}
	}
}
