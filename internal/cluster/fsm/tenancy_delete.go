package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	register(commands{
		50: NamespaceDelete{},
		51: PartitionDelete{},
		52: NamespacePurge{},
	})
}

// NamespaceDelete marks a namespace for deletion. From then on the namespace's tokens are invalid and no objects can be
// created.
type NamespaceDelete struct {
	Partition, Name string
	Now             time.Time
}

// Apply implements Command and returns errs.NotFound for an unknown namespace, and errs.Invalid for the default
// namespace: only the deletion of the partition removes the default namespace.
func (c NamespaceDelete) Apply(tx *state.Tx) error {
	n, err := tx.Namespace(nil, c.Partition, c.Name)
	switch {
	case err != nil:
		return err
	case c.Name == tenancy.DefaultName:
		return errs.Errorf(errs.Invalid, "Cannot delete the %q namespace", c.Name)
	case n == nil:
		return errs.New(errs.NotFound, "Namespace not found")
	}
	return markNamespace(tx, n, c.Now)
}

// PartitionDelete marks a partition, all of its namespaces and its peerings for deletion.
type PartitionDelete struct {
	Name string
	Now  time.Time
}

// Apply implements Command and returns errs.NotFound for an unknown partition, and errs.Invalid for the default
// partition.
func (c PartitionDelete) Apply(tx *state.Tx) error {
	p, err := tx.Partition(nil, c.Name)
	switch {
	case err != nil:
		return err
	case c.Name == tenancy.DefaultName:
		return errs.Errorf(errs.Invalid, "Cannot delete the %q partition", c.Name)
	case p == nil:
		return errs.New(errs.NotFound, "Partition not found")
	}
	if p.DeletedAt == nil {
		marked := *p
		marked.DeletedAt = &c.Now
		if err := tx.PutPartition(marked); err != nil {
			return err
		}
	}
	all, err := tx.Namespaces(nil, c.Name)
	if err != nil {
		return err
	}
	for _, n := range all {
		if err := markNamespace(tx, n, c.Now); err != nil {
			return err
		}
	}
	return markPeerings(tx, c.Name, c.Now)
}

// markPeerings marks the peerings of a partition, which ends their connections. NamespacePurge removes what the leader has
// not removed until then.
func markPeerings(tx *state.Tx, partition string, now time.Time) error {
	all, err := tx.Peerings(nil, partition)
	if err != nil {
		return err
	}
	for _, p := range all {
		if p.DeletedAt != nil {
			continue
		}
		marked := *p
		marked.State, marked.DeletedAt = peering.Deleting, &now
		if err := tx.PutPeering(marked); err != nil {
			return err
		}
	}
	return nil
}

func markNamespace(tx *state.Tx, n *tenancy.Namespace, now time.Time) error {
	if n.DeletedAt != nil {
		return nil
	}
	marked := *n
	marked.DeletedAt = &now
	return tx.PutNamespace(marked)
}

// NamespacePurge removes at most Limit objects from a namespace that is marked for deletion, and finally the namespace.
type NamespacePurge struct {
	Scope tenancy.Scope
	Limit uint64
}

// Apply implements Command.
func (c NamespacePurge) Apply(tx *state.Tx) error { return tx.PurgeNamespace(c.Scope, int(c.Limit)) }
