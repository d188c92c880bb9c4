//go:build ci || release

package integration

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"syscall"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Restored servers without data receive the registrations of the mesh one by one, while proxies continue.
func TestEnvoy_MeshGatewayWithRebuiltServers(t *testing.T) {
	tier.In(t, "release:envoy")
	t.Parallel()
	realenvoy.Path(t)
	cfg := testConfig(t)
	cfg.ConnectEnabled, cfg.Ports.GRPC = true, freePort(t)
	first := start(t, cfg, nil)
	m := dialMesh(t, cfg, first.log)
	app, public, there, here, calls := greetingServer(t), freePort(t), freePort(t), freePort(t), freePort(t)
	to := []api.ServiceConsumer{{Partition: "default"}}
	proxies := []*api.AgentService{
		{Kind: api.ServiceKindMeshGateway, ID: "mesh-gateway", Service: "mesh-gateway", Port: here, Partition: "default"},
		{Kind: api.ServiceKindConnectProxy, ID: "web-proxy", Service: "web-proxy", Port: freePort(t), Partition: "default", Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "web", LocalServicePort: 1,
			Upstreams: []api.Upstream{{DestinationName: "api", DestinationPartition: team, LocalBindPort: calls, MeshGateway: api.MeshGatewayConfig{Mode: api.MeshGatewayModeLocal}}}}},
		{Kind: api.ServiceKindMeshGateway, ID: "mesh-gateway", Service: "mesh-gateway", Port: there, Partition: team},
		{Kind: api.ServiceKindConnectProxy, ID: "api-proxy", Service: "api-proxy", Port: public, Partition: team, Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: "api", LocalServicePort: app}},
	}
	register := func(s *api.AgentService) {
		s.Address = "127.0.0.1"
		_, err := m.client.Catalog().Register(&api.CatalogRegistration{Node: "task", Address: "127.0.0.1", Partition: s.Partition, Service: s}, nil)
		m.must(err)
	}
	steps := []func(){
		func() { register(proxies[0]) },
		func() { register(proxies[1]) },
		func() {
			_, _, err := m.client.Partitions().Create(m.ctx, &api.Partition{Name: team}, nil)
			m.must(err)
		},
		func() { register(proxies[2]) },
		func() { register(proxies[3]) },
		func() {
			m.write(&api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: "api", Partition: team,
				Sources: []*api.SourceIntention{{Name: "web", Partition: "default", Action: api.IntentionActionAllow}}})
		},
		func() {
			m.write(&api.ExportedServicesConfigEntry{Name: team, Partition: team, Services: []api.ExportedService{{Name: "api", Consumers: to}, {Name: "mesh-gateway", Consumers: to}}})
		},
	}
	for _, step := range steps {
		step()
	}
	for _, p := range proxies {
		m.envoy(envoyconfig.Bootstrap{ID: p.ID, Cluster: p.Service, Partition: p.Partition, NodeName: "task", Token: management})
	}
	called := func() bool { _, hello := greeting(t, onLoopback(calls)); return hello == "hello" }
	testkit.Eventually(t, "web calls api", called)
	for seed := range uint64(3) {
		first.signals <- syscall.SIGTERM
		<-first.done
		cfg.DataDir = t.TempDir()
		first = start(t, cfg, nil)
		r := rand.New(rand.NewPCG(seed, 0))
		steps[2]() // the partition
		order := []int{0, 1, 3, 4, 5, 6}
		r.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		for _, i := range order {
			steps[i]()
			if r.IntN(2) == 0 {
				called()
			}
		}
		testkit.Eventually(t, fmt.Sprint("web calls api again after ", order), called)
	}
}

// Envoy reconnects to servers whose catalog has only an instance that was replaced since.
func TestEnvoy_RecoveredServers(t *testing.T) {
	tier.In(t, "ci:envoy")
	t.Parallel()
	realenvoy.Path(t)
	cfg := testConfig(t)
	cfg.ConnectEnabled, cfg.Ports.GRPC = true, freePort(t)
	server := start(t, cfg, nil)
	m := dialMesh(t, cfg, server.log)
	app, public, calls, later := greetingServer(t), freePort(t), freePort(t), freePort(t)
	register := func(node, service string, port int, upstreams ...api.Upstream) {
		_, err := m.client.Catalog().Register(&api.CatalogRegistration{Node: node, Address: "127.0.0.1", Service: &api.AgentService{
			Kind: api.ServiceKindConnectProxy, Service: service + "-proxy", Address: "127.0.0.1", Port: port,
			Proxy: &api.AgentServiceConnectProxyConfig{DestinationServiceName: service, LocalServicePort: app, Upstreams: upstreams},
		}}, nil)
		m.must(err)
	}
	restart := func(grpcPort int) {
		server.signals <- syscall.SIGTERM
		<-server.done
		next := cfg
		next.Ports.GRPC = grpcPort
		server = start(t, next, nil)
	}
	greets := func(port int) bool { _, hello := greeting(t, onLoopback(port)); return hello == "hello" }
	toAPI := api.Upstream{DestinationName: "api", LocalBindPort: calls}
	register("task", "web", public, toAPI)
	register("task", "api", freePort(t))
	m.write(&api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: "*", Sources: []*api.SourceIntention{{Name: "web", Action: api.IntentionActionAllow}},
	})
	archive := must(t, cfg, http.MethodGet, "/v1/snapshot", "")

	_, err := m.client.Catalog().Deregister(&api.CatalogDeregistration{Node: "task", ServiceID: "api-proxy"}, nil)
	m.must(err)
	register("new", "api", freePort(t))
	m.envoy(envoyconfig.Bootstrap{ID: "api-proxy", Cluster: "api", NodeName: "new", Token: management})
	m.envoy(envoyconfig.Bootstrap{ID: "web-proxy", Cluster: "web", NodeName: "task", Token: management})
	testkit.Eventually(t, "web calls api", func() bool { return greets(calls) })

	restart(freePort(t)) // as in a recovery, no proxy is connected during the restore
	must(t, cfg, http.MethodPut, "/v1/snapshot", archive)
	register("task", "web", public, toAPI, api.Upstream{DestinationName: "web", LocalBindPort: later})
	restart(cfg.Ports.GRPC)
	testkit.Eventually(t, "the configuration of the recovered server", func() bool { return greets(later) })
	if !greets(calls) {
		t.Error("SAFETY: web has lost the instance of api that is newer than the snapshot")
	}
}
