package state

import (
	"maps"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// onNode is the key of an instance or check with an ID on a node. Node names have no zero byte.
func onNode(node, id string) string { return fold(node) + "\x00" + id }

func instanceAt(i *catalog.Instance) (tenancy.Scope, string) { return i.Scope, onNode(i.Node, i.ID) }

var (
	instancesByNode = store.Many("node", func(i *catalog.Instance, add func(tenancy.Scope, string)) {
		add(i.PartitionRoot(), fold(i.Node))
	})
	instancesByService = store.Many("service", func(i *catalog.Instance, add func(tenancy.Scope, string)) {
		add(i.Scope, fold(i.Service.Service))
	})
	instancesByConnect = store.Many("connect", func(i *catalog.Instance, add func(tenancy.Scope, string)) {
		if name := i.ConnectName(); name != "" {
			add(i.Scope, fold(name))
		}
	})

	instancesByAddress = store.Many("address", func(i *catalog.Instance, add func(tenancy.Scope, string)) {
		if i.Address != "" {
			add(i.PartitionRoot(), addressOf(i.Address))
		}
	})

	instances = stored(61, &resource[catalog.Instance]{
		at:       instanceAt,
		rows:     store.NewTable("instances", instanceAt, instancesByNode, instancesByService, instancesByConnect, instancesByAddress),
		indexes:  func(i *catalog.Instance) (*uint64, *uint64) { return &i.CreateIndex, &i.ModifyIndex },
		restored: func(tx *Tx, i *catalog.Instance) error { return tx.countInstance(nil, i) },
	})

	// TableInstances is the table of service instances.
	TableInstances = instances.table
)

// Instance returns the instance with an ID on a node.
func (tx *Tx) Instance(ws memdb.WatchSet, s tenancy.Scope, node, id string) (*catalog.Instance, error) {
	return instances.rows.Get(tx.db, ws, s, onNode(node, id))
}

// ServicePort returns the port of the instance that a sidecar stands for, or else the one at which it calls the application. They differ
// if the sidecar relays a port that the application has given up.
func (tx *Tx) ServicePort(sidecar *catalog.Instance) (int, error) {
	own, err := tx.Instance(nil, sidecar.Scope, sidecar.Node, sidecar.Proxy.DestinationServiceID)
	if own == nil || own.Port == 0 {
		return sidecar.Proxy.LocalServicePort, err
	}
	return own.Port, nil
}

// Instances returns the instances of s by node and ID. s may be the wildcard namespace.
func (tx *Tx) Instances(ws memdb.WatchSet, s tenancy.Scope) ([]*catalog.Instance, error) {
	return instances.rows.List(tx.db, ws, s)
}

// NodeInstances returns the instances on a node that are in s, which may be the wildcard namespace. ws also fires for
// other namespaces.
func (tx *Tx) NodeInstances(ws memdb.WatchSet, s tenancy.Scope, node string) ([]*catalog.Instance, error) {
	all, err := instances.rows.By(tx.db, ws, instancesByNode, s.PartitionRoot(), fold(node))
	return inNamespace(all, s, func(i *catalog.Instance) tenancy.Scope { return i.Scope }), err
}

// HasInstances reports whether a node has an instance in any namespace.
func (tx *Tx) HasInstances(partition, node string) (bool, error) {
	return instances.rows.Has(tx.db, instancesByNode, partitionRoot(partition), fold(node))
}

// inNamespace returns the rows in s, which may be the wildcard namespace of a partition.
func inNamespace[R any](rows []*R, s tenancy.Scope, scope func(*R) tenancy.Scope) []*R {
	if s.Namespace == tenancy.Wildcard {
		return rows
	}
	var out []*R
	for _, r := range rows {
		if scope(r) == s {
			out = append(out, r)
		}
	}
	return out
}

// ServiceInstances returns the instances with a service name, in any case, by node and ID. To watch a service,
// WatchService is cheaper than ws.
func (tx *Tx) ServiceInstances(ws memdb.WatchSet, s tenancy.Scope, name string) ([]*catalog.Instance, error) {
	return instances.rows.By(tx.db, ws, instancesByService, s, fold(name))
}

// ConnectInstances returns the instances that accept mesh traffic for a service: sidecar proxies and Connect-native
// instances. See WatchConnect.
func (tx *Tx) ConnectInstances(ws memdb.WatchSet, s tenancy.Scope, name string) ([]*catalog.Instance, error) {
	return instances.rows.By(tx.db, ws, instancesByConnect, s, fold(name))
}

// InstancesByAddress returns the instances of a partition with an address, without instances that use the node's address.
func (tx *Tx) InstancesByAddress(ws memdb.WatchSet, partition, address string) ([]*catalog.Instance, error) {
	return instances.rows.By(tx.db, ws, instancesByAddress, partitionRoot(partition), addressOf(address))
}

// PutInstance creates or replaces the instance with an ID on a node, which has to exist. If the instance accepts mesh
// traffic, its service gets a virtual IP. The instance's name and tags are copied to its checks.
func (tx *Tx) PutInstance(i catalog.Instance) error {
	old, err := tx.Instance(nil, i.Scope, i.Node, i.ID)
	if err != nil {
		return err
	}
	if name := i.ConnectName(); name != "" {
		address, err := tx.assignVirtualIP(i.Scope, name)
		if err != nil {
			return err
		}
		i.TaggedAddresses = maps.Clone(i.TaggedAddresses)
		if i.TaggedAddresses == nil {
			i.TaggedAddresses = map[string]catalog.ServiceAddress{}
		}
		i.TaggedAddresses[catalog.VirtualTag] = catalog.ServiceAddress{Address: address, Port: i.Port}
	}
	changed, err := instances.change(tx, i)
	if err != nil || !changed {
		return err
	}
	if err := tx.instanceChanged(old, &i); err != nil || old == nil {
		return err
	}
	return tx.updateCheckLabels(&i)
}

// DeleteInstance removes an instance, if it exists, with its checks.
func (tx *Tx) DeleteInstance(s tenancy.Scope, node, id string) error {
	old, err := tx.Instance(nil, s, node, id)
	if err != nil || old == nil {
		return err
	}
	its, err := tx.ownChecks(nil, old)
	if err != nil {
		return err
	}
	for _, c := range its {
		if err := tx.DeleteCheck(c.Scope, c.Node, c.CheckID); err != nil {
			return err
		}
	}
	if err := instances.remove(tx, s, onNode(node, id)); err != nil {
		return err
	}
	return tx.instanceChanged(old, nil)
}

// deleteInstances removes instances with their checks.
func (tx *Tx) deleteInstances(rows []*catalog.Instance) error {
	return tx.DeleteTogether(func() error {
		for _, i := range rows {
			if err := tx.DeleteInstance(i.Scope, i.Node, i.ID); err != nil {
				return err
			}
		}
		return nil
	})
}

// instanceChanged updates the service names, marks, counters, virtual IPs and stopping instances after an instance changed.
// old or now may be nil.
func (tx *Tx) instanceChanged(old, now *catalog.Instance) error {
	i := old
	if now != nil {
		i = now
	}
	if err := tx.mark(i.PartitionRoot(), markNode, i.Node); err != nil {
		return err
	}
	if err := tx.countInstance(old, now); err != nil {
		return err
	}
	if now != nil {
		if err := tx.addToNames(now); err != nil {
			return err
		}
		if err := tx.markServices(now); err != nil {
			return err
		}
	}
	if old == nil {
		return nil
	}
	if err := tx.removeStopping(old, now); err != nil {
		return err
	}
	return tx.removeFromNames(old, now)
}
