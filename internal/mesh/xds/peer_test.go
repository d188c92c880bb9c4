package xds

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	rbac "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/tier"
)

var (
	east = proxycfg.Peer{Name: "east", RemoteName: "here", TrustDomain: "22222222-2222-3333-4444-555555555555.consul", Datacenter: "dc2", Partition: "default", Roots: []string{"root of east\n"}}
	west = proxycfg.Peer{Name: "west", RemoteName: "us", TrustDomain: "33333333-2222-3333-4444-555555555555.consul", Datacenter: "dc1", Partition: "team", Roots: []string{"root of west\n"}}
)

func importers(s *proxycfg.Snapshot) { s.Importers = []proxycfg.Peer{east, west} }

// byRequest adds the same peers as callers of an HTTP service.
func byRequest(s *proxycfg.Snapshot) {
	importers(s)
	for i := range s.Importers {
		s.Importers[i].Roots, s.Importers[i].ByRequest = nil, true
	}
}

// ofPeer returns an upstream in the cluster east, with a protocol of that cluster's choice.
func ofPeer(protocol string, change ...func(*proxycfg.Upstream)) proxycfg.Upstream {
	return stock(append([]func(*proxycfg.Upstream){func(u *proxycfg.Upstream) {
		u.DestinationPeer, u.Protocol, u.Scope = "east", protocol, tenancy.Default
		u.Remote = map[string]proxycfg.PeerService{"": {Peer: east, Protocol: protocol}}
	}}, change...)...)
}

func fromEast(source string, action configentry.Action, permissions ...configentry.Permission) intention.Intention {
	i := from(source, action, 9, permissions...)
	if i.SourcePeer = "east"; source == "*" {
		i.Precedence = 8
	}
	return i
}

// peerGateway returns a mesh gateway with two peers, to which a service of each protocol is exported.
func peerGateway() *proxycfg.Snapshot {
	s := shop(importers)
	s.Proxy = catalog.Service{Kind: catalog.KindMeshGateway, ID: "mesh-gateway", Service: "mesh-gateway", Port: 8443, Scope: tenancy.Default}
	for i := range s.Importers {
		s.Importers[i].Gateways = []proxycfg.Endpoint{{Address: "10.9.0.1", Port: 8443, Weight: 1, Healthy: true}}
	}
	s.Importers[1].Gateways[0].Address = "nlb.example"
	web := stock(func(u *proxycfg.Upstream) {
		u.Protocol, u.Scope, u.DestinationName, u.LocalBindPort = proxycfg.HTTP, tenancy.Default, "web", 0
	})
	web = chained(web, `{"Kind":"service-router","Name":"web","Routes":[{"Match":{"HTTP":{"PathPrefix":"/v2"}},"Destination":{"Service":"web2",
		"RequestHeaders":{"Set":{"X-Forwarded-Client-Cert":"URI=spiffe://someone","x-a":"b"},"Remove":["x-forwarded-client-cert"]}}}]}`)
	db := stock(func(u *proxycfg.Upstream) {
		u.Protocol, u.Scope, u.DestinationName = proxycfg.TCP, tenancy.Default, "DB"
	})
	s.PeerExports = []proxycfg.PeerExport{{Upstream: db, Peers: []string{"east", "west"}}, {Upstream: web, Peers: []string{"east"}}}
	s.Linked = []proxycfg.LinkedService{{Upstream: proxycfg.Upstream{Scope: tenancy.Default}, Leaf: proxycfg.Leaf{Chain: "leaf of the gateway\n", Key: "key of the gateway\n"}}}
	s.PeerServers = []proxycfg.PeerServers{{ServerName: "server.dc1.peering." + trustDomain, Endpoints: s.Importers[0].Gateways}}
	return s
}

// Callers of another cluster are permitted by its intentions alone, whatever names they have in common with local callers.
func TestPeers_Callers(t *testing.T) {
	s := shop(importers, intended(from("*", configentry.Allow, 8), fromEast("web", configentry.Allow)))
	patterns := func(p *proxycfg.Peer) []string {
		b := (&Part{parent: &Builder{}, Snapshot: s}).forPeer(p)
		return b.callerRules().patterns(b.TrustDomain)
	}
	may := func(p *proxycfg.Peer, uri string) bool {
		for _, text := range patterns(p) {
			if matches(RegexMatcher(text), uri) {
				return true
			}
		}
		return false
	}
	for _, c := range []struct {
		peer *proxycfg.Peer
		uri  string
		want bool
	}{
		{&east, "spiffe://" + east.TrustDomain + "/ns/default/dc/dc2/svc/web", true},
		{&east, "spiffe://" + east.TrustDomain + "/ns/default/dc/dc2/svc/job", false},
		{&east, "spiffe://" + east.TrustDomain + "/ap/other/ns/default/dc/dc2/svc/web", false},
		{&east, "spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/web", false},
		{&west, "spiffe://" + west.TrustDomain + "/ap/team/ns/default/dc/dc1/svc/web", false},
	} {
		if got := may(c.peer, c.uri); got != c.want {
			t.Errorf("%s by the roots of %s: %v", c.uri, c.peer.Name, got)
		}
	}
	s.DefaultAllow, s.Intentions = true, nil
	if uri := "spiffe://" + west.TrustDomain + "/ap/team/ns/default/dc/dc1/svc/web"; !may(&west, uri) || may(&west, strings.Replace(uri, "/ap/team", "", 1)) {
		t.Errorf("the default policy is not for the peered partition alone: %q", patterns(&west))
	}
}

// A request has the identity that a mesh gateway of this cluster has verified, and no other.
func TestPeers_ForgedCaller(t *testing.T) {
	const gateway, hash = "spiffe://" + trustDomain + "/gateway/mesh/dc/dc1", ";Hash=0123456789abcdef"
	element := func(uris ...string) string { return "By=" + gateway + hash + ";URI=" + strings.Join(uris, ";URI=") }
	web, job := "spiffe://"+east.TrustDomain+"/ns/default/dc/dc2/svc/web", "spiffe://"+east.TrustDomain+"/ns/default/dc/dc2/svc/job"
	other := "spiffe://" + west.TrustDomain + "/ap/team/ns/default/dc/dc1/svc/web"
	appended := ",By=spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/shop" + hash + `;Cert="x";Subject="";URI=` + gateway
	for _, allow := range []bool{false, true} {
		s := shop(importers, configured("protocol", "http"), intended(from("*", configentry.Allow, 8), fromEast("web", configentry.Allow)))
		if s.DefaultAllow = allow; allow {
			s.Intentions = []intention.Intention{fromEast("job", configentry.Deny)}
		}
		for _, c := range []struct {
			name, direct, header string
			want                 bool
		}{
			{"through the gateway", gateway, element(web) + appended, true},
			{"a denied caller", gateway, element(job) + appended, false},
			{"a caller of the same name elsewhere", gateway, element(other) + appended, allow},
			{"a header of the caller itself", "spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/bad", element(web) + appended, true}, // by its own name
			{"no header", gateway, strings.TrimPrefix(appended, ","), false},
			{"a second hop", gateway, element(job) + "," + element(web) + appended, false},
			{"two names", gateway, element(web, job) + appended, false},
			{"a name with the end of an element", gateway, element(web+",By=x", job) + appended, false},
			{"an unknown cluster", gateway, element("spiffe://x.consul/ns/default/dc/dc2/svc/web") + appended, false},
		} {
			r := request{uri: c.direct, headers: map[string]string{"x-forwarded-client-cert": c.header}, path: "/", method: "GET"}
			if got := allows(rules(s), r); got != c.want {
				t.Errorf("%s, default %v: %v", c.name, allow, got)
			}
		}
	}
}

// Envoy decides about callers here and in two other clusters, which have equal names, as the intentions say.
func TestPeers_RandomIntentions(t *testing.T) {
	tier.In(t, "ci:long")
	random := rand.New(rand.NewPCG(9, 10))
	for range 10000 {
		all := randomIntentions(random, nil)
		for _, peer := range []string{"east", "west"} {
			for _, i := range randomIntentions(random, nil) {
				if i.SourcePartition == "" {
					i.SourcePeer = peer
					all = append(all, i)
				}
			}
		}
		caller, uri := randomCaller(random)
		var peer *proxycfg.Peer // of the caller
		if n := random.IntN(3); n < 2 {
			peer = []*proxycfg.Peer{&east, &west}[n]
			id := peer.ServiceID(caller.Namespace, caller.Name)
			caller.Peer, caller.Partition, uri = peer.Name, "", id.URI().String()
		}
		for _, defaultAllow := range []bool{true, false} {
			want := intention.Evaluate(caller, ourselves, all, defaultAllow).Allowed
			policy := func(s *proxycfg.Snapshot) { s.DefaultAllow = defaultAllow }
			fail := func(what string, got bool) {
				if got != want {
					t.Fatalf("%s, default allow %v: %+v may call: %v, want %v\nintentions %+v", what, defaultAllow, caller, got, want, all)
				}
			}
			b := &Part{parent: &Builder{}, Snapshot: shop(importers, intended(all...), policy)}
			metadata := b.ruleMetadata()
			if peer != nil {
				b = b.forPeer(peer)
			}
			fail(
				"a handshake",
				slices.ContainsFunc(b.callerRules().patterns(b.TrustDomain), func(p string) bool { return matches(RegexMatcher(p), uri) }),
			)
			fail("a connection", admits(b.connectionRules(true), uri, metadata.FilterMetadata[b.metadataKey()].AsMap()))
			r := request{uri: uri, path: "/", method: "GET", headers: map[string]string{}}
			if peer != nil {
				gateway := ca.MeshGatewayID(trustDomain, "dc1", "default").URI().String()
				r.uri, r.headers[headerClientCert] = gateway, "By="+gateway+";Hash=00;URI="+uri+",By=spiffe://shop;Hash=00;URI="+gateway
			}
			fail("a request", allows(rules(shop(byRequest, configured("protocol", "http"), intended(all...), policy)), r))
		}
	}
}

// admits reports whether an open connection may go on.
func admits(rules *rbac.RBAC, uri string, metadata map[string]any) bool {
	matches := false
	for _, p := range rules.Policies {
		matches = matches || slices.ContainsFunc(p.Principals, request{uri: uri}.is) && evaluate(p.Condition, uri, metadata).(bool)
	}
	return matches == (rules.Action == rbac.RBAC_ALLOW)
}

// The listener admits mesh gateways before there is a peer, and the rules deny them.
func TestPeers_GatewayWithoutPeers(t *testing.T) {
	s := shop(configured("protocol", "http"))
	s.DefaultAllow, s.Intentions = true, nil
	all := (&Builder{ForPeers: true}).newBuilder(s).rules()
	for uri, want := range map[string]bool{
		ca.MeshGatewayID(trustDomain, "dc1", "default").URI().String(): false, "spiffe://" + trustDomain + "/ns/default/dc/dc1/svc/web": true,
	} {
		if got := allows(all, request{uri: uri, path: "/", method: "GET"}); got != want {
			t.Errorf("SAFETY: allows(%s) = %v, want %v", uri, got, want)
		}
	}
}
