package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/tier"
)

// The test follows the published ECS example for sameness groups: a service runs in two partitions of a datacenter and in a peer.
// While it is scaled to 0 in the client's partition, the other partition answers, and then the peer.
func TestServiceSameness_Tasks(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	const peer = "dc2-cluster"
	local, far := startDatacenter(t, ctx, "dc1", "default"), startDatacenter(t, ctx, "dc2", "default")
	other := local.addPartition(t, "part-1")
	local.reach(t, far)
	far.reach(t, local, other)
	all := []*datacenter{local, other, far}
	for _, dc := range all {
		dc.write(t, &api.ProxyConfigEntry{
			Kind: api.ProxyDefaults, Name: api.ProxyConfigGlobal, Partition: dc.partition, MeshGateway: api.MeshGatewayConfig{Mode: api.MeshGatewayModeLocal},
		})
		dc.write(t, &api.MeshConfigEntry{Partition: dc.partition, Peering: &api.PeeringMeshConfig{PeerThroughMeshGateways: dc.partition == "default"}})
		dc.gateway = dc.runGateway(t)
	}
	for _, dc := range all {
		dc.until(t, "the gateway of "+dc.balancer+" is healthy", dc.gatewayPasses)
	}
	for _, dc := range []*datacenter{local, other} {
		token, _, err := far.api.Peerings().GenerateToken(ctx, api.PeeringGenerateTokenRequest{PeerName: "dc1-" + dc.partition + "-cluster", Partition: far.partition}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := dc.api.Peerings().Establish(ctx, api.PeeringEstablishRequest{PeerName: peer, PeeringToken: token.PeeringToken, Partition: dc.partition}, nil); err != nil {
			t.Fatal(err)
		}
	}
	local.same(t, api.SamenessGroupMember{Partition: other.partition}, api.SamenessGroupMember{Peer: peer})
	other.same(t, api.SamenessGroupMember{Partition: local.partition}, api.SamenessGroupMember{Peer: peer})
	far.same(t, api.SamenessGroupMember{Peer: "dc1-default-cluster"}, api.SamenessGroupMember{Peer: "dc1-part-1-cluster"})

	servers := map[*datacenter]*ecsService{}
	for _, dc := range all {
		servers[dc] = dc.createService(t, dc.server(t), "a")
	}
	upstream := map[string]any{"destinationName": exampleServer, "localBindPort": 1234}
	var clients []*taskrun.Task
	var calls []*callLog
	for _, dataplane := range []string{"envoy", "built-in"} {
		client := local.task(t, local.application(t, exampleClient, dataplane, upstream), dataplaneContainers...)
		clients, calls = append(clients, client), append(calls, local.countCalls(t, dataplane, client))
	}
	for _, dc := range all {
		dc.until(t, "the server of "+dc.balancer+" is healthy", func() error { return dc.healthyInstances(exampleServer, 1) })
	}
	for _, c := range calls {
		c.until(t, servers[local].host(t, "a"), 20)
	}
	for _, step := range []struct {
		name  string
		scale *datacenter
		count int32
		next  *datacenter
		named string // the server that answers next
	}{
		{"the client's partition is scaled to 0", local, 0, other, "part-1/default/" + exampleServer},
		{"the other partition is scaled to 0", other, 0, far, exampleServer + " of peer " + peer},
		{"the other partition is scaled to 1", other, 1, other, "part-1/default/" + exampleServer},
		{"the client's partition is scaled to 1", local, 1, local, exampleServer},
	} {
		servers[step.scale].scale(t, step.count)
		if step.count == 0 {
			step.scale.until(t, step.name, func() error { return step.scale.withoutInstances(exampleServer) })
		}
		host := servers[step.next].host(t, "a")
		for _, c := range calls {
			counted := c.until(t, host, 20)
			t.Logf("%s, %s: %s", step.name, c.client, counted)
			if step.count > 0 && counted.failed > 0 {
				t.Errorf("%s loses calls when a server starts: %s", c.client, counted)
			}
		}
		if explained := local.explain(exampleClient, exampleServer); !strings.Contains(explained, " > "+step.named+": ") {
			t.Errorf("%s, and calls are explained like this:\n%s", step.name, explained)
		}
	}
	for _, dc := range all {
		servers[dc].scale(t, 0)
		dc.until(t, "no server is left", func() error { return dc.withoutInstances(exampleServer) })
	}
	local.end(t, append(clients, local.gateway)...)
	other.end(t, other.gateway)
	far.end(t, far.gateway)
}

// same makes the services of a partition the same as those of members, and lets its client call them.
func (dc *datacenter) same(t *testing.T, members ...api.SamenessGroupMember) {
	t.Helper()
	group := dc.name + "-" + dc.partition
	dc.write(t, &api.SamenessGroupConfigEntry{
		Kind: api.SamenessGroup, Name: group, Partition: dc.partition, DefaultForFailover: true, IncludeLocal: true, Members: members,
	})
	exported := &api.ExportedServicesConfigEntry{Name: dc.partition, Partition: dc.partition}
	for _, name := range []string{exampleServer, exampleGateway} {
		exported.Services = append(exported.Services, api.ExportedService{Name: name, Namespace: "default", Consumers: []api.ServiceConsumer{{SamenessGroup: group}}})
	}
	dc.write(t, exported)
	dc.write(t, &api.ServiceIntentionsConfigEntry{
		Kind: api.ServiceIntentions, Name: exampleServer, Namespace: "default", Partition: dc.partition,
		Sources: []*api.SourceIntention{{Name: exampleClient, Namespace: "default", SamenessGroup: group, Action: api.IntentionActionAllow}},
	})
}

// withoutInstances returns an error if the catalog has instances or checks of a service. The check script of the example waits for
// the same responses.
func (dc *datacenter) withoutInstances(service string) error {
	return errors.Join(dc.answers("/v1/health/checks/"+service, "[]"), dc.answers("/v1/catalog/service/"+service, "[]"))
}

func (dc *datacenter) answers(path, want string) error {
	status, text, err := dc.servers[0].ask(dc.ctx, http.MethodGet, path+"?partition="+dc.partition, dc.management, "")
	if err == nil && (status != http.StatusOK || strings.TrimSpace(text) != want) {
		err = fmt.Errorf("%s: %d: %s", path, status, text)
	}
	return err
}
