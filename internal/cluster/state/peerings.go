package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func peeringAt(p *peering.Peering) (tenancy.Scope, string) { return p.PartitionRoot(), fold(p.Name) }

func importAt(i *peering.Import) (tenancy.Scope, string) { return i.Scope, fold(i.Name) }

var (
	peeringIDs = store.Unique("id", func(p *peering.Peering, add func(tenancy.Scope, string)) { add(store.Global, p.ID) })

	peerings = stored(133, &resource[peering.Peering]{
		at:      peeringAt,
		rows:    store.NewTable("peerings", peeringAt, peeringIDs),
		indexes: func(p *peering.Peering) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
	})

	imports = stored(134, &resource[peering.Import]{
		at:      importAt,
		rows:    store.NewTable("imports", importAt),
		indexes: func(i *peering.Import) (*uint64, *uint64) { return &i.CreateIndex, &i.ModifyIndex },
	})

	// TablePeerings is the table of connections to other clusters.
	TablePeerings = peerings.table

	// TableImports is the table of services that peers export to this cluster.
	TableImports = imports.table
)

// Peering returns the peering of a partition with a name, in any case.
func (tx *Tx) Peering(ws memdb.WatchSet, partition, name string) (*peering.Peering, error) {
	return peerings.rows.Get(tx.db, ws, partitionRoot(partition), fold(name))
}

// PeeringByID returns the peering with an ID of this cluster's choice.
func (tx *Tx) PeeringByID(ws memdb.WatchSet, id string) (*peering.Peering, error) {
	return peerings.rows.One(tx.db, ws, peeringIDs, store.Global, id)
}

// Peerings returns the peerings of a partition, by name.
func (tx *Tx) Peerings(ws memdb.WatchSet, partition string) ([]*peering.Peering, error) {
	return peerings.rows.List(tx.db, ws, partitionRoot(partition))
}

// AllPeerings returns the peerings of all partitions.
func (tx *Tx) AllPeerings(ws memdb.WatchSet) ([]*peering.Peering, error) {
	if ws != nil {
		if err := peerings.rows.Watch(tx.db, ws); err != nil {
			return nil, err
		}
	}
	all, err := peerings.rows.All(tx.db)
	if err != nil {
		return nil, err
	}
	return slices.Collect(all), nil
}

// PutPeering creates or replaces the peering with p's name.
func (tx *Tx) PutPeering(p peering.Peering) error { return peerings.put(tx, p) }

// DeletePeering removes a peering, if it exists.
func (tx *Tx) DeletePeering(partition, name string) error {
	return peerings.remove(tx, partitionRoot(partition), fold(name))
}

// Import returns an imported service. s is one of tenancy.Scope.Imported.
func (tx *Tx) Import(ws memdb.WatchSet, s tenancy.Scope, name string) (*peering.Import, error) {
	return imports.rows.Get(tx.db, ws, s, fold(name))
}

// Imports returns the services that are imported from a peer, by name. s is one of tenancy.Scope.Imported, and may have
// the wildcard namespace.
func (tx *Tx) Imports(ws memdb.WatchSet, s tenancy.Scope) ([]*peering.Import, error) {
	return imports.rows.List(tx.db, ws, s)
}

// PutImport creates or replaces an imported service.
func (tx *Tx) PutImport(i peering.Import) error { return imports.put(tx, i) }

// DeleteImport removes an imported service, if it exists.
func (tx *Tx) DeleteImport(s tenancy.Scope, name string) error {
	return imports.remove(tx, s, fold(name))
}
