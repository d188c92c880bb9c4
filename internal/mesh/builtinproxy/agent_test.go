package builtinproxy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

const clusterID = "d9a1a5c4-0000-4000-8000-000000000001"

// testTimeout is how long a test waits for a condition.
const testTimeout = time.Minute

// fakeAgent serves snapshots to proxies, with certificates of a real CA.
type fakeAgent struct {
	t  testing.TB
	ca ca.BuiltIn
	// seed is the Config.Seed of all proxies. Its sequence is fixed; the simulations of package balancer try many.
	seed func() uint64

	mu         sync.Mutex // guards the fields below
	next       chan struct{}
	index      uint64
	cluster    string            // the cluster ID
	roots      []ca.Root         // the active one last
	leafs      map[string]string // by signing request
	denied     map[string]bool   // denied source services
	refuses    map[string]string // error texts by service of the denied proxies
	instances  map[string][]string
	registered *catalog.Service // the registered proxy of one service; other proxies use their own settings
	intentions []intention.Intention
	mesh       *configentry.Mesh
	importers  []proxycfg.Peer                 // clusters to which all services are exported
	peers      map[string]proxycfg.PeerService // destinations of upstreams, by peering
	upstream   func(*proxycfg.Upstream)        // completes each upstream; may be nil
	down       bool

	revocations *ca.Revocations
}

func newAgent(t testing.TB) *fakeAgent {
	t.Helper()
	a := &fakeAgent{
		t: t, next: make(chan struct{}), index: 10, leafs: map[string]string{}, denied: map[string]bool{}, refuses: map[string]string{},
		instances: map[string][]string{}, cluster: clusterID,
	}
	var seeds atomic.Uint64
	a.seed = func() uint64 { return seeds.Add(1) }
	a.rotate()
	return a
}

// change changes the agent's data and notifies all proxies.
func (a *fakeAgent) change(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
	a.index++
	close(a.next)
	a.next = make(chan struct{})
}

// stream returns the Config.Agent of a proxy with settings s.
func (a *fakeAgent) stream(s Settings) func(context.Context, string) (io.ReadCloser, error) {
	return func(ctx context.Context, csr string) (io.ReadCloser, error) {
		if _, _, err := a.snapshotLine(s, csr); err != nil {
			return nil, err
		}
		lines, w := io.Pipe()
		go func() {
			for {
				text, next, err := a.snapshotLine(s, csr)
				if err == nil {
					_, err = w.Write(text)
				}
				if err != nil {
					_ = w.Close()
					return
				}
				select {
				case <-next:
				case <-ctx.Done():
					_ = w.CloseWithError(ctx.Err())
					return
				}
			}
		}()
		return lines, nil
	}
}

// snapshotLine returns the current snapshot as JSON, and a channel closed on the next change.
func (a *fakeAgent) snapshotLine(s Settings, csr string) ([]byte, <-chan struct{}, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.down:
		return nil, nil, errors.New("connection refused")
	case a.refuses[s.Service] == acl.ErrLost.Error(): // unlike Consul's errors, it is known only by its code
		return nil, nil, reason.With(reason.TokenLost, api.StatusError{Code: http.StatusForbidden, Body: acl.ErrLost.Error()})
	case a.refuses[s.Service] != "":
		return nil, nil, api.StatusError{Code: http.StatusForbidden, Body: a.refuses[s.Service]}
	}
	if a.leafs[csr] == "" {
		id := serviceID(s.Service)
		id.TrustDomain = a.cluster + ".consul"
		request, err := id.ReadCSR([]byte(csr))
		a.must(err)
		request.Mark.Task = ca.TaskKey(s.Service)
		leaf, err := ca.Signer{Provider: a.ca, Root: &a.roots[len(a.roots)-1], TTL: time.Hour}.SignService(context.Background(), request, time.Now())
		a.must(err)
		a.leafs[csr] = leaf.Chain
	}
	snapshot := proxycfg.Snapshot{
		Datacenter: "dc1", TrustDomain: a.cluster + ".consul", Leaf: proxycfg.Leaf{Chain: a.leafs[csr]}, Mesh: a.mesh, Rules: proxycfg.Rules{DefaultAllow: true}, Importers: a.importers,
		Proxy: catalog.Service{Kind: catalog.KindConnectProxy, Scope: s.Scope, Proxy: catalog.Proxy{DestinationServiceName: s.Service}},
	}
	snapshot.Revocations = a.revocations
	if a.hasRegistration(s.Service) {
		snapshot.Proxy = *a.registered
	}
	for _, r := range a.roots {
		snapshot.Roots = append(snapshot.Roots, r.RootCert)
	}
	for _, i := range a.intentions {
		if i.DestinationName == s.Service {
			snapshot.Intentions = append(snapshot.Intentions, i)
		}
	}
	for name, denied := range a.denied {
		if denied {
			snapshot.Intentions = append(snapshot.Intentions, denial(name, s.Service))
		}
	}
	for _, u := range s.Upstreams {
		up := proxycfg.Upstream{Upstream: catalog.Upstream{DestinationName: u.Service, DestinationPeer: u.Peer}, Scope: u.Scope, Index: a.index}
		if to, peered := a.peers[u.Peer]; peered {
			up.Remote = map[string]proxycfg.PeerService{"": to}
		}
		for _, address := range a.instances[u.Service] {
			at := netip.MustParseAddrPort(address)
			up.Endpoints = append(up.Endpoints, proxycfg.Endpoint{Address: at.Addr().String(), Port: int(at.Port()), Weight: 1, Healthy: true})
		}
		if a.upstream != nil {
			a.upstream(&up)
		}
		snapshot.Upstreams = append(snapshot.Upstreams, up)
	}
	text, err := json.Marshal(snapshot)
	a.must(err)
	return text, a.next, nil
}

// hasRegistration reports whether the proxy of a service is registered.
func (a *fakeAgent) hasRegistration(service string) bool {
	return a.registered != nil && tenancy.SameName(a.registered.Proxy.DestinationServiceName, service)
}

// denial returns the intention that denies connections from source to destination.
func denial(source, destination string) intention.Intention {
	return intention.Intention{
		SourceName: source, SourceNS: "default", SourcePartition: "default", DestinationName: destination, DestinationNS: "default", DestinationPartition: "default",
		Action: configentry.Deny, Precedence: 9,
	}
}

// rotate adds an active root to the CA, cross-signed by the earlier ones.
func (a *fakeAgent) rotate() {
	a.change(func() {
		spec := ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: a.cluster}, Now: time.Now()}
		root, err := a.ca.NewRoot(context.Background(), spec)
		a.must(err)
		if len(a.roots) > 0 {
			root, err = ca.CrossSign(context.Background(), a.ca, &a.roots[len(a.roots)-1], root, time.Hour, time.Now())
			a.must(err)
		}
		a.roots = append(a.roots, root)
		clear(a.leafs)
	})
}

// rebuildCluster replaces the failed cluster: the new servers have another CA, lower indexes and no instances.
func (a *fakeAgent) rebuildCluster() {
	a.change(func() { a.cluster, a.roots = "d9a1a5c4-0000-4000-8000-000000000002", nil })
	a.rotate()
	a.change(func() { a.down, a.index, a.instances = false, 0, map[string][]string{} })
}

func (a *fakeAgent) must(err error) {
	if err != nil {
		a.t.Error(err)
	}
}

// refuse makes the agent deny requests of a service's proxy with an error text; "" allows them again.
func (a *fakeAgent) refuse(service, text string) { a.change(func() { a.refuses[service] = text }) }

func serviceID(name string) ca.ServiceID {
	return ca.ServiceID{TrustDomain: clusterID + ".consul", Datacenter: "dc1", Service: name, Scope: tenancy.Default}
}

// sign returns a leaf signed by root.
func (a *fakeAgent) sign(root *ca.Root, id ca.ServiceID, life time.Duration) proxycfg.Leaf {
	csr, key, err := ca.NewCSR(id.URI())
	a.must(err)
	request, err := ca.ReadServiceCSR(csr)
	a.must(err)
	leaf, err := ca.Signer{Provider: a.ca, Root: root, TTL: life}.SignService(context.Background(), request, time.Now())
	a.must(err)
	return proxycfg.Leaf{Chain: leaf.Chain, Key: key}
}

// certificate returns a signed leaf as a tls.Certificate.
func (a *fakeAgent) certificate(id ca.ServiceID, life time.Duration) tls.Certificate {
	a.mu.Lock()
	defer a.mu.Unlock()
	leaf := a.sign(&a.roots[len(a.roots)-1], id, life)
	cert, err := tls.X509KeyPair([]byte(leaf.Chain), []byte(leaf.Key.Reveal()))
	a.must(err)
	return cert
}

// deny sets whether a service is denied.
func (a *fakeAgent) deny(source string, denied bool) {
	a.change(func() { a.denied[source] = denied })
}

func (a *fakeAgent) setDown(down bool) { a.change(func() { a.down = down }) }

// runningProxy is a proxy started by a test.
type runningProxy struct {
	t      testing.TB
	proxy  *Proxy
	log    *testkit.Buffer
	bound  chan [2]string
	at     map[string]string
	cancel context.CancelFunc
	ended  chan error
}

// start runs a proxy and returns once all its listeners have started.
func (a *fakeAgent) start(cfg Config) *runningProxy {
	a.t.Helper()
	r := &runningProxy{t: a.t, log: &testkit.Buffer{}, bound: make(chan [2]string, 100), at: map[string]string{}, ended: make(chan error, 1)}
	log, _, _, err := logging.New(logging.Config{Level: "debug"}, r.log)
	if err != nil {
		a.t.Fatal(err)
	}
	cfg.Agent, cfg.Fixed, cfg.Log = a.stream(cfg.Settings), !a.hasRegistration(cfg.Settings.Service), log
	cfg.Listening = func(what, address string) { r.bound <- [2]string{what, address} }
	cfg.Seed = a.seed
	r.proxy = New(cfg)
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	go func() { r.ended <- r.proxy.Run(ctx) }()
	a.t.Cleanup(func() {
		r.proxy.connections.closeAll()
		r.stop()
		if a.t.Failed() {
			a.t.Log(r.log)
		}
	})
	count := len(cfg.Settings.Upstreams)
	if cfg.Settings.Public != nil {
		count++
	}
	r.awaitListeners(count)
	return r
}

// awaitListeners waits until count more listeners have started.
func (r *runningProxy) awaitListeners(count int) {
	r.t.Helper()
	late := time.After(testTimeout)
	for range count {
		select {
		case b := <-r.bound:
			name, _, _ := strings.Cut(b[0], ":")
			r.at[name] = b[1]
		case err := <-r.ended:
			r.ended <- err
			r.t.Fatalf("the proxy has ended: %v\n%s", err, r.log)
		case <-late:
			r.t.Fatalf("a listener is missing\n%s", r.log)
		}
	}
}

// stop stops the proxy and returns the error of Run.
func (r *runningProxy) stop() error {
	r.cancel()
	select {
	case err := <-r.ended:
		r.ended <- err
		return err
	case <-time.After(testTimeout):
		r.t.Error("the proxy does not end")
		return nil
	}
}

// publicFor returns the settings of a proxy with a public listener. Its timeouts, as those of upstreamTo, do not end a
// connection on a slow machine.
func publicFor(service, local string) Settings {
	public := NewPublic(TCP("127.0.0.1", 0), Address{Network: "tcp", Addr: local})
	public.ConnectTimeout, public.HandshakeTimeout = testTimeout, testTimeout
	return Settings{Service: service, Scope: tenancy.Default, Public: public}
}

// upstreamTo returns the settings of a proxy with one upstream.
func upstreamTo(service, destination string) Settings {
	upstream := NewUpstream(destination, tenancy.Default, TCP("127.0.0.1", 0))
	upstream.ConnectTimeout = testTimeout
	return Settings{Service: service, Scope: tenancy.Default, Upstreams: []Upstream{upstream}}
}

// echo starts a service that returns all received data, followed by name at the end of the stream.
func echo(t testing.TB, name string) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var open connections
	var work sync.WaitGroup
	work.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			done := open.add(&connection{abort: func() { _ = conn.Close() }})
			work.Go(func() {
				defer done()
				defer conn.Close()
				if _, err := io.Copy(conn, conn); err == nil {
					_, _ = io.WriteString(conn, name)
				}
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		open.closeAll()
		work.Wait()
	})
	return l.Addr().String()
}

// proxyPair is a proxy of web with an upstream to the proxy of api.
type proxyPair struct {
	agent    *fakeAgent
	web, api *runningProxy
}

func newProxyPair(t testing.TB) proxyPair {
	t.Helper()
	a := newAgent(t)
	p := proxyPair{agent: a, api: a.start(Config{Settings: publicFor("api", echo(t, "api"))})}
	a.change(func() { a.instances["api"] = []string{p.api.at["public listener"]} })
	p.web = a.start(Config{Settings: upstreamTo("web", "api")})
	return p
}

// call sends text through a new connection and returns the response.
func call(address, text string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(testTimeout)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, text); err != nil {
		return "", err
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		return "", err
	}
	all, err := io.ReadAll(conn)
	return string(all), err
}

func TestTokenDenied_LostToken(t *testing.T) {
	for cause, want := range map[error]bool{acl.ErrLost: false, acl.ErrNotFound: true} {
		err := reason.With(reason.Of(cause), api.StatusError{Code: http.StatusForbidden, Body: cause.Error()})
		if got := tokenDenied(err); got != want {
			t.Errorf("%q counts as a denial: %v, want %v", cause, got, want)
		}
	}
}
