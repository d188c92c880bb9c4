package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/tier"
)

// The test follows the published ECS example for cluster peering: two clusters that are peered through their mesh gateways. A
// client in one gets its response from a service in the other, as an intention from before the peering allows it.
func TestClusterPeering_Tasks(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), lifeTime)
	defer cancel()
	dc1, dc2 := startDatacenter(t, ctx, "dc1", ""), startDatacenter(t, ctx, "dc2", "")
	dc1.reach(t, dc2)
	dc2.reach(t, dc1)
	for _, dc := range []*datacenter{dc1, dc2} {
		dc.write(t, &api.MeshConfigEntry{Peering: &api.PeeringMeshConfig{PeerThroughMeshGateways: true}})
	}
	intention := &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: exampleServer, Sources: []*api.SourceIntention{
		{Name: exampleClient, Peer: "dc1-cluster", Action: api.IntentionActionAllow, Precedence: 9, Type: api.IntentionSourceConsul},
	}}
	dc2.write(t, intention)
	dc1.gateway, dc2.gateway = dc1.runGateway(t), dc2.runGateway(t)
	server := dc2.task(t, dc2.application(t, exampleServer, "envoy", nil), dataplaneContainers...)
	upstream := map[string]any{
		"destinationName": exampleServer, "destinationPeer": "dc2-cluster", "localBindPort": 1234, "meshGateway": map[string]any{"mode": "local"},
	}
	var clients []*taskrun.Task
	for _, dataplane := range []string{"envoy", "built-in"} {
		clients = append(clients, dc1.task(t, dc1.application(t, exampleClient, dataplane, upstream), dataplaneContainers...))
	}
	for _, dc := range []*datacenter{dc1, dc2} {
		dc.until(t, "the gateway of "+dc.name+" is healthy for callers without a token", dc.gatewayPasses)
	}

	token, _, err := dc2.api.Peerings().GenerateToken(ctx, api.PeeringGenerateTokenRequest{PeerName: "dc1-cluster"}, &api.WriteOptions{Datacenter: "dc2"})
	if err != nil {
		t.Fatal(err)
	}
	established := api.PeeringEstablishRequest{PeerName: "dc2-cluster", PeeringToken: token.PeeringToken}
	if _, _, err := dc1.api.Peerings().Establish(ctx, established, &api.WriteOptions{Datacenter: "dc1"}); err != nil {
		t.Fatal(err)
	}
	peering, _, err := dc1.api.Peerings().Read(ctx, "dc2-cluster", nil)
	if err != nil || peering == nil || peering.PeerID == "" || peering.PeerServerName == "" || len(peering.PeerCAPems) != 1 {
		t.Fatalf("the peering after it was established: %+v, %v", peering, err)
	}
	if want := []string{dc2.balancer + ":8443"}; !slices.Equal(peering.PeerServerAddresses, want) {
		t.Errorf("servers of dc2 are reached at %s, not at %s", peering.PeerServerAddresses, want)
	}
	dc2.write(t, &api.ExportedServicesConfigEntry{Name: "default", Services: []api.ExportedService{
		{Name: exampleServer, Consumers: []api.ServiceConsumer{{Peer: "dc1-cluster"}}},
	}})
	each := func(is func(status int, text string, err error) error) func() error {
		return func() (err error) {
			for _, client := range clients {
				err = errors.Join(err, is(call(ctx, client)))
			}
			return err
		}
	}
	dc1.until(t, "the client is answered through both gateways", each(answeredByPeer))
	intention.Sources[0].Action = api.IntentionActionDeny
	dc2.write(t, intention)
	dc1.until(t, "the intention denies the client", each(deniedByPeer))

	for dc, name := range map[*datacenter]string{dc1: "dc2-cluster", dc2: "dc1-cluster"} {
		if _, err := dc.api.Peerings().Delete(ctx, name, nil); err != nil {
			t.Error(err)
		}
		dc.until(t, name+" is deleted", func() error {
			left, _, err := dc.api.Peerings().Read(ctx, name, nil)
			if err == nil && left != nil {
				err = errors.New(string(left.State))
			}
			return err
		})
	}
	dc1.end(t, append(clients, dc1.gateway)...)
	dc2.end(t, server, dc2.gateway)
}

func answeredByPeer(status int, text string, err error) error {
	name, err := answeredBy(status, text, err)
	if err == nil && name != exampleServer {
		err = errors.New(name)
	}
	return err
}

func deniedByPeer(status int, text string, err error) error {
	if err == nil && (status != http.StatusBadGateway || !strings.Contains(text, io.EOF.Error()) && !strings.Contains(text, "reset")) {
		err = fmt.Errorf("%d: %s", status, text)
	}
	return err
}
