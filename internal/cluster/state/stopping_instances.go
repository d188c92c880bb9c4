package state

import (
	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VersionStopping is the format version of stopping instances, and the number of their table.
const VersionStopping = 160

// StoppingInstance names an instance whose task ECS is stopping. The row is deleted with the instance, so the table needs no
// limit and no expiry.
type StoppingInstance struct {
	tenancy.Scope
	Node        string
	ID          string
	CreateIndex uint64
	ModifyIndex uint64
}

func stoppingAt(s *StoppingInstance) (tenancy.Scope, string) { return s.Scope, onNode(s.Node, s.ID) }

var stoppingInstances = stored(VersionStopping, &resource[StoppingInstance]{
	at:      stoppingAt,
	rows:    store.NewTable("stopping-instances", stoppingAt),
	indexes: func(s *StoppingInstance) (*uint64, *uint64) { return &s.CreateIndex, &s.ModifyIndex },
})

// IsStopping reports whether ECS is stopping the task of an instance. WatchService and WatchConnect cover it.
func (tx *Tx) IsStopping(i *catalog.Instance) (bool, error) {
	row, err := stoppingInstances.rows.Get(tx.db, nil, i.Scope, onNode(i.Node, i.ID))
	return row != nil, err
}

// StoppingInstances returns the instances of a partition whose tasks ECS is stopping.
func (tx *Tx) StoppingInstances(partition string) ([]*catalog.Instance, error) {
	rows, err := stoppingInstances.rows.List(tx.db, nil, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	if err != nil {
		return nil, err
	}
	found := make([]*catalog.Instance, len(rows))
	for n, row := range rows {
		if found[n], err = tx.Instance(nil, row.Scope, row.Node, row.ID); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// SetStopping records whether ECS is stopping the task of a stored instance.
func (tx *Tx) SetStopping(i *catalog.Instance, stopping bool) error {
	was, err := tx.IsStopping(i)
	if err != nil || was == stopping {
		return err
	}
	if stopping {
		err = stoppingInstances.put(tx, StoppingInstance{Scope: i.Scope, Node: i.Node, ID: i.ID})
	} else {
		err = stoppingInstances.remove(tx, i.Scope, onNode(i.Node, i.ID))
	}
	if err != nil {
		return err
	}
	return tx.markServices(i)
}

// removeStopping removes the row of an instance that was deleted, or replaced by that of another task. now may be nil.
func (tx *Tx) removeStopping(old, now *catalog.Instance) error {
	if now != nil && now.Task() == old.Task() {
		return nil
	}
	return stoppingInstances.remove(tx, old.Scope, onNode(old.Node, old.ID))
}
