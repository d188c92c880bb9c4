package state

import (
	"errors"
	"fmt"
	"testing"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

func TestPeeringAddresses(t *testing.T) {
	s := newStore(t)
	addresses := func() string { return fmt.Sprint(must(s.Read().PeeringAddresses(nil))) }
	server := func(node, port string) catalog.Instance {
		i := instance(home, node, "consul", "consul")
		i.Meta = map[string]string{"grpc_tls_port": port}
		return i
	}
	gateway := func(node string, wan map[string]catalog.ServiceAddress) catalog.Instance {
		i := instance(home, node, "gw", "gw")
		i.Kind, i.Port, i.TaggedAddresses = catalog.KindMeshGateway, 8443, wan
		return i
	}
	write(t, s, 10, func(tx *Tx) error {
		return errors.Join(
			tx.PutNode(catalog.Node{Node: "s1", Address: "10.0.0.2", Scope: home}), tx.PutInstance(server("s1", "8503")),
			tx.PutNode(catalog.Node{Node: "s2", Address: "10.0.0.1", Scope: home}), tx.PutInstance(server("s2", "9503")),
			tx.PutNode(catalog.Node{Node: "s3", Address: "10.0.0.3", Scope: home}), tx.PutInstance(server("s3", "-1")))
	})
	if got := addresses(); got != "[10.0.0.1:9503 10.0.0.2:8503]" {
		t.Errorf("servers: %s", got)
	}
	write(t, s, 11, func(tx *Tx) error {
		return tx.PutConfigEntry(configentry.Entry{Kind: configentry.KindMesh, Name: configentry.MeshName, Scope: home,
			Mesh: &configentry.Mesh{Peering: &configentry.MeshPeering{PeerThroughMeshGateways: true}}})
	})
	if got := addresses(); got != "[]" {
		t.Errorf("without a gateway: %s", got)
	}
	write(t, s, 12, func(tx *Tx) error {
		balancer := map[string]catalog.ServiceAddress{"wan": {Address: "nlb.example", Port: 443}}
		return errors.Join(tx.PutInstance(gateway("s1", balancer)), tx.PutInstance(gateway("s2", balancer)), tx.PutInstance(gateway("s3", nil)))
	})
	if got := addresses(); got != "[10.0.0.3:8443 nlb.example:443]" {
		t.Errorf("gateways: %s", got)
	}
}
