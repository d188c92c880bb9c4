//go:build ci || release

package integration

import (
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// team is a partition.
const team = "team"

// teamProxy registers a proxy or gateway of the partition, only in the catalog, and starts its Envoy.
func (m *meshAgent) teamProxy(s *api.AgentService) {
	m.Helper()
	s.Address, s.Partition = "127.0.0.1", team
	_, err := m.client.Catalog().Register(&api.CatalogRegistration{Node: "task", Address: "127.0.0.1", Partition: team, Service: s}, nil)
	m.must(err)
	m.envoy(envoyconfig.Bootstrap{ID: s.ID, Cluster: s.Service, Partition: team, NodeName: "task", Token: management})
}

func TestEnvoy_MeshGatewayToAnotherPartition(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t)
	_, _, err := m.client.Partitions().Create(m.ctx, &api.Partition{Name: team}, nil)
	m.must(err)
	to := []api.ServiceConsumer{{Partition: "default"}}
	m.write(&api.ExportedServicesConfigEntry{Name: team, Partition: team, Services: []api.ExportedService{{Name: "api", Consumers: to}, {Name: "mesh-gateway", Consumers: to}}})
	m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "api", Partition: team,
		Sources: []*api.SourceIntention{{Name: "web", Partition: "default", Action: api.IntentionActionAllow}}})

	direct, there, here := freePort(t), freePort(t), freePort(t)
	m.teamProxy(&api.AgentService{Kind: api.ServiceKindConnectProxy, ID: "api-proxy", Service: "api-proxy", Port: direct,
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "api", LocalServicePort: greetingServer(t)}})
	m.teamProxy(&api.AgentService{Kind: api.ServiceKindMeshGateway, ID: "mesh-gateway", Service: "mesh-gateway", Port: there})
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Kind: api.ServiceKindMeshGateway, Name: "mesh-gateway", Address: "127.0.0.1", Port: here}))
	m.envoy(envoyconfig.Bootstrap{ID: "mesh-gateway", Cluster: "mesh-gateway", Token: management})

	var upstreams []api.Upstream
	ports := map[api.MeshGatewayMode]int{}
	for _, mode := range []api.MeshGatewayMode{api.MeshGatewayModeNone, api.MeshGatewayModeRemote, api.MeshGatewayModeLocal} {
		ports[mode] = freePort(t)
		upstreams = append(upstreams, api.Upstream{DestinationName: "api", DestinationPartition: team, LocalBindPort: ports[mode], MeshGateway: api.MeshGatewayConfig{Mode: mode}})
	}
	admin := map[api.MeshGatewayMode]string{}
	for i, u := range upstreams { // a sidecar has a single cluster per service
		admin[u.MeshGateway.Mode] = m.sidecarOf(api.AgentServiceRegistration{ID: string(u.MeshGateway.Mode), Name: "web", Port: 1}, freePort(t), api.AgentServiceConnectProxyConfig{Upstreams: upstreams[i : i+1]}).admin
	}
	for mode, port := range ports {
		testkit.Eventually(t, "web calls api with mode "+string(mode), func() bool { _, first := greeting(t, onLoopback(port)); return first == "hello" })
	}
	caller := &http.Client{Timeout: soon}
	for mode, port := range map[api.MeshGatewayMode]int{api.MeshGatewayModeNone: direct, api.MeshGatewayModeRemote: there, api.MeshGatewayModeLocal: here} {
		if text := responseOf(caller, "http://"+admin[mode]+"/clusters"); !strings.Contains(text, "::"+onLoopback(port)+"::") {
			t.Errorf("with mode %s web does not connect to port %d:\n%s", mode, port, text)
		}
	}
}
