package peerstream

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// describe returns what this cluster says about itself to the peer of p.
func describe(tx *state.Tx, datacenter string, p *peering.Peering) (*peering.Remote, error) {
	r := &peering.Remote{Datacenter: datacenter, Partition: p.Partition, PeerName: p.Name}
	roots, err := tx.CARoots(nil)
	if err != nil {
		return nil, err
	}
	for _, root := range roots {
		r.Roots = append(r.Roots, root.RootCert)
		if root.Active {
			r.TrustDomain = root.TrustDomain
		}
	}
	if r.Gateways, r.GatewaysCritical, err = tx.GatewayHealth(nil, p.Partition, "wan"); err != nil {
		return nil, err
	}
	servers, err := tx.ServiceInstances(nil, tenancy.Default, catalog.ServersName)
	if err != nil || len(servers) == 0 {
		return r, err
	}
	node, err := tx.Node(nil, tenancy.DefaultName, servers[0].Node)
	if err == nil && node != nil && node.Locality != nil {
		r.Region, r.Zone = node.Locality.Region, node.Locality.Zone
	}
	return r, err
}

// inDescription reports whether a changed service can be part of the description: a mesh gateway, the servers, or a
// service that is gone, whose kind is unknown.
func inDescription(tx *state.Tx, s configentry.Service) (bool, error) {
	name, err := tx.ServiceName(s.Scope, s.Name)
	return name == nil || name.Kind == catalog.KindMeshGateway || s.Scope.IsDefault() && s.Name == catalog.ServersName, err
}
