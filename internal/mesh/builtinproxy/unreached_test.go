package builtinproxy

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/test/support/testkit"
)

// fakeEnvoy returns the address of an instance of api in a datacenter. With a caller it responds as Envoy does to that service
// when the application does not listen, and its task is "closed". Otherwise its task is "open".
func (a *fakeAgent) fakeEnvoy(datacenter, caller string) string {
	return a.changingEnvoy(datacenter, func() string { return caller })
}

// changingEnvoy is fakeEnvoy with a caller for each request.
func (a *fakeAgent) changingEnvoy(datacenter string, callerOfRequest func() string) string {
	id := serviceID("api")
	id.Datacenter = datacenter
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Task", "open")
		if caller := callerOfRequest(); caller != "" {
			w.Header().Set("Task", "closed")
			w.Header().Set("X-Lictor-Unreached", serviceID(caller).URI().String()+" "+id.URI().String())
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = w.Write(body)
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{a.certificate(id, time.Hour)}}
	server.StartTLS()
	a.t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// callerThroughGateway returns the address of an upstream to api in dc2. Like Envoy, its mesh gateway forwards connections to
// the instances in turn, whatever becomes of their handshakes.
func (a *fakeAgent) callerThroughGateway(t *testing.T, instances ...string) string {
	var sequence atomic.Int64
	gateway, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(client net.Conn) {
		if server, err := net.Dial("tcp", instances[int(sequence.Add(1)-1)%len(instances)]); err == nil {
			relay.Run(t.Context(), relay.NewConn(client), relay.NewConn(server), nil)
		}
	})
	a.change(func() {
		a.upstream = func(u *proxycfg.Upstream) { u.Datacenter, u.Endpoints = "dc2", endpoint(gateway) }
	})
	settings := upstreamTo("web", "api")
	settings.Upstreams[0].Datacenter = "dc2"
	return a.start(Config{Settings: settings}).at["api"]
}

func TestUnreached_InstanceIsAvoided(t *testing.T) {
	a := newAgent(t)
	closed, start := a.fakeEnvoy("dc1", "web"), stoppedClock()
	var elapsed atomic.Int64
	web := a.caller(Config{Now: func() time.Time { return start().Add(time.Duration(elapsed.Load())) }}, closed)
	client := newPoster(t, web.at["api"])
	client.mustReach(t, "closed")
	client.mustReach(t, "closed") // there is no other instance
	a.setInstances(web, closed, a.fakeEnvoy("dc1", ""))
	client.mustReach(t, "open")
	elapsed.Store(int64(balancer.MaxProbeWait - 1))
	for range 8 {
		newPoster(t, web.at["api"]).mustReach(t, "open")
	}
	elapsed.Store(int64(balancer.MaxProbeWait))
	testkit.Eventually(t, "another call to the instance", func() bool {
		task, _ := newPoster(t, web.at["api"]).post("id", 0)
		return task == "closed"
	})
}

// Envoy accepts every probe, so only a call shows that its application listens again.
func TestUnreached_ConnectionsReturnAfterOneCall(t *testing.T) {
	a := newAgent(t)
	var calls, elapsed atomic.Int64
	var listens atomic.Bool
	crashed := a.changingEnvoy("dc1", func() string {
		calls.Add(1)
		if listens.Load() {
			return ""
		}
		time.Sleep(100 * time.Millisecond) // a round trip, in which other connections could return
		return "web"
	})
	start := stoppedClock()
	web := a.caller(Config{Now: func() time.Time { return start().Add(time.Duration(elapsed.Load())) }}, a.fakeEnvoy("dc1", ""), crashed)
	var clients []*poster
	for range poolSize {
		clients = append(clients, newPoster(t, web.at["api"]))
	}
	testkit.Eventually(t, "all connections", func() bool {
		key := proxymetrics.Key{Direction: proxymetrics.Outbound, Service: apiDestination, Destination: apiDestination}
		return web.proxy.metrics.Get(key).Open.Load() == poolSize
	})
	round := func() int64 {
		calls.Store(0)
		var all sync.WaitGroup
		for _, client := range clients {
			all.Go(func() {
				if _, err := client.post("id", 0); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		return calls.Load()
	}
	round()
	if got := round(); got != 0 {
		t.Fatalf("the crashed instance gets %d calls, want 0", got)
	}

	elapsed.Add(int64(balancer.MaxProbeWait))
	testkit.Eventually(t, "another call to the instance", func() bool { return round() > 0 })
	if got := calls.Load(); got != 1 {
		t.Errorf("%d calls fail after a probe, want 1", got)
	}

	listens.Store(true)
	elapsed.Add(int64(2 * balancer.MaxProbeWait))
	testkit.Eventually(t, "half of the calls at the instance", func() bool { return round() == poolSize/2 })
}

// An application can pass on the mark that one of its own calls got.
func TestUnreached_MarkOfAnotherCall(t *testing.T) {
	a := newAgent(t)
	relaying := a.fakeEnvoy("dc1", "api")
	web := a.caller(Config{}, relaying)
	client := newPoster(t, web.at["api"])
	client.mustReach(t, "closed")
	a.setInstances(web, a.fakeEnvoy("dc1", ""), relaying)
	first, _ := newPoster(t, web.at["api"]).post("id", 0)
	second, _ := newPoster(t, web.at["api"]).post("id", 0)
	if first != "closed" && second != "closed" {
		t.Errorf("two new connections reach %q and %q, want both instances", first, second)
	}
}

func TestUnreached_BehindMeshGateway(t *testing.T) {
	a := newAgent(t)
	client := newPoster(t, a.callerThroughGateway(t, a.fakeEnvoy("dc2", "web"), a.fakeEnvoy("dc2", "")))
	for _, task := range []string{"closed", "open", "open"} {
		client.mustReach(t, task)
	}
}

func TestClosedPort_BehindMeshGateway(t *testing.T) {
	a := newAgent(t)
	closed, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _, _ = meshtls.ReadServerName(t.Context(), conn, testTimeout) })
	reset, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { relay.Reset(conn) })
	web := a.callerThroughGateway(t, closed, reset, a.fakeEnvoy("dc2", ""))
	for range 3 {
		newPoster(t, web).mustReach(t, "open")
	}
}
