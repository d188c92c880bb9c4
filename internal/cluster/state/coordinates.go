package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func coordinateAt(c *catalog.Coordinate) (tenancy.Scope, string) {
	return partitionRoot(c.Partition), fold(c.Node)
}

var coordinates = stored(66, &resource[catalog.Coordinate]{
	at:      coordinateAt,
	rows:    store.NewTable("coordinates", coordinateAt),
	indexes: func(c *catalog.Coordinate) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
})

// TableCoordinates is the table of network coordinates.
var TableCoordinates = coordinates.table

// Coordinates returns the network coordinates of a partition's nodes, by node name in lower case.
func (tx *Tx) Coordinates(ws memdb.WatchSet, partition string) ([]*catalog.Coordinate, error) {
	return coordinates.rows.List(tx.db, ws, partitionRoot(partition))
}

// Coordinate returns the network coordinate of the node with a name, in any case.
func (tx *Tx) Coordinate(ws memdb.WatchSet, partition, node string) (*catalog.Coordinate, error) {
	return coordinates.rows.Get(tx.db, ws, partitionRoot(partition), fold(node))
}

// PutCoordinate stores the network coordinate of a node. It changes nothing if the node does not exist.
func (tx *Tx) PutCoordinate(c catalog.Coordinate) error {
	c.Scope = partitionRoot(c.Partition)
	n, err := tx.Node(nil, c.Partition, c.Node)
	if err != nil || n == nil {
		return err
	}
	c.Node = n.Node
	return coordinates.put(tx, c)
}
