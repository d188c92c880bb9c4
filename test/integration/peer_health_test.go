//go:build ci || release

package integration

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// startStreaming starts a cluster whose peerings have real streams, which fail after two seconds.
func startStreaming(t *testing.T, name string) *peeredMesh {
	t.Helper()
	m := startPeered(t, name, func(c *config.Config) { c.PeeringEnabled, c.Ports.GRPCTLS = true, freePort(t) })
	streams := m.server.Peerings
	streams.Heartbeat, streams.FailingAfter, streams.LastRetry = 200*time.Millisecond, 2*time.Second, 100*time.Millisecond
	testkit.Eventually(t, "the mesh CA", func() bool { return m.server.serverName() != "" })
	return m
}

// dials peers m with another cluster, and returns the forwarder of the stream.
func (m *peeredMesh) dials(other *peeredMesh) *forwarder {
	m.Helper()
	f := newForwarder(m.T, other.server.peeringAddress())
	request := api.PeeringGenerateTokenRequest{PeerName: m.name, ServerExternalAddresses: []string{f.Addr().String()}}
	token, _, err := other.client.Peerings().GenerateToken(m.ctx, request, nil)
	m.must(err)
	_, _, err = m.client.Peerings().Establish(m.ctx, api.PeeringEstablishRequest{PeerName: other.name, PeeringToken: token.PeeringToken}, nil)
	m.must(err)
	return f
}

// Calls go to the first member of a group whose gateway and sidecars are healthy, and at last to one that does not answer.
func TestPeers_HealthOfPath(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	for _, builtIn := range []bool{true, false} {
		t.Run(fmt.Sprintf("built-in proxy %v", builtIn), func(t *testing.T) {
			if !builtIn {
				realenvoy.Path(t)
			}
			here, east, north := startStreaming(t, "here"), startStreaming(t, "east"), startStreaming(t, "north")
			for _, m := range []*peeredMesh{east, north} {
				m.intend("api", fromPeer("here", "web", api.IntentionActionAllow))
				m.exports([]string{"here"}, "*")
				m.builtIn("api", serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) { _, _ = io.WriteString(c, m.name[:4]+".") }).(*net.TCPAddr).Port)
				m.startGateway(true)
			}
			here.dials(east)
			toNorth := here.dials(north)
			here.group("default", api.SamenessGroupMember{Peer: "east"}, api.SamenessGroupMember{Peer: "north"})
			port := freePort(t)
			if upstream := (api.Upstream{DestinationName: "api", LocalBindPort: port}); builtIn {
				here.builtIn("web", 1, upstream)
			} else {
				here.sidecar("web", 1, upstream)
			}
			calls := func(what, want string) {
				t.Helper()
				testkit.Eventually(t, what, func() bool { _, first := greeting(t, onLoopback(port)); return first == want })
			}
			calls("the first member answers", "east.")
			for _, id := range []string{"mesh-gateway", "api-sidecar-proxy"} {
				east.must(east.client.Agent().EnableServiceMaintenance(id, "test"))
				calls("the next member answers while "+id+" is critical", "nort.")
				east.must(east.client.Agent().DisableServiceMaintenance(id))
				calls("the first member answers after "+id+" has recovered", "east.")
			}
			toNorth.set(true)
			testkit.Eventually(t, "the instance of the silent peer is critical", func() bool {
				rows, _, err := here.client.Health().Service("api", "", false, &api.QueryOptions{Peer: "north"})
				return err == nil && len(rows) == 1 && rows[0].Checks.AggregatedStatus() == api.HealthCritical
			})
			east.must(east.client.Agent().EnableServiceMaintenance("api", "test"))
			calls("the silent peer is the last resort", "nort.")
		})
	}
}

// A splitter has no instances, and its protocol reaches the peer all the same.
func TestEnvoyPeers_ExportedSplitter(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	here, shop := startStreaming(t, "here"), startStreaming(t, "shop")
	shop.setProtocol("api", "http")
	shop.setProtocol("api-v1", "http")
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(s.Close)
	shop.sidecar("api-v1", s.Listener.Addr().(*net.TCPAddr).Port)
	shop.intend("api-v1", fromPeer("here", "web", api.IntentionActionAllow))
	shop.write(&api.ServiceSplitterConfigEntry{
		Kind: api.ServiceSplitter, Name: "api", Splits: []api.ServiceSplit{{Weight: 100, Service: "api-v1"}},
	})
	shop.exports([]string{"here"}, "api")
	shop.startGateway(false)
	here.dials(shop)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+here.caller(false, "web", shop, "api", ""), nil)
	here.must(err)
	client := http.Client{Timeout: soon, Transport: &http.Transport{DisableKeepAlives: true}}
	testkit.Eventually(t, "the splitter's target answers", func() bool {
		response, err := client.Do(r)
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
}
