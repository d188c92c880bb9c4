package state

import "github.com/lictor/lictor/internal/model/catalog"

// LocalityOf returns the locality of a client with an address in a partition: that of an instance with this address, or of
// the node with it. It is empty if unknown.
func (tx *Tx) LocalityOf(partition, address string) (catalog.Location, error) {
	instances, err := tx.InstancesByAddress(nil, partition, address)
	if err != nil {
		return catalog.Location{}, err
	}
	for _, i := range instances {
		if i.Locality != nil {
			return catalog.Locate(i.Locality, i.Meta), nil
		}
	}
	nodes, err := tx.NodesByAddress(nil, partition, address)
	for _, n := range nodes {
		if n.Locality != nil {
			return catalog.Locate(n.Locality, nil), nil
		}
	}
	return catalog.Location{}, err
}
