//go:build ci || release

package integration

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc/codes"

	"github.com/lictor/lictor/test/support/xdsreader"

	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// taskNode is the node of every task in a cluster of ECS.
const taskNode = "arn:aws:ecs:eu-west-1:123456789012:cluster/shop"

// registerTask registers an instance as a task without an agent does.
func (m *meshAgent) registerTask(s *api.AgentService) {
	m.Helper()
	var err error
	testkit.Eventually(m, "a leader for the registration", func() bool {
		_, err = m.client.Catalog().Register(&api.CatalogRegistration{
			Node: taskNode, NodeMeta: map[string]string{"synthetic-node": "true"}, Address: "10.0.0.7", SkipNodeUpdate: true, Service: s,
		}, nil)
		return err == nil || !strings.Contains(err.Error(), "leader")
	})
	m.must(err)
}

func TestXDS_ProxyInTheCatalog(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	token := m.token()
	r := m.read(xdsreader.Proxy{ID: "web-1-sidecar-proxy", Node: taskNode, Token: token.SecretID})
	sidecar := &api.AgentService{
		Kind: api.ServiceKindConnectProxy, ID: "web-1-sidecar-proxy", Service: "web-sidecar-proxy", Address: "10.0.0.7", Port: 20000,
		Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "web", DestinationServiceID: "web-1", LocalServicePort: 8080,
			Upstreams: []api.Upstream{{DestinationName: "api", LocalBindPort: 9191}}},
	}
	m.sees(r, "the configuration, once the proxy is registered", func() { m.registerTask(sidecar) }, configured)
	m.sees(r, "an instance", func() { m.instance("10.0.0.1", api.HealthPassing) }, located("10.0.0.1 HEALTHY"))
	m.sees(r, "another upstream", func() {
		sidecar.Proxy.Upstreams[0].DestinationName = "db"
		m.registerTask(sidecar)
	}, func(s xdsreader.State) bool { return s.Listeners["db:127.0.0.1:9191"] != nil && len(s.Listeners) == 2 })
	m.registerTask(&api.AgentService{ID: "api-1", Service: "api", Port: 8080})
	sidecar.ID, sidecar.Service, sidecar.Proxy.DestinationServiceName = "api-1-sidecar-proxy", "api-sidecar-proxy", "api"
	m.registerTask(sidecar)
	m.endsWith(m.read(xdsreader.Proxy{ID: sidecar.ID, Node: taskNode, Token: token.SecretID}), codes.PermissionDenied, "api")
	m.endsWith(m.read(xdsreader.Proxy{ID: "api-1", Node: taskNode, Token: management}), codes.InvalidArgument,
		"the service ID does not belong to a proxy")
}

// Envoy opens its listeners after the first responses, and ECS stops a task without an open port.
func TestXDS_GatewayWithoutConfiguration(t *testing.T) {
	tier.In(t, "ci:race")
	t.Parallel()
	m := startMesh(t)
	for kind, listeners := range map[api.ServiceKind]int{api.ServiceKindAPIGateway: 0, api.ServiceKindMeshGateway: 1, api.ServiceKindTerminatingGateway: 1} {
		m.registerTask(&api.AgentService{Kind: kind, ID: string(kind) + "-1", Service: string(kind), Address: "10.0.0.8", Port: 8443})
		r := m.read(xdsreader.Proxy{ID: string(kind) + "-1", Node: taskNode, Token: management})
		m.sees(r, string(kind), func() {}, func(s xdsreader.State) bool {
			return slices.Equal([]int{s.Responses, len(s.Clusters), len(s.Listeners)}, []int{2, 0, listeners})
		})
	}
}
