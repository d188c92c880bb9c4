//go:build ci || release

package integration

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// peeredMesh is a cluster with a mesh gateway. A test writes what the stream between clusters would.
type peeredMesh struct {
	*meshAgent
	name    string
	server  *server
	gateway int // port
}

func startPeered(t *testing.T, name string, change ...func(*config.Config)) *peeredMesh {
	t.Helper()
	cfg := testConfig(t)
	cfg.ConnectEnabled, cfg.PeeringEnabled, cfg.Ports.GRPC = true, true, freePort(t)
	for _, f := range change {
		f(&cfg)
	}
	s := startInspected(t, cfg, func(s agent.ServerParts) { s.Peerings.FailingAfter = time.Hour }) // there are no heartbeats
	m := &peeredMesh{meshAgent: dialMesh(t, cfg, s.log), name: name, server: s, gateway: freePort(t)}
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Kind: api.ServiceKindMeshGateway, Name: "mesh-gateway", Address: "127.0.0.1", Port: m.gateway}))
	return m
}

func (m *peeredMesh) propose(c fsm.Command) {
	m.Helper()
	_, err := m.server.Raft.Propose(m.ctx, c)
	m.must(err)
}

// knows writes the peering to another cluster.
func (m *peeredMesh) knows(other *peeredMesh) {
	m.Helper()
	roots, _, err := other.client.Connect().CARoots(nil)
	m.must(err)
	p := peering.Peering{ID: "id-" + other.name, Name: other.name, Scope: tenancy.Default, State: peering.Active, Remote: peering.Remote{
		Datacenter: "dc1", Partition: "default", PeerName: m.name, TrustDomain: roots.TrustDomain, Gateways: []peering.Address{{Host: "localhost", Port: other.gateway}},
	}}
	for _, r := range roots.Roots {
		p.Remote.Roots = append(p.Remote.Roots, r.RootCertPEM)
	}
	old, err := m.server.Store.Read().Peering(nil, "default", other.name)
	m.must(err)
	c := fsm.PeeringSet{Peering: p}
	if old != nil {
		c.IfIndex = old.ModifyIndex
	}
	m.propose(c)
}

// imports writes a service that another cluster exports.
func (m *peeredMesh) imports(other *peeredMesh, service, protocol, status string) {
	m.Helper()
	m.propose(fsm.ImportSet{
		Peering: "id-" + other.name, Import: peering.Import{Name: service, Scope: tenancy.Default, Protocol: protocol, Revision: "1"},
		Nodes:     []catalog.Node{{Node: "n1", Address: "10.0.0.1"}},
		Instances: []catalog.Instance{{Node: "n1", Service: catalog.Service{ID: service, Service: service, Port: 80, Scope: tenancy.Default, Weights: catalog.DefaultWeights}}},
		Checks:    []catalog.Check{{Node: "n1", CheckID: service, Name: service, Status: status, ServiceID: service, Scope: tenancy.Default}},
	})
}

// exports writes the exported-services: services to all peers.
func (m *peeredMesh) exports(peers []string, services ...string) {
	m.Helper()
	e := &api.ExportedServicesConfigEntry{Name: "default"}
	for _, s := range services {
		x := api.ExportedService{Name: s}
		for _, p := range peers {
			x.Consumers = append(x.Consumers, api.ServiceConsumer{Peer: p})
		}
		e.Services = append(e.Services, x)
	}
	m.write(e)
}

// allow writes the intentions of a service: callers are "peer/service", and have an action or permissions.
func (m *peeredMesh) intend(service string, sources ...*api.SourceIntention) {
	m.Helper()
	m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: service, Sources: sources})
}

func fromPeer(peer, name string, action api.IntentionAction, permissions ...*api.IntentionPermission) *api.SourceIntention {
	return &api.SourceIntention{Name: name, Peer: peer, Action: action, Permissions: permissions}
}

// startGateway runs the mesh gateway.
func (m *peeredMesh) startGateway(builtIn bool) {
	m.Helper()
	if builtIn {
		m.runBuiltIn("mesh-gateway", "mesh-gateway")
		return
	}
	m.envoy(envoyconfig.Bootstrap{ID: "mesh-gateway", Cluster: "mesh-gateway", Token: management})
}

// caller runs a sidecar of a service with a peer's service as upstream, and returns where.
func (m *peeredMesh) caller(builtIn bool, name string, other *peeredMesh, service string, mode api.MeshGatewayMode) string {
	m.Helper()
	port := freePort(m.T)
	u := api.Upstream{DestinationName: service, DestinationPeer: other.name, LocalBindPort: port, MeshGateway: api.MeshGatewayConfig{Mode: mode}}
	if builtIn {
		m.builtIn(name, 1, u)
	} else {
		m.sidecar(name, 1, u)
	}
	return onLoopback(port)
}

// Connections from other clusters are encrypted from sidecar to sidecar.
func TestPeers_TCP(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	for _, builtIn := range []bool{true, false} {
		t.Run(fmt.Sprintf("built-in proxy %v", builtIn), func(t *testing.T) {
			if !builtIn {
				realenvoy.Path(t)
			}
			callByTCP(t, builtIn)
		})
	}
}

func callByTCP(t *testing.T, builtIn bool) {
	shop, east, west := startPeered(t, "shop"), startPeered(t, "east"), startPeered(t, "west")
	allowed := []*api.SourceIntention{fromPeer("east", "web", api.IntentionActionAllow), fromPeer("east", "job", api.IntentionActionAllow)}
	shop.intend("api", allowed...) // before the peering exists
	shop.exports([]string{"east", "west"}, "api")
	if builtIn {
		shop.builtIn("api", greetingServer(t))
	} else {
		shop.sidecar("api", greetingServer(t))
	}
	shop.startGateway(builtIn)
	east.startGateway(builtIn)
	for _, m := range []*peeredMesh{east, west} {
		m.knows(shop)
		m.imports(shop, "api", "tcp", catalog.Passing)
		shop.knows(m)
	}
	remote, local := east.caller(builtIn, "web", shop, "api", api.MeshGatewayModeRemote), east.caller(builtIn, "job", shop, "api", api.MeshGatewayModeLocal)
	denied := west.caller(builtIn, "web", shop, "api", "")

	calls := func(at, want string) {
		t.Helper()
		testkit.Eventually(t, at+" answers "+want, func() bool { _, first := greeting(t, at); return first == want })
	}
	calls(remote, "hello")
	calls(local, "hello")
	if _, first := greeting(t, denied); first != "" {
		t.Errorf("a caller of the same name in another cluster gets %q", first)
	}
	open, _ := greeting(t, remote)

	for _, m := range []*peeredMesh{east, shop} {
		m.rotateRoots()
	}
	east.knows(shop)
	shop.knows(east)
	calls(remote, "hello")
	if !echoes(open) {
		t.Error("a rotation of the roots closes connections")
	}

	shop.intend("api", fromPeer("west", "web", api.IntentionActionAllow), fromPeer("east", "web", api.IntentionActionDeny))
	testkit.Eventually(t, "an open connection of a denied caller is closed", func() bool { return !echoes(open) })
	calls(denied, "hello")
	if _, first := greeting(t, remote); first != "" {
		t.Errorf("SAFETY: a denied caller gets %q", first)
	}
	shop.exports([]string{"east"}, "api")
	calls(denied, "")
}

// A peer takes over without a local instance, and gives back as soon as no imported instance is healthy.
func TestPeers_Failover(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	for _, builtIn := range []bool{true, false} {
		t.Run(fmt.Sprintf("built-in proxy %v", builtIn), func(t *testing.T) {
			if !builtIn {
				realenvoy.Path(t)
			}
			shop, east := startPeered(t, "shop"), startPeered(t, "east")
			shop.intend("api", fromPeer("east", "*", api.IntentionActionAllow))
			east.setIntention("*", "*", api.IntentionActionAllow)
			shop.exports([]string{"east"}, "api")
			shop.builtIn("api", greetingServer(t))
			shop.startGateway(builtIn)
			east.builtIn("spare", serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) { _, _ = io.WriteString(c, "spare") }).(*net.TCPAddr).Port)
			shop.knows(east)
			east.knows(shop)
			east.imports(shop, "api", "tcp", catalog.Passing)
			east.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "redirected", Redirect: &api.ServiceResolverRedirect{Service: "api", Peer: "shop"}})
			east.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "lost", Failover: map[string]api.ServiceResolverFailover{
				"*": {Targets: []api.ServiceResolverFailoverTarget{{Service: "api", Peer: "shop"}, {Service: "spare"}}}}})
			ports := []int{freePort(t), freePort(t)}
			upstreams := []api.Upstream{{DestinationName: "redirected", LocalBindPort: ports[0]}, {DestinationName: "lost", LocalBindPort: ports[1]}}
			if builtIn {
				east.builtIn("web", 1, upstreams...)
			} else {
				east.sidecar("web", 1, upstreams...)
			}
			calls := func(what string, port int, want string) {
				t.Helper()
				testkit.Eventually(t, what, func() bool { _, first := greeting(t, onLoopback(port)); return first == want })
			}
			calls("a redirect leads to the peer", ports[0], "hello")
			calls("the peer takes over", ports[1], "hello")
			east.imports(shop, "api", "tcp", catalog.Critical)
			calls("the next target takes over", ports[1], "spare")
			east.imports(shop, "api", "tcp", catalog.Passing)
			calls("the peer takes over again", ports[1], "hello")
		})
	}
}

func (m *peeredMesh) rotateRoots() {
	m.Helper()
	config, _, err := m.client.Connect().CAGetConfig(nil)
	m.must(err)
	config.Config["PrivateKeyBits"] = 384
	_, err = m.client.Connect().CASetConfig(config, nil)
	m.must(err)
}

// Requests of other clusters are distributed by the config entries of the exporter, and permitted by their callers.
func TestEnvoyPeers_HTTP(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	shop, east, west := startPeered(t, "shop"), startPeered(t, "east"), startPeered(t, "west")
	for _, name := range []string{"api", "api-v2"} {
		shop.setProtocol(name, "http")
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, name) }))
		t.Cleanup(s.Close)
		shop.sidecar(name, s.Listener.Addr().(*net.TCPAddr).Port)
		shop.intend(name,
			fromPeer("east", "web", "",
				&api.IntentionPermission{Action: api.IntentionActionDeny, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/admin"}},
				&api.IntentionPermission{Action: api.IntentionActionAllow, HTTP: &api.IntentionHTTPPermission{PathPrefix: "/"}}),
			&api.SourceIntention{Name: "*", Action: api.IntentionActionAllow}) // only for callers in the cluster
	}
	shop.write(&api.ServiceRouterConfigEntry{Kind: api.ServiceRouter, Name: "api", Routes: []api.ServiceRoute{{
		Match: &api.ServiceRouteMatch{HTTP: &api.ServiceRouteHTTPMatch{PathPrefix: "/v2"}}, Destination: &api.ServiceRouteDestination{Service: "api-v2"},
	}}})
	shop.exports([]string{"east", "west"}, "api")
	shop.startGateway(false)
	for _, m := range []*peeredMesh{east, west} {
		m.knows(shop)
		m.imports(shop, "api", "http", catalog.Passing)
		shop.knows(m)
	}
	allowed, denied := east.caller(false, "web", shop, "api", ""), west.caller(false, "web", shop, "api", "")
	call := func(at, path, header string) string {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+at+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if header != "" {
			r.Header.Set("X-Forwarded-Client-Cert", header)
		}
		client := http.Client{Timeout: soon}
		answer, err := client.Do(r)
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body)
		return fmt.Sprintf("%d %.20s", answer.StatusCode, text)
	}
	expect := func(at, path, want string) {
		t.Helper()
		last := ""
		testkit.Eventually(t, path+" answers "+want, func() bool { last = call(at, path, ""); return strings.HasPrefix(last, want) })
	}
	expect(allowed, "/", "200 api")
	expect(allowed, "/v2", "200 api-v2")
	expect(allowed, "/admin", "403 RBAC")
	expect(denied, "/", "403 RBAC")
	roots, _, err := east.client.Connect().CARoots(nil)
	east.must(err)
	own, _, err := shop.client.Connect().CARoots(nil)
	shop.must(err)
	forged := "By=spiffe://" + own.TrustDomain + "/gateway/mesh/dc/dc1;Hash=00;URI=spiffe://" + roots.TrustDomain + "/ns/default/dc/dc1/svc/web"
	if got := call(denied, "/", forged); !strings.HasPrefix(got, "403") {
		t.Errorf("a caller with the identity of another one in a header gets %s", got)
	}
	near := freePort(t)
	shop.sidecar("near", 1, api.Upstream{DestinationName: "api", LocalBindPort: near})
	expect(onLoopback(near), "/admin", "200 api")
	shop.intend("api", &api.SourceIntention{Name: "near", Action: api.IntentionActionDeny})
	expect(onLoopback(near), "/", "403")
	if got := call(onLoopback(near), "/", forged); !strings.HasPrefix(got, "403") {
		t.Errorf("a caller in the cluster with the identity of a peer's in a header gets %s", got)
	}
	shop.intend("api", fromPeer("west", "web", api.IntentionActionAllow))
	expect(denied, "/", "200 api")
	expect(allowed, "/", "403")
	east.rotateRoots()
	shop.knows(east)
	shop.intend("api", fromPeer("east", "*", api.IntentionActionAllow))
	expect(allowed, "/", "200 api")
}

// A cluster signs any certificate that it likes, and still its callers are not those of another cluster.
func TestEnvoyPeers_ForgedCertificate(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	const eastDomain, westDomain = "22222222-2222-3333-4444-555555555555.consul", "33333333-2222-3333-4444-555555555555.consul"
	shop := startPeered(t, "shop")
	shop.setProtocol("api", "http")
	shop.intend("api", fromPeer("east", "web", api.IntentionActionAllow), fromPeer("west", "job", api.IntentionActionAllow))
	shop.exports([]string{"east", "west"}, "api")
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "api") }))
	t.Cleanup(s.Close)
	shop.sidecar("api", s.Listener.Addr().(*net.TCPAddr).Port)
	shop.startGateway(false)
	root := testkit.Certificate(t, x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil)
	text, _ := testkit.PEM(t, root)
	for name, domain := range map[string]string{"east": eastDomain, "west": westDomain} {
		shop.propose(fsm.PeeringSet{Peering: peering.Peering{ID: name, Name: name, Scope: tenancy.Default, State: peering.Active, Remote: peering.Remote{
			Datacenter: "dc1", Partition: "default", PeerName: "shop", TrustDomain: domain, Roots: []string{text},
		}}})
	}
	own, _, err := shop.client.Connect().CARoots(nil)
	shop.must(err)
	api := ca.ServiceID{TrustDomain: own.TrustDomain, Service: "api", Scope: tenancy.Default}
	call := func(uris ...string) (status int, err error) {
		template := x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
		for _, text := range uris {
			uri, err := url.Parse(text)
			shop.must(err)
			template.URIs = append(template.URIs, uri)
		}
		client := http.Client{Timeout: soon, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
			ServerName: api.PeerServerName("west"), InsecureSkipVerify: true, Certificates: []tls.Certificate{*testkit.Certificate(t, template, root)},
		}}}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+onLoopback(shop.gateway), nil)
		shop.must(err)
		answer, err := client.Do(r)
		if err != nil {
			return 0, err
		}
		return answer.StatusCode, answer.Body.Close()
	}
	web, job := "spiffe://"+eastDomain+"/ns/default/dc/dc1/svc/web", "spiffe://"+westDomain+"/ns/default/dc/dc1/svc/job"
	testkit.Eventually(t, "a permitted caller gets an answer", func() bool { status, _ := call(job); return status == http.StatusOK })
	for _, uris := range [][]string{{web}, {web, job}, {web + ",x", job}, {web + `,"`, job}, {job + ";URI=" + web}} {
		if status, err := call(uris...); status == http.StatusOK {
			t.Errorf("a caller with the names %q gets an answer, %v", uris, err)
		}
	}
}
