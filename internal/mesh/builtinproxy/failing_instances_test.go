package builtinproxy

import (
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/discoverychain"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// sidecar starts a proxy of api for an application, and returns its address.
func (a *fakeAgent) sidecar(application string) string {
	return a.start(Config{Settings: publicFor("api", application)}).at[PublicListener]
}

// caller starts a proxy of web with an upstream to instances of api.
func (a *fakeAgent) caller(cfg Config, instances ...string) *runningProxy {
	a.change(func() { a.instances["api"] = instances })
	cfg.Settings = upstreamTo("web", "api")
	return a.start(cfg)
}

// setInstances changes the instances of api, and waits until the caller has them.
func (a *fakeAgent) setInstances(caller *runningProxy, instances ...string) {
	var index uint64
	a.change(func() { a.instances["api"], index = instances, a.index+1 })
	testkit.Eventually(a.t, "the instances in the caller's proxy", func() bool {
		s, _ := caller.proxy.state.current()
		return s.Upstreams[0].Index >= index
	})
}

// stoppedClock returns a Config.Now with which no probe is ever due.
func stoppedClock() func() time.Time {
	now := time.Now()
	return func() time.Time { return now }
}

func mustCall(t *testing.T, address, text, want string) {
	t.Helper()
	if got, err := call(address, text); err != nil || got != want {
		t.Fatalf("call(%.20q) = %.20q (%d bytes), %v; want %.20q (%d bytes)", text, got, len(got), err, want, len(want))
	}
}

func TestUpstream_HungInstanceDelaysOneCall(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	a := newAgent(t)
	hung, attempts := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
	instances := []string{hung, a.sidecar(echo(t, "api"))}
	a.change(func() { a.instances["api"] = instances })
	settings := upstreamTo("web", "api")
	settings.Upstreams[0].ConnectTimeout = 2 * defaultConnect
	web := a.start(Config{Settings: settings, Now: stoppedClock()})
	for range 6 {
		mustCall(t, web.at["api"], "x", "xapi")
	}
	if n := attempts.Load(); n != 1 {
		t.Errorf("%d calls waited for the hung instance, want 1", n)
	}
}

func TestUpstream_FailedInstanceReturns(t *testing.T) {
	a := newAgent(t)
	late := sockettest.UnusedAddress(t)
	web := a.caller(Config{}, late, a.sidecar(echo(t, "one")), a.sidecar(echo(t, "two")))
	for range 3 {
		_, _ = call(web.at["api"], "")
	}
	calls := map[string]int{}
	for range 12 {
		got, _ := call(web.at["api"], "")
		calls[got]++
	}
	if calls["one"] != 6 || calls["two"] != 6 {
		t.Errorf("calls = %v, want 6 for each working instance", calls)
	}
	settings := publicFor("api", echo(t, "late"))
	settings.Public.Bind.Addr = late
	a.start(Config{Settings: settings})
	testkit.Eventually(t, "a call to the instance that had failed", func() bool {
		got, _ := call(web.at["api"], "")
		return got == "late"
	})
}

func TestUpstream_OnlyFailedInstancesAreTried(t *testing.T) {
	a := newAgent(t)
	late := sockettest.UnusedAddress(t)
	web := a.caller(Config{Now: stoppedClock()}, late)
	if _, err := call(web.at["api"], "x"); err == nil {
		t.Fatal("a call without an instance succeeds")
	}
	settings := publicFor("api", echo(t, "api"))
	settings.Public.Bind.Addr = late
	a.start(Config{Settings: settings})
	mustCall(t, web.at["api"], "x", "xapi")
}

func TestUpstream_RefusalLeadsToFailover(t *testing.T) {
	a := newAgent(t)
	store := a.start(Config{Settings: publicFor("store", echo(t, "store"))}).at[PublicListener]
	chain, err := discoverychain.Compile(func(k configentry.Kind, _ tenancy.Scope, name string) (*configentry.Entry, error) {
		if k != configentry.KindServiceResolver || name != "api" {
			return nil, nil
		}
		failover := map[string]*configentry.ServiceFailover{"*": {Service: "store"}}
		return &configentry.Entry{ServiceResolver: &configentry.ServiceResolver{Failover: failover}}, nil
	}, discoverychain.Request{
		Service: configentry.Service{Name: "api", Scope: tenancy.Default}, Datacenter: "dc1", TrustDomain: clusterID + ".consul",
	})
	a.must(err)
	var many []proxycfg.Endpoint
	for range balancer.MaxAttempts + 2 {
		many = append(many, endpoint(sockettest.UnusedAddress(t))...)
	}
	for name, primary := range map[string][]proxycfg.Endpoint{
		"a dead task": endpoint(sockettest.UnusedAddress(t)), "many dead tasks": many,
		"a closed port": endpoint(a.sidecar(sockettest.UnusedAddress(t))),
	} {
		a.change(func() {
			a.upstream = func(u *proxycfg.Upstream) {
				u.Chain = chain
				u.Targets = map[string]proxycfg.Endpoints{
					"api.default.default.dc1": {List: primary}, "store.default.default.dc1": {List: endpoint(store)},
				}
			}
		})
		web := a.caller(Config{})
		t.Run(name, func(t *testing.T) {
			for range 3 {
				mustCall(t, web.at["api"], "x", "xstore")
			}
		})
	}
}

// The first call to an instance whose application has closed its port arrives at another one, once.
func TestClosedPort_CallGoesToAnotherInstance(t *testing.T) {
	for name, test := range map[string]struct {
		text  string
		tls12 bool
	}{
		"a short request": {text: "POST / HTTP/1.1\r\n\r\n"}, "no data": {}, "TLS 1.2": {text: "x", tls12: true},
		"a long request": {text: strings.Repeat("0123456789", 90_000)},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAgent(t)
			if test.tls12 {
				a.mesh = &configentry.Mesh{TLS: &configentry.MeshTLS{Outgoing: &configentry.DirectionalTLS{TLSMaxVersion: "TLSv1_2"}}}
			}
			application, accepted := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _ = io.Copy(conn, conn) })
			web := a.caller(Config{}, a.sidecar(application), a.sidecar(sockettest.UnusedAddress(t)), a.sidecar(sockettest.UnusedAddress(t)))
			for range 4 {
				conn := sockettest.Dial(t, web.at["api"])
				go func() {
					_, _ = io.WriteString(conn, test.text)
					_ = conn.CloseWrite()
				}()
				if got, err := io.ReadAll(conn); err != nil || string(got) != test.text {
					t.Fatalf("%d bytes of %d come back, %v", len(got), len(test.text), err)
				}
			}
			if n := accepted.Load(); n != 4 {
				t.Errorf("the application has %d connections, want 4", n)
			}
		})
	}
}

func TestClosedPort_ServerSpeaksFirst(t *testing.T) {
	a := newAgent(t)
	application, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _ = io.WriteString(conn, "220 ready") })
	web := a.caller(Config{}, a.sidecar(application), a.sidecar(sockettest.UnusedAddress(t)))
	for range 2 {
		if got, err := io.ReadAll(sockettest.Dial(t, web.at["api"])); err != nil || string(got) != "220 ready" {
			t.Fatalf("greeting = %q, %v", got, err)
		}
	}
}

// An application that reads a request and ends without a response may have executed it.
func TestUpstream_DeliveredCallIsNotRepeated(t *testing.T) {
	for _, linger := range []int{-1, 0} {
		a := newAgent(t)
		application, accepted := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) {
			_, _ = conn.Read(make([]byte, 100))
			_ = conn.(*net.TCPConn).SetLinger(linger)
		})
		web := a.caller(Config{}, a.sidecar(application), a.sidecar(application))
		_, _ = call(web.at["api"], "GET / HTTP/1.1\r\n\r\n")
		if n := accepted.Load(); n != 1 {
			t.Errorf("SAFETY: with linger %d the request arrived %d times", linger, n)
		}
	}
}

// Envoy and native clients try another instance only if the handshake fails.
func TestClosedPort_HandshakesFailUntilApplicationListens(t *testing.T) {
	a := newAgent(t)
	application := sockettest.UnusedAddress(t)
	api, cert := a.sidecar(application), a.certificate(serviceID("web"), time.Hour)
	config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}}
	first, err := tls.Dial("tcp", api, config)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if got, err := io.ReadAll(first); err != nil || len(got) > 0 {
		t.Fatalf("a refused connection has %q, %v; want only its end", got, err)
	}
	if second, err := tls.Dial("tcp", api, config); err == nil {
		_ = second.Close()
		t.Error("a handshake succeeds after a refusal")
	}
	sockettest.Dial(t, api) // as a health check
	sockettest.ServeAt(t, application, func(conn net.Conn) { _, _ = io.Copy(conn, conn) })
	conn, err := a.dial(t, api, cert)
	if err != nil {
		t.Fatalf("the first call after the application listens: %v", err)
	}
	_ = conn.Close()
}

// A certificate is public: crypto/tls calls VerifyConnection before the client has proved that it has the key.
func TestAttack_CertificateWithoutKey(t *testing.T) {
	a := newAgent(t)
	application, accepted := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _ = io.Copy(conn, conn) })
	api, cert := a.sidecar(application), a.certificate(serviceID("web"), time.Hour)
	stolen := tls.Certificate{Certificate: cert.Certificate, PrivateKey: a.certificate(serviceID("job"), time.Hour).PrivateKey}
	if _, err := a.dial(t, api, stolen); err == nil {
		t.Error("SAFETY: a client without the key is accepted")
	}
	conn, err := a.dial(t, api, cert)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	if n := accepted.Load(); n != 1 {
		t.Errorf("SAFETY: the application has %d connections, want only that of the authenticated client", n)
	}
}

func TestMeshGateway_FailingInstances(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	a := newAgent(t)
	hung, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
	closed := a.sidecar(sockettest.UnusedAddress(t))
	if _, err := a.dial(t, closed, a.certificate(serviceID("web"), time.Hour)); err == nil {
		t.Fatal("a call to a closed port succeeds")
	}
	web := a.caller(Config{}, startMeshGateway(t, &proxycfg.Snapshot{
		Datacenter: "dc1", TrustDomain: clusterID + ".consul", Proxy: catalog.Service{Kind: catalog.KindMeshGateway, Scope: tenancy.Default},
		Upstreams: []proxycfg.Upstream{{
			Upstream: catalog.Upstream{DestinationName: "api"}, Scope: tenancy.Default,
			Endpoints: slices.Concat(endpoint(a.sidecar(echo(t, "api"))), endpoint(closed), endpoint(hung), endpoint(sockettest.UnusedAddress(t))),
		}},
	}))
	for range 8 {
		mustCall(t, web.at["api"], "x", "xapi")
	}
}

func TestProxy_IPv6(t *testing.T) {
	p := newProxyPair(t)
	mustCall(t, p.web.at["api"], "x", "xapi")
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Log("the system has no IPv6, and the upstream works without it")
		return
	}
	_ = l.Close()
	_, port, _ := net.SplitHostPort(p.web.at["api"])
	mustCall(t, net.JoinHostPort("::1", port), "x", "xapi")

	dualStack := publicFor("api", echo(t, "both"))
	dualStack.Public.Bind = TCP("::", 0)
	_, port, _ = net.SplitHostPort(p.agent.start(Config{Settings: dualStack}).at[PublicListener])
	for _, host := range []string{"127.0.0.1", "::1"} {
		p.agent.setInstances(p.web, net.JoinHostPort(host, port))
		mustCall(t, p.web.at["api"], "x", "xboth")
	}
}
