package builtinproxy

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/testkit"
)

func asRevision(list []proxycfg.Endpoint, name string, weight int) []proxycfg.Endpoint {
	list = slices.Clone(list)
	for i := range list {
		list[i].Part, list[i].Weight = name, weight
	}
	return list
}

func onStandby(list []proxycfg.Endpoint) []proxycfg.Endpoint {
	list = slices.Clone(list)
	for i := range list {
		list[i].Weight, list[i].Standby = 0, 1
	}
	return list
}

func (p *pool) setEndpoints(lists ...[]proxycfg.Endpoint) {
	p.configure(func(u *proxycfg.Upstream) { u.Endpoints = slices.Concat(lists...) })
}

// newPatientPool returns a pool whose caller takes no instance for failed because the machine is busy.
func newPatientPool(t *testing.T) *pool {
	p := newPool(t)
	settings := upstreamTo("web", "api")
	settings.Upstreams[0].ConnectTimeout = 40 * testTimeout
	p.web = p.start(Config{Settings: settings, Now: p.clock.now})
	return p
}

// handshakes returns the number of connections that the caller has opened to instances.
func (p *pool) handshakes() (n int64) {
	var text strings.Builder
	snapshot, _ := p.web.proxy.state.current()
	p.web.proxy.metrics.Expose(&text, proxymetrics.State{Snapshot: snapshot})
	_, series, _ := strings.Cut(text.String(), `lictor_proxy_connections_total{direction="outbound"`)
	_, err := fmt.Sscan(series, new(string), &n)
	p.must(err)
	return n
}

func TestRevisions_FewKeptAliveConnections(t *testing.T) {
	const requests = 400 // in 10 s
	// In the first window the balancer is still learning the rate, so its leads are shorter. The bounds hold for any of its seeds.
	windows := []struct {
		minCanary, maxCanary int
		maxMoves             int64
	}{
		{minCanary: 28, maxCanary: 52, maxMoves: requests / 15},
		{minCanary: 32, maxCanary: 48, maxMoves: 20},
	}
	p := newPatientPool(t)
	for _, connections := range []int{1, 4} {
		p.setEndpoints(asRevision(p.stable, "old", 45000), asRevision(p.canary, "new", 5000))
		var clients []*poster
		for range connections {
			clients = append(clients, newPoster(t, p.web.at["api"]))
		}
		post := func(n int) string {
			p.clock.advance(time.Second / 40)
			task, err := clients[n%connections].post("id", 0)
			p.must(err)
			return task
		}
		opened := int64(connections) // their first handshakes are no moves
		for _, window := range windows {
			before := p.handshakes() + opened
			opened = 0
			got := map[string]int{}
			for n := range requests {
				got[post(n)]++
			}
			moves := p.handshakes() - before
			if canary := got["canary"]; canary < window.minCanary || canary > window.maxCanary || moves > window.maxMoves {
				t.Errorf("%d connections: requests = %v with %d moves, want %+v", connections, got, moves, window)
			}
		}

		for n := 0; post(n) != "canary" && n < requests; n++ {
		}
		p.setEndpoints(p.stable, onStandby(p.canary))
		for n := range 2 * connections {
			if task := post(n); task != "stable" {
				t.Errorf("%d connections: request %d has reached a task on standby", connections, n)
			}
		}
	}
}

// New connections of the same task do not use up the share of a kept-alive one.
func TestRevisions_KeptAliveBesideNewConnections(t *testing.T) {
	for _, kinds := range [][]string{{"kept-alive", "new"}, {"new", "kept-alive"}} {
		p := newPatientPool(t)
		p.setEndpoints(asRevision(p.stable, "old", 45000), asRevision(p.canary, "new", 5000))
		keptAlive, got := newPoster(t, p.web.at["api"]), map[string]int{}
		for n := range 200 {
			p.clock.advance(time.Second / 40)
			kind, client := kinds[n%2], keptAlive
			if kind == "new" {
				client = newPoster(t, p.web.at["api"])
			}
			task, err := client.post("id", 0)
			p.must(err)
			got[kind+" to "+task]++
		}
		for _, kind := range kinds {
			if n := got[kind+" to canary"]; n < 5 || n > 15 {
				t.Errorf("in the order %q, requests = %v, want a tenth of those on %s connections for the canary", kinds, got, kind)
			}
		}
	}
}

// A revision that cannot be reached fails no request, and does not make a connection move again and again.
func TestRevisions_OneIsUnreachable(t *testing.T) {
	p := newPatientPool(t)
	p.setEndpoints(asRevision(p.stable, "old", 1), asRevision(endpoint(sockettest.UnusedAddress(t)), "new", 1))
	client := newPoster(t, p.web.at["api"])
	for range 100 {
		client.mustReach(t, "stable")
	}
	if n := p.handshakes(); n > 3 {
		t.Errorf("%d handshakes for 100 requests, want at most 3", n)
	}
}

// No server reports that the instances have stopped.
func TestStandby_AllOthersStop(t *testing.T) {
	for name, stopped := range map[string]func(*pool) string{
		"tasks":        func(p *pool) string { return sockettest.UnusedAddress(p.t) },
		"applications": func(p *pool) string { return p.sidecar(sockettest.UnusedAddress(p.t)) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPatientPool(t)
			var others []proxycfg.Endpoint
			for range 10 {
				others = append(others, endpoint(stopped(p))...)
			}
			p.setEndpoints(others, onStandby(p.canary))
			client := newPoster(t, p.web.at["api"])
			for range 20 {
				client.mustReach(t, "canary")
			}
			before := p.handshakes()
			for range 20 {
				client.mustReach(t, "canary")
			}
			if n := p.handshakes() - before; n > 5 {
				t.Errorf("%d handshakes for 20 requests, want a connection that stays", n)
			}

			p.setEndpoints(others[:2], p.stable, onStandby(p.canary))
			client.mustReach(t, "stable")
			for range 6 {
				newPoster(t, p.web.at["api"]).mustReach(t, "stable")
			}
		})
	}
}

func TestStandby_MeshGateway(t *testing.T) {
	list := slices.Concat(endpoint("127.0.0.1:1"), onStandby(endpoint("127.0.0.1:2")))
	to := &target{}
	instances := New(Config{}).newInstanceSet()
	instances.update(1, func() routing { return singleTarget(to, to.withEndpoints(list, nil, false)) })
	place, _ := instances.open()
	var got []string
	for _, c := range (&dialer{instances: instances}).candidates(place) {
		got = append(got, c.Address)
	}
	if want := []string{"127.0.0.1:1", "127.0.0.1:2"}; !slices.Equal(got, want) {
		t.Errorf("candidates = %v, want %v", got, want)
	}
}

// The client opens another connection, and a request that is open on the first one completes.
func TestStandby_HTTP2(t *testing.T) {
	p := newPatientPool(t)
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	waiting, release := make(chan struct{}), make(chan struct{})
	start := func(name string) []proxycfg.Endpoint {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				close(waiting)
				select {
				case <-release:
				case <-r.Context().Done():
				}
			}
			w.Header().Set("Task", name)
			_, _ = w.Write(make([]byte, 100<<10))
		}))
		server.Config.Protocols = &protocols
		server.Start()
		t.Cleanup(server.Close)
		return endpoint(p.sidecar(server.Listener.Addr().String()))
	}
	blue, green := start("blue"), start("green")
	var used atomic.Int64 // not the dials: the transport dials again, and discards the result, if a connection is not yet in its pool
	traced := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		if !info.Reused {
			used.Add(1)
		}
	}})
	transport := &http.Transport{Protocols: &protocols}
	defer transport.CloseIdleConnections()
	get := func(path string) string {
		p.clock.advance(time.Second)
		r, _ := http.NewRequestWithContext(traced, http.MethodGet, "http://"+p.web.at["api"]+path, nil)
		response, err := transport.RoundTrip(r)
		if err != nil {
			return fmt.Sprint("error: ", err)
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			return fmt.Sprint("error: ", err)
		}
		return response.Header.Get("Task")
	}

	p.setEndpoints(blue, onStandby(green))
	slow := make(chan string, 1)
	go func() { slow <- get("/slow") }()
	select {
	case <-waiting:
	case got := <-slow:
		t.Fatalf("the slow request = %q before it arrived", got)
	}
	p.setEndpoints(onStandby(blue), green)
	testkit.Eventually(t, "a request at the other revision", func() bool {
		got := get("/")
		if got != "blue" && got != "green" {
			t.Fatalf("GET = %q, want a response", got)
		}
		return got == "green"
	})
	close(release)
	if got := <-slow; got != "blue" {
		t.Errorf("the open request = %q, want a response of blue", got)
	}
	for range 5 {
		get("/")
	}
	if n := used.Load(); n != 2 {
		t.Errorf("the client has used %d connections, want 2", n)
	}
}
