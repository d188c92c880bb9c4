//go:build ci || release

package integration

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// namedTCPServer starts a TCP server that sends name, and returns its port.
func namedTCPServer(t *testing.T, name string) int {
	return serveTCP(t, "tcp", onLoopback(0), func(c net.Conn) { _, _ = io.WriteString(c, name) }).(*net.TCPAddr).Port
}

// nameAt returns the data sent by a server.
func nameAt(address string) string {
	c, err := net.DialTimeout("tcp", address, soon)
	if err != nil {
		return ""
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(soon))
	text, _ := io.ReadAll(c)
	return string(text)
}

// A service can have the same name as a subset of another service.
func TestEnvoy_ServiceNamedLikeASubset(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	m := startMesh(t, func(c *config.Config) { c.DefaultIntentionPolicy = "allow" })
	_, _, err := m.client.Partitions().Create(m.ctx, &api.Partition{Name: team}, nil)
	m.must(err)
	consumers := []api.ServiceConsumer{{Partition: "default"}}
	m.write(&api.ExportedServicesConfigEntry{Name: team, Partition: team, Services: []api.ExportedService{
		{Name: "api", Consumers: consumers}, {Name: "v1.api", Consumers: consumers}, {Name: "mesh-gateway", Consumers: consumers},
	}})
	there := freePort(t)
	m.teamProxy(&api.AgentService{Kind: api.ServiceKindMeshGateway, ID: "mesh-gateway", Service: "mesh-gateway", Port: there})

	m.write(&api.TerminatingGatewayConfigEntry{Kind: api.TerminatingGateway, Name: "out", Services: []api.LinkedService{{Name: "db"}, {Name: "v1.db"}}})
	ports := map[string]int{}
	var upstreams []api.Upstream
	for _, name := range []string{"api", "v1.api"} {
		m.sidecar(name, namedTCPServer(t, name))
		m.teamProxy(&api.AgentService{Kind: api.ServiceKindConnectProxy, ID: name + "-proxy", Service: name + "-proxy", Port: freePort(t),
			Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: name, LocalServicePort: namedTCPServer(t, "team/"+name)}})
		ports[name], ports["team/"+name] = freePort(t), freePort(t)
		upstreams = append(upstreams, api.Upstream{DestinationName: name, LocalBindPort: ports[name]}, api.Upstream{
			DestinationName: name, DestinationPartition: team, LocalBindPort: ports["team/"+name], MeshGateway: api.MeshGatewayConfig{Mode: api.MeshGatewayModeRemote},
		})
	}
	for _, name := range []string{"db", "v1.db"} {
		m.outside(name, "127.0.0.1", namedTCPServer(t, name))
		ports[name] = freePort(t)
		upstreams = append(upstreams, api.Upstream{DestinationName: name, LocalBindPort: ports[name]})
	}
	for _, partition := range []string{"", team} {
		m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "api", Partition: partition, DefaultSubset: "v1", Subsets: map[string]api.ServiceResolverSubset{"v1": {}}})
	}
	m.write(&api.ServiceResolverConfigEntry{Kind: api.ServiceResolver, Name: "db", DefaultSubset: "v1", Subsets: map[string]api.ServiceResolverSubset{"v1": {}}})
	m.must(m.client.Agent().ServiceRegister(&api.AgentServiceRegistration{Kind: api.ServiceKindTerminatingGateway, Name: "out", Address: "127.0.0.1", Port: freePort(t)}))
	m.envoy(envoyconfig.Bootstrap{ID: "out", Cluster: "out", Token: management})
	m.sidecar("web", 1, upstreams...)
	for name, port := range ports {
		var got string
		testkit.Eventually(t, "web calls "+name, func() bool { got = nameAt(onLoopback(port)); return got != "" })
		for range 5 {
			if got != name {
				t.Errorf("a call of %s goes to %s", name, got)
				break
			}
			got = nameAt(onLoopback(port))
		}
	}
}
