package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func partitionAt(p *tenancy.Partition) (tenancy.Scope, string) { return tenancy.Default, p.Name }

func namespaceAt(n *tenancy.Namespace) (tenancy.Scope, string) {
	return n.Scope().PartitionRoot(), n.Name
}

var (
	partitions = stored(1, &resource[tenancy.Partition]{
		at:      partitionAt,
		rows:    store.NewTable("partitions", partitionAt),
		indexes: func(p *tenancy.Partition) (*uint64, *uint64) { return &p.CreateIndex, &p.ModifyIndex },
	})

	// TablePartitions is the table of partitions.
	TablePartitions = partitions.table

	namespaces = stored(2, &resource[tenancy.Namespace]{
		at:      namespaceAt,
		rows:    store.NewTable("namespaces", namespaceAt),
		indexes: func(n *tenancy.Namespace) (*uint64, *uint64) { return &n.CreateIndex, &n.ModifyIndex },
	})

	// TableNamespaces is the table of namespaces.
	TableNamespaces = namespaces.table
)

// Partition returns the partition with a name.
func (tx *Tx) Partition(ws memdb.WatchSet, name string) (*tenancy.Partition, error) {
	return partitions.rows.Get(tx.db, ws, tenancy.Default, name)
}

// Partitions returns all partitions, sorted by name.
func (tx *Tx) Partitions(ws memdb.WatchSet) ([]*tenancy.Partition, error) {
	return partitions.rows.List(tx.db, ws, tenancy.Default)
}

// PutPartition creates or replaces a partition. A new partition gets a default namespace.
func (tx *Tx) PutPartition(p tenancy.Partition) error {
	if err := partitions.put(tx, p); err != nil {
		return err
	}
	n, err := tx.Namespace(nil, p.Name, tenancy.DefaultName)
	if err != nil || n != nil {
		return err
	}
	return tx.PutNamespace(tenancy.Namespace{
		Name: tenancy.DefaultName, Partition: p.Name, Description: tenancy.DefaultNamespaceDescription,
	})
}

// Namespace returns a namespace of a partition.
func (tx *Tx) Namespace(ws memdb.WatchSet, partition, name string) (*tenancy.Namespace, error) {
	return namespaces.rows.Get(tx.db, ws, tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName}, name)
}

// Namespaces returns the namespaces of a partition, sorted by name.
func (tx *Tx) Namespaces(ws memdb.WatchSet, partition string) ([]*tenancy.Namespace, error) {
	return namespaces.rows.List(tx.db, ws, tenancy.Scope{Partition: partition, Namespace: tenancy.DefaultName})
}

// namespacesIn returns the scopes of a partition, which may be that of imported objects.
func (tx *Tx) namespacesIn(ws memdb.WatchSet, partition string) (all []tenancy.Scope, err error) {
	if root := partitionRoot(partition); root.IsImported() {
		imported, err := tx.Imports(ws, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
		all = append(all, root) // has the checks of nodes
		for _, i := range imported {
			if !slices.Contains(all, i.Scope) {
				all = append(all, i.Scope)
			}
		}
		return all, err
	}
	names, err := tx.Namespaces(ws, partition)
	for _, n := range names {
		all = append(all, n.Scope())
	}
	return all, err
}

// PutNamespace creates or replaces a namespace. Links are stored as IDs only.
func (tx *Tx) PutNamespace(n tenancy.Namespace) error {
	if n.ACLs != nil {
		n.ACLs = &tenancy.NamespaceACLs{
			PolicyDefaults: storedTenancyLinks(n.ACLs.PolicyDefaults),
			RoleDefaults:   storedTenancyLinks(n.ACLs.RoleDefaults),
		}
	}
	return namespaces.put(tx, n)
}

func storedTenancyLinks(links []tenancy.Link) []tenancy.Link {
	var out []tenancy.Link
	for _, l := range links {
		out = append(out, tenancy.Link{ID: l.ID})
	}
	return out
}
