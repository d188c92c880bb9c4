package builtinproxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/testkit"
)

// startMeshGateway runs a mesh gateway with a fixed snapshot, and returns its address.
func startMeshGateway(t *testing.T, s *proxycfg.Snapshot) string {
	t.Helper()
	settings, err := FromRegistration(&api.AgentService{Kind: api.ServiceKindMeshGateway, Service: "gateway", Address: "127.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	listening := make(chan string, 1)
	p := New(Config{Settings: settings, Fixed: true, Log: discard(), Listening: func(_, address string) { listening <- address }})
	if err := p.SetSnapshot(s); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return <-listening
}

func endpoint(address string) []proxycfg.Endpoint {
	at := netip.MustParseAddrPort(address)
	return []proxycfg.Endpoint{{Address: at.Addr().String(), Port: int(at.Port()), Weight: 1, Healthy: true}}
}

// A mesh gateway forwards calls for an exported service, and those for another partition to its gateways.
func TestMeshGateway_Call(t *testing.T) {
	p := newProxyPair(t)
	base := proxycfg.Snapshot{Datacenter: "dc1", TrustDomain: clusterID + ".consul", Proxy: catalog.Service{Kind: catalog.KindMeshGateway, Scope: tenancy.Default}}
	near := base
	near.Upstreams = []proxycfg.Upstream{{Upstream: catalog.Upstream{DestinationName: "API"}, Scope: tenancy.Default, Endpoints: endpoint(p.api.at[PublicListener])}}
	far := base
	far.Gateways = map[string]proxycfg.Endpoints{"default": {List: endpoint(startMeshGateway(t, &near))}}
	through := startMeshGateway(t, &far)
	p.agent.change(func() { p.agent.instances["api"] = []string{through} })
	testkit.Eventually(t, "a call through both gateways", func() bool {
		got, err := call(p.web.at["api"], "hello ")
		return err == nil && got == "hello api"
	})
}

// A client without a known server name is disconnected, as is one that sends something other than TLS.
func TestMeshGateway_UnknownDestination(t *testing.T) {
	at := startMeshGateway(t, &proxycfg.Snapshot{Datacenter: "dc1", TrustDomain: clusterID + ".consul", Proxy: catalog.Service{Kind: catalog.KindMeshGateway, Scope: tenancy.Default}})
	if conn, err := tls.Dial("tcp", at, &tls.Config{ServerName: "api.default.dc1.internal." + clusterID + ".consul", InsecureSkipVerify: true}); err == nil {
		_ = conn.Close()
		t.Error("a connection to nowhere is accepted")
	}
	conn, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = conn.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
	_ = conn.SetReadDeadline(time.Now().Add(testTimeout))
	if n, err := conn.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Errorf("%d bytes, %v", n, err)
	}
}
