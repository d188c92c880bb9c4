package builtinproxy

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// snapshot returns the snapshot that a server would send to the sidecar of a service, decoded from JSON, with a leaf of
// the agent's CA.
func (a *fakeAgent) snapshot(service string, public int, local string, change func(*proxycfg.Snapshot)) *proxycfg.Snapshot {
	a.t.Helper()
	a.mu.Lock()
	leaf := a.sign(&a.roots[len(a.roots)-1], serviceID(service), time.Hour)
	s := &proxycfg.Snapshot{
		Datacenter: "dc1", TrustDomain: clusterID + ".consul", Leaf: proxycfg.Leaf{Chain: leaf.Chain},
		Proxy: catalog.Service{
			Kind: catalog.KindConnectProxy, ID: service + "-sidecar-proxy", Service: service + "-sidecar-proxy", Address: "127.0.0.1", Port: public, Scope: tenancy.Default,
			Proxy: catalog.Proxy{DestinationServiceName: service, LocalServiceAddress: "127.0.0.1"},
		},
		Rules: proxycfg.Rules{DefaultAllow: true},
	}
	for _, r := range a.roots {
		s.Roots = append(s.Roots, r.RootCert)
	}
	a.mu.Unlock()
	if local != "" {
		s.Proxy.Proxy.LocalServicePort = int(netip.MustParseAddrPort(local).Port())
	}
	change(s)
	text, err := json.Marshal(s)
	a.must(err)
	snapshot := &proxycfg.Snapshot{}
	a.must(json.Unmarshal(text, snapshot))
	snapshot.Leaf.Key = leaf.Key
	return snapshot
}

// runSnapshot runs a proxy without an agent.
func (a *fakeAgent) runSnapshot(s *proxycfg.Snapshot) *Proxy {
	a.t.Helper()
	settings, err := FromSnapshot(s)
	if err != nil {
		a.t.Fatal(err)
	}
	serving := make(chan struct{})
	p := New(Config{Settings: settings, Drain: time.Millisecond, Log: discard(), Serving: func() { close(serving) }})
	a.must(p.SetSnapshot(s))
	ended := make(chan error, 1)
	go func() { ended <- p.Run(a.t.Context()) }() // the test's context ends before Cleanup functions run
	a.t.Cleanup(func() { a.must(<-ended) })
	select {
	case <-serving:
	case err := <-ended:
		ended <- err
		a.t.Fatalf("the proxy has ended: %v", err)
	case <-time.After(testTimeout):
		a.t.Fatal("the proxy does not serve")
	}
	return p
}

func TestProxy_SnapshotsWithoutAgent(t *testing.T) {
	a := newAgent(t)
	ports, err := freeport.Take(4)
	if err != nil {
		t.Fatal(err)
	}
	service := echo(t, "api")
	about := func(change func(*proxycfg.Snapshot)) *proxycfg.Snapshot {
		return a.snapshot("api", ports[0], service, change)
	}
	allow := func(*proxycfg.Snapshot) {}
	api := a.runSnapshot(about(allow))
	leadsTo := func(bind int, endpoints ...proxycfg.Endpoint) func(*proxycfg.Snapshot) {
		return func(s *proxycfg.Snapshot) {
			u := catalog.Upstream{DestinationName: "api", LocalBindPort: bind}
			s.Proxy.Proxy.Upstreams = []catalog.Upstream{u}
			s.Upstreams = []proxycfg.Upstream{{Upstream: u, Scope: tenancy.Default, Endpoints: endpoints}}
		}
	}
	there := proxycfg.Endpoint{Address: "127.0.0.1", Port: ports[0], Weight: 1, Healthy: true}
	ill := proxycfg.Endpoint{Address: "127.0.0.1", Port: 1}
	web := a.runSnapshot(a.snapshot("web", ports[1], "", leadsTo(ports[2], ill, there)))
	upstream := TCP("127.0.0.1", ports[2]).Addr
	works := func() bool {
		got, err := call(upstream, "hello ")
		return err == nil && got == "hello api"
	}
	if !works() {
		t.Fatal("no call arrives")
	}

	conn, err := net.Dial("tcp", upstream)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	_, _ = io.WriteString(conn, "ping")
	if _, err := io.ReadFull(conn, make([]byte, 4)); err != nil {
		t.Fatal(err)
	}
	a.must(api.SetSnapshot(about(func(s *proxycfg.Snapshot) {
		s.Intentions = []intention.Intention{denial("web", "api")}
	})))
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("SAFETY: a connection outlives the intention that denies it")
	}
	if works() {
		t.Error("SAFETY: a denied call arrives")
	}
	a.must(api.SetSnapshot(about(allow)))
	testkit.Eventually(t, "a call to arrive again", works)

	api.Revoke()
	if works() {
		t.Error("SAFETY: a call arrives at a proxy whose token counts no more")
	}
	a.must(api.SetSnapshot(about(allow)))
	testkit.Eventually(t, "a call to arrive with another leaf", works)

	a.must(web.SetSnapshot(a.snapshot("web", ports[1], "", leadsTo(ports[3], there))))
	upstream = TCP("127.0.0.1", ports[3]).Addr
	testkit.Eventually(t, "the upstream to have moved", works)

	a.must(web.SetSnapshot(a.snapshot("web", ports[1], "", leadsTo(ports[3]))))
	testkit.Eventually(t, "the upstream to have no instance", func() bool { return !works() })

	api.ClosePublicListener()
	testkit.Eventually(t, "the public listener to close", func() bool {
		other, err := net.Dial("tcp", TCP("127.0.0.1", ports[0]).Addr)
		if err == nil {
			_ = other.Close()
		}
		return err != nil
	})
	if err := api.SetSnapshot(a.snapshot("other", ports[0], service, allow)); err == nil {
		t.Error("it stands in for another service")
	}
}

// A proxy that waits for lost instances applies the last snapshot again when the wait ends, but not after Revoke.
func TestRevoke_DuringExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAgent(t)
		p := New(Config{Settings: Settings{Service: "web", Scope: tenancy.Default}, Log: discard()})
		defer p.state.stopTimer()
		for _, known := range []proxycfg.Upstream{{Index: 70, Endpoints: []proxycfg.Endpoint{{Address: "10.0.0.1"}}}, {Index: 3}} {
			known.Upstream, known.Scope = catalog.Upstream{DestinationName: "api"}, tenancy.Default
			a.must(p.SetSnapshot(a.snapshot("web", 1, "", func(s *proxycfg.Snapshot) { s.Upstreams = []proxycfg.Upstream{known} })))
		}
		waits := p.state.memory.NextExpiry()
		if waits.IsZero() {
			t.Fatal("nothing is waited for")
		}
		p.Revoke()
		time.Sleep(time.Until(waits) + time.Minute) // the fake clock of the synctest bubble
		synctest.Wait()
		if !p.identity.Revoked() {
			t.Error("it serves again")
		}
	})
}

// Clients that retry connect as soon as the address is open.
func TestUpstream_ConnectionDuringListenerStart(t *testing.T) {
	p := New(Config{Settings: Settings{Service: "web", Scope: tenancy.Default}, Log: discard()})
	p.state.snapshot = &proxycfg.Snapshot{}
	p.state.version = 1
	to := Upstream{Service: "api", Scope: tenancy.Default, Bind: Address{Network: "unix", Addr: filepath.Join(t.TempDir(), "s")}, ConnectTimeout: time.Millisecond}
	ctx, stop := context.WithCancel(t.Context())
	started := make(chan *listener)
	go func() {
		l, err := p.listenUpstream(ctx, to, false)
		if err != nil {
			t.Error(err)
		}
		started <- l
	}()
	connect := func() error {
		conn, err := net.Dial("unix", to.Bind.Addr)
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		_, _ = io.ReadAll(conn) // without an instance the connection is closed
		return nil
	}
	for range 2000 {
		if connect() == nil {
			break
		}
		runtime.Gosched()
	}
	l := <-started
	if err := connect(); err != nil {
		t.Error(err)
	}
	l.close()
	stop()
	p.tasks.Wait()
}
