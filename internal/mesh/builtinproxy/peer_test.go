package builtinproxy

import (
	"crypto/tls"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// asPeer returns the agent's cluster as the peer of another one.
func (a *fakeAgent) asPeer(name, remoteName string) proxycfg.Peer {
	a.mu.Lock()
	defer a.mu.Unlock()
	return proxycfg.Peer{
		Name: name, RemoteName: remoteName, TrustDomain: a.cluster + ".consul", Datacenter: "dc1", Partition: "default", Roots: []string{a.roots[len(a.roots)-1].RootCert},
	}
}

// web in one cluster calls api in another, through a mesh gateway there.
func TestPeer_Call(t *testing.T) {
	west, east := newAgent(t), newAgent(t)
	east.rebuildCluster()
	east.change(func() { east.importers = []proxycfg.Peer{west.asPeer("west", "east")} })
	api := east.start(Config{Settings: publicFor("api", echo(t, "api"))})
	gateway := startMeshGateway(t, &proxycfg.Snapshot{
		Datacenter: "dc1", TrustDomain: east.cluster + ".consul", Proxy: catalog.Service{Kind: catalog.KindMeshGateway, Scope: tenancy.Default},
		PeerExports: []proxycfg.PeerExport{{Peers: []string{"west"}, Upstream: proxycfg.Upstream{
			Upstream: catalog.Upstream{DestinationName: "api"}, Scope: tenancy.Default, Protocol: proxycfg.TCP, Endpoints: endpoint(api.at[PublicListener]),
		}}},
	})
	to := proxycfg.PeerService{Peer: east.asPeer("east", "west"), Protocol: proxycfg.TCP}
	west.change(func() {
		west.instances["api"], west.peers = []string{gateway}, map[string]proxycfg.PeerService{"east": to}
	})
	settings := upstreamTo("web", "api")
	settings.Upstreams[0].Peer = "east"
	web := west.start(Config{Settings: settings})
	calls := func() bool {
		got, err := call(web.at["api"], "hello ")
		return err == nil && got == "hello api"
	}
	testkit.Eventually(t, "a call to arrive", calls)

	east.deny("web", true) // the local service
	testkit.Eventually(t, "the intention in the proxy", func() bool {
		api.proxy.authorizer.mu.Lock()
		defer api.proxy.authorizer.mu.Unlock()
		return len(api.proxy.authorizer.rules.Intentions) == 1
	})
	if !calls() {
		t.Error("SAFETY: an intention for the local web denies that of another cluster")
	}
	// The other cluster's roots count only for callers with its server name.
	local := serviceID("api")
	local.TrustDomain = to.TrustDomain
	cert := west.certificate(serviceID("job"), time.Hour)
	conn, err := tls.Dial("tcp", api.at[PublicListener], &tls.Config{ServerName: local.ServerName(""), InsecureSkipVerify: true, Certificates: []tls.Certificate{cert}})
	if err == nil {
		_ = conn.SetDeadline(time.Now().Add(testTimeout))
		if _, err = conn.Read(make([]byte, 1)); err == nil {
			t.Error("a certificate of another cluster counts as one of this cluster")
		}
		_ = conn.Close()
	}

	peer := denial("web", "api")
	peer.SourcePartition, peer.SourcePeer = "", "west"
	east.change(func() { east.intentions = []intention.Intention{peer} })
	testkit.Eventually(t, "a denied call", func() bool { return !calls() })
	east.change(func() { east.intentions = nil })
	testkit.Eventually(t, "an allowed call", calls)
	east.change(func() { east.importers = nil })
	testkit.Eventually(t, "no call after the service is not exported any more", func() bool { return !calls() })
}

// Callers here and in two other clusters, which have equal names, are permitted as the intentions say.
func TestPeer_RandomIntentions(t *testing.T) {
	random := rand.New(rand.NewPCG(11, 12))
	pick := func(of ...string) string { return of[random.IntN(len(of))] }
	api := configentry.Service{Name: "api", Scope: tenancy.Default}
	peers := []proxycfg.Peer{{Name: "east", TrustDomain: "east.consul", Partition: "default"}, {Name: "west", TrustDomain: "west.consul", Partition: "team"}}
	for range 5000 {
		var all []intention.Intention
		for range random.IntN(6) {
			i := intention.Intention{
				SourceName: pick("web", "job", "*"), SourceNS: pick("default", "blue"), SourcePeer: pick("", "east", "west"), Precedence: 9,
				DestinationName: "api", DestinationNS: "default", Action: configentry.Action(pick("allow", "deny")),
			}
			if i.SourceName == "*" {
				i.Precedence = 8
			}
			if i.SourcePeer == "" {
				i.SourcePartition = pick("", "team")
			}
			all = append(all, i)
		}
		from := meshtls.Source{ServiceID: ca.ServiceID{TrustDomain: "own.consul", Datacenter: "dc1", Service: pick("web", "Web", "job", "other"),
			Scope: tenancy.Scope{Partition: pick("default", "team"), Namespace: pick("default", "blue")}}}
		caller := configentry.Service{Name: from.Service, Scope: from.Scope}
		if n := random.IntN(3); n < len(peers) {
			p := &peers[n]
			from = meshtls.Source{ServiceID: p.ServiceID(from.Namespace, from.Service), Peer: p.Name}
			caller.Peer, caller.Partition = p.Name, ""
		}
		for _, defaultAllow := range []bool{true, false} {
			a := newAuthorizer(discard())
			a.setRules(api, proxycfg.Rules{Intentions: all, DefaultAllow: defaultAllow}, peers)
			if got, want := a.authorize(from).Allowed, intention.Evaluate(caller, api, all, defaultAllow).Allowed; got != want {
				t.Fatalf("default allow %v: %+v may call: %v, want %v\nintentions %+v", defaultAllow, caller, got, want, all)
			}
		}
	}
}
