package builtinproxy

import (
	"crypto/tls"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockettest"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// sessionEnd is a proxy with a clock of its own, and a leaf that outlasts a ticket key.
type sessionEnd struct {
	*runningProxy
	*meshtls.Identity
	agent *fakeAgent
	clock clock
}

func newSessionEnd(t *testing.T, a *fakeAgent, service string) *sessionEnd {
	e := &sessionEnd{agent: a}
	e.runningProxy = a.start(Config{Settings: publicFor(service, echo(t, "")), Now: e.clock.now})
	e.Identity = e.proxy.identity
	e.renew(24 * time.Hour)
	return e
}

func (e *sessionEnd) renew(life time.Duration) {
	e.edit(func(s *proxycfg.Snapshot) { s.Leaf = e.agent.sign(&e.agent.roots[0], e.ID(), life) })
}

// edit gives the identity a changed snapshot, which by default keeps its leaf.
func (e *sessionEnd) edit(change func(*proxycfg.Snapshot)) {
	current, _ := e.proxy.state.current()
	next := *current
	next.Leaf = proxycfg.Leaf{}
	change(&next)
	e.Update(&next)
}

func (e *sessionEnd) restrict(to *configentry.DirectionalTLS) {
	e.edit(func(s *proxycfg.Snapshot) {
		s.Mesh = &configentry.Mesh{TLS: &configentry.MeshTLS{Incoming: to, Outgoing: to}}
	})
}

func (e *sessionEnd) apiTLS() *tls.Config { return e.ClientTLS(serviceID("api"), "", "") }

// The results of sessionEnd.connect.
const (
	fullHandshake  = "full"
	resumedSession = "resumed"
	failedCall     = "failed"
)

// connect exchanges a byte with an echo service.
func (e *sessionEnd) connect(t *testing.T, address string, config *tls.Config) string {
	t.Helper()
	conn := relay.NewConn(sockettest.Dial(t, address))
	defer conn.Close()
	if e.Connect(t.Context(), conn, config) != nil {
		return failedCall
	}
	return exchangeByte(t, conn.TLS)
}

func exchangeByte(t *testing.T, conn *tls.Conn) string {
	t.Helper()
	_, _ = io.WriteString(conn, "x") // the read fails too
	if sockettest.ReadByte(conn) != nil {
		return failedCall
	}
	state := conn.ConnectionState()
	if !state.DidResume {
		return fullHandshake
	}
	if state.Version != tls.VersionTLS13 || state.CurveID != tls.X25519MLKEM768 {
		t.Errorf("a session was resumed with %s and %v", tls.VersionName(state.Version), state.CurveID)
	}
	return resumedSession
}

func (e *sessionEnd) expect(t *testing.T, address string, config *tls.Config, want ...string) {
	t.Helper()
	var got []string
	for range want {
		got = append(got, e.connect(t, address, config))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("SAFETY: the connections were %v, want %v", got, want)
	}
}

// Only one end learns of each change, so that the other cannot make up for it.
func TestSessions_AfterChange(t *testing.T) {
	const leafLife = meshtls.TicketKeyLifetime / 2
	tls12 := &configentry.DirectionalTLS{TLSMaxVersion: "TLSv1_2"}
	tls13 := &configentry.DirectionalTLS{TLSMinVersion: "TLSv1_3"}
	otherRoots := func(s *proxycfg.Snapshot) { s.Roots = []string{newAgent(t).roots[0].RootCert} }
	for _, c := range []struct {
		name   string
		change func(end, other *sessionEnd)
		want   []string
	}{
		{name: "expiry", change: func(e, _ *sessionEnd) { e.clock.advance(leafLife + time.Minute) }, want: []string{failedCall}},
		{name: "removed root", change: func(e, _ *sessionEnd) { e.edit(otherRoots) }, want: []string{failedCall}},
		{name: "own token denied", change: func(e, _ *sessionEnd) { e.Revoke() }, want: []string{failedCall}},
		{name: "revocation", want: []string{failedCall}, change: func(e, other *sessionEnd) {
			e.proxy.setRevocations(&ca.Revocations{Services: map[uint64]uint64{ca.ServiceKey(other.ID()): 1}})
		}},
		{name: "renewal and expiry of the old leaf", want: []string{fullHandshake, resumedSession}, change: func(e, other *sessionEnd) {
			e.renew(time.Hour)
			other.clock.advance(leafLife + time.Minute)
		}},
		{name: "only TLS 1.2", want: []string{fullHandshake, fullHandshake}, change: func(e, _ *sessionEnd) {
			e.restrict(tls12)
		}},
		{name: "only TLS 1.3", want: []string{resumedSession}, change: func(e, _ *sessionEnd) {
			e.restrict(tls13)
		}},
	} {
		for n, side := range []string{"caller", "callee"} {
			t.Run(c.name+" at the "+side, func(t *testing.T) {
				a := newAgent(t)
				web, api := newSessionEnd(t, a, "web"), newSessionEnd(t, a, "api")
				web.renew(leafLife)
				api.renew(leafLife)
				web.expect(t, api.at[PublicListener], web.apiTLS(), fullHandshake, resumedSession, resumedSession)
				ends := []*sessionEnd{web, api}
				c.change(ends[n], ends[1-n])
				web.expect(t, api.at[PublicListener], web.apiTLS(), c.want...)
			})
		}
	}
}

func TestSessions_Intentions(t *testing.T) {
	a := newAgent(t)
	web, api := newSessionEnd(t, a, "web"), newSessionEnd(t, a, "api")
	setIntentions := func(all ...intention.Intention) {
		api.proxy.authorizer.setRules(api.proxy.authorizer.destination(), proxycfg.Rules{DefaultAllow: true, Intentions: all}, nil)
	}
	web.expect(t, api.at[PublicListener], web.apiTLS(), fullHandshake, resumedSession)
	setIntentions(denial("web", "api"))
	web.expect(t, api.at[PublicListener], web.apiTLS(), failedCall)
	setIntentions()
	web.expect(t, api.at[PublicListener], web.apiTLS(), resumedSession)
}

func TestSessions_TicketKeyExpires(t *testing.T) {
	a := newAgent(t)
	web, api := newSessionEnd(t, a, "web"), newSessionEnd(t, a, "api")
	web.expect(t, api.at[PublicListener], web.apiTLS(), fullHandshake, resumedSession)
	api.clock.advance(meshtls.TicketKeyLifetime)
	web.expect(t, api.at[PublicListener], web.apiTLS(), fullHandshake, resumedSession)
}

func TestSessions_OneForEachInstance(t *testing.T) {
	a := newAgent(t)
	instances := []string{a.sidecar(echo(t, "1")), a.sidecar(echo(t, "2"))}
	caller := a.caller(Config{}, instances...)
	called := map[string]bool{}
	testkit.Eventually(t, "calls to both instances", func() bool {
		got, _ := call(caller.at["api"], "x")
		called[got] = true
		return called["x1"] && called["x2"]
	})
	web := &sessionEnd{Identity: caller.proxy.identity}
	for _, address := range instances {
		web.expect(t, address, web.apiTLS(), resumedSession)
	}
}

func TestSessions_NoneWithOtherServers(t *testing.T) {
	a := newAgent(t)
	web := newSessionEnd(t, a, "web")
	for name, config := range map[string]*tls.Config{
		"native": {}, "TLS 1.2": {MaxVersion: tls.VersionTLS12}, "earlier release": {SessionTicketsDisabled: true},
	} {
		t.Run(name, func(t *testing.T) {
			config.Certificates = []tls.Certificate{a.certificate(serviceID("api"), time.Hour)}
			address, _ := sockettest.ServeAt(t, "127.0.0.1:0", func(raw net.Conn) {
				conn := tls.Server(raw, config)
				_, _ = io.Copy(conn, conn)
			})
			web.expect(t, address, web.apiTLS(), fullHandshake, fullHandshake)
		})
	}
}

func TestSessions_NoneWithOtherClients(t *testing.T) {
	a := newAgent(t)
	web, api := newSessionEnd(t, a, "web"), newSessionEnd(t, a, "api")
	for name, edit := range map[string]func(*tls.Config){
		"native":          func(*tls.Config) {},
		"ALPN":            func(c *tls.Config) { c.NextProtos = []string{"h2"} },
		"TLS 1.2":         func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 },
		"earlier release": func(c *tls.Config) { c.SessionTicketsDisabled = true },
	} {
		config := web.apiTLS()
		config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		edit(config)
		for range 2 {
			if got := exchangeByte(t, tls.Client(sockettest.Dial(t, api.at[PublicListener]), config)); got != fullHandshake {
				t.Errorf("%s: the connection was %s, want %s", name, got, fullHandshake)
			}
		}
	}
}

func TestSessions_PeerThroughMeshGateway(t *testing.T) {
	west, east := newAgent(t), newAgent(t)
	east.rebuildCluster()
	east.change(func() { east.importers = []proxycfg.Peer{west.asPeer("west", "east")} })
	web, api := newSessionEnd(t, west, "web"), newSessionEnd(t, east, "api")
	gateway := startMeshGateway(t, &proxycfg.Snapshot{
		Datacenter: "dc1", TrustDomain: east.cluster + ".consul", Proxy: catalog.Service{Kind: catalog.KindMeshGateway, Scope: tenancy.Default},
		PeerExports: []proxycfg.PeerExport{{Peers: []string{"west"}, Upstream: proxycfg.Upstream{
			Upstream: catalog.Upstream{DestinationName: "api"}, Scope: tenancy.Default, Protocol: proxycfg.TCP,
			Endpoints: endpoint(api.at[PublicListener]),
		}}},
	})
	peer := proxycfg.PeerService{Peer: east.asPeer("east", "west"), Protocol: proxycfg.TCP}
	config := web.PeerTLS(&peer, "default", "api")
	web.expect(t, gateway, config, fullHandshake, resumedSession)

	peer.Roots = []string{west.roots[0].RootCert}
	web.expect(t, gateway, web.PeerTLS(&peer, "default", "api"), failedCall)

	web.expect(t, gateway, config, resumedSession)
	api.edit(func(s *proxycfg.Snapshot) { s.Importers = nil })
	web.expect(t, gateway, config, failedCall)
}
