package state

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// PeerThroughGateways reports whether streams to other clusters go through mesh gateways, by the mesh config entry of the
// default partition.
func (tx *Tx) PeerThroughGateways(ws memdb.WatchSet) (bool, error) {
	e, _, err := tx.ConfigEntry(ws, configentry.KindMesh, tenancy.Default, configentry.MeshName)
	return e != nil && e.Mesh != nil && e.Mesh.Peering != nil && e.Mesh.Peering.PeerThroughMeshGateways, err
}

// PeeringAddresses returns the addresses at which other clusters reach the servers: those of the servers with the port for
// gRPC with TLS, or those of the default partition's mesh gateways if PeerThroughGateways. They are sorted, and can be none.
func (tx *Tx) PeeringAddresses(ws memdb.WatchSet) ([]string, error) {
	through, err := tx.PeerThroughGateways(ws)
	if err != nil {
		return nil, err
	}
	var all []string
	if through {
		gateways, err := tx.GatewayAddresses(ws, tenancy.DefaultName, "wan")
		for _, g := range gateways {
			all = append(all, g.String())
		}
		return all, err
	}
	servers, err := tx.ServiceInstances(ws, tenancy.Default, catalog.ServersName)
	if err != nil {
		return nil, err
	}
	for _, s := range servers {
		port, _ := strconv.Atoi(s.Meta["grpc_tls_port"]) // -1 if the port is off
		if port <= 0 {
			continue
		}
		node, err := tx.Node(ws, s.Partition, s.Node)
		if err != nil {
			return nil, err
		}
		if node != nil {
			all = append(all, net.JoinHostPort(cmp.Or(s.Address, node.Address), strconv.Itoa(port)))
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// GatewayAddresses returns the addresses of a partition's mesh gateways, sorted: the tagged address "wan", for clients
// outside its network, or "lan", else the address of the instance. Several gateways can have one address, of a load
// balancer. Critical gateways are left out, unless all are.
func (tx *Tx) GatewayAddresses(ws memdb.WatchSet, partition, tag string) ([]peering.Address, error) {
	all, _, err := tx.GatewayHealth(ws, partition, tag)
	return all, err
}

// GatewayHealth is GatewayAddresses, and also reports whether the addresses are those of critical gateways.
func (tx *Tx) GatewayHealth(ws memdb.WatchSet, partition, tag string) (addresses []peering.Address, critical bool, err error) {
	names, err := tx.ServiceNames(ws, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	if err != nil {
		return nil, false, err
	}
	var healthy, all []peering.Address
	for i := range names {
		if names[i].Kind != catalog.KindMeshGateway {
			continue
		}
		gateways, err := tx.ServiceInstances(ws, names[i].Scope, names[i].Name)
		if err != nil {
			return nil, false, err
		}
		for _, g := range gateways {
			if g.Kind != catalog.KindMeshGateway { // the kind of a name is only that of its last registration
				continue
			}
			address, err := tx.taggedAddress(ws, g, tag)
			if err != nil {
				return nil, false, err
			}
			if address.Host == "" || address.Port <= 0 {
				continue
			}
			all = append(all, address)
			checks, err := tx.InstanceChecks(ws, g)
			if err != nil {
				return nil, false, err
			}
			if catalog.WorstStatus(checks) != catalog.Critical {
				healthy = append(healthy, address)
			}
		}
	}
	if len(healthy) > 0 {
		all = healthy
	}
	slices.SortFunc(all, func(a, b peering.Address) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
	})
	return slices.Compact(all), len(all) > 0 && len(healthy) == 0, nil
}

// taggedAddress returns the address of an instance with a tag, else the address of the instance or its node.
func (tx *Tx) taggedAddress(ws memdb.WatchSet, i *catalog.Instance, tag string) (peering.Address, error) {
	if tagged := i.TaggedAddresses[tag]; tagged.Address != "" {
		return peering.Address{Host: tagged.Address, Port: cmp.Or(tagged.Port, i.Port)}, nil
	}
	if i.Address != "" {
		return peering.Address{Host: i.Address, Port: i.Port}, nil
	}
	node, err := tx.Node(ws, i.Partition, i.Node)
	if err != nil || node == nil {
		return peering.Address{}, err
	}
	return peering.Address{Host: cmp.Or(node.TaggedAddresses[tag], node.Address), Port: i.Port}, nil
}
