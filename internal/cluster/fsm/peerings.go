package fsm

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	register(commands{
		133: PeeringSet{},
		134: PeeringDelete{},
		135: ImportSet{},
		136: ImportFail{},
	})
}

// PeeringSet creates a peering. With IfIndex it replaces the peering with this ModifyIndex.
type PeeringSet struct {
	Peering peering.Peering
	IfIndex uint64
}

// Apply implements Command. It returns ErrChanged if the comparison fails, and errs.Invalid if the partition does not
// exist.
func (c PeeringSet) Apply(tx *state.Tx) error {
	if err := tx.CheckScope(c.Peering.PartitionRoot()); err != nil {
		return err
	}
	if err := checkPeeringIndex(tx, c.Peering.Partition, c.Peering.Name, c.IfIndex); err != nil {
		return err
	}
	return tx.PutPeering(c.Peering)
}

// PeeringDelete removes a peering that has no imported services any more.
type PeeringDelete struct {
	Partition, Name string
	IfIndex         uint64
}

// Apply implements Command. It returns ErrChanged if the comparison fails, and errs.Conflict if an imported service is
// left.
func (c PeeringDelete) Apply(tx *state.Tx) error {
	if err := checkPeeringIndex(tx, c.Partition, c.Name, c.IfIndex); err != nil {
		return err
	}
	from := tenancy.Scope{Partition: c.Partition, Namespace: tenancy.Wildcard}.Imported(c.Name)
	left, err := tx.Imports(nil, from)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return errs.Errorf(errs.Conflict, "peering %q still has %d imported services", c.Name, len(left))
	}
	return tx.DeletePeering(c.Partition, c.Name)
}

// checkPeeringIndex returns ErrChanged unless the peering has the given ModifyIndex; 0 if it does not exist.
func checkPeeringIndex(tx *state.Tx, partition, name string, index uint64) error {
	old, err := tx.Peering(nil, partition, name)
	if err != nil {
		return err
	}
	if old == nil && index != 0 || old != nil && old.ModifyIndex != index {
		return ErrChanged
	}
	return nil
}

// ImportSet replaces everything that a peer exports about one service: its instances, their nodes, and the checks of
// both. Without instances it removes the service. The scopes of all objects are set by the command.
type ImportSet struct {
	Peering   string // ID of the peering
	Import    peering.Import
	Nodes     []catalog.Node
	Instances []catalog.Instance
	Checks    []catalog.Check

	// With a Difference the other instances stay, and so does a service without instances.
	Difference *peering.Difference `codec:",omitempty"`
}

// Apply implements Command. It returns errs.NotFound, with nothing changed, if the peering does not exist any more, or
// is being deleted and the service is not removed. It returns ErrChanged for a difference to another revision.
func (c ImportSet) Apply(tx *state.Tx) error {
	remove := len(c.Instances) == 0 && c.Difference == nil
	p, err := tx.PeeringByID(nil, c.Peering)
	if err != nil {
		return err
	}
	if p == nil || !remove && p.DeletedAt != nil {
		return errs.New(errs.NotFound, "the peering does not exist")
	}
	s := tenancy.Scope{Partition: p.Partition, Namespace: c.Import.Namespace}.Imported(p.Name)
	old, err := c.replaced(tx, s)
	if err != nil {
		return err
	}
	if err := c.put(tx, s); err != nil {
		return err
	}
	if err := tx.DeleteTogether(func() error { return c.removeOld(tx, old) }); err != nil {
		return err
	}
	if remove {
		if err := tx.DropVirtualIP(s, c.Import.Name); err != nil {
			return err
		}
		return tx.DeleteImport(s, c.Import.Name)
	}
	// Transparent proxies call imported services too.
	if err := tx.AssignVirtualIP(s, c.Import.Name); err != nil {
		return err
	}
	i := c.Import
	i.Scope = s
	return tx.PutImport(i)
}

// replaced returns the stored instances that c replaces or removes.
func (c ImportSet) replaced(tx *state.Tx, s tenancy.Scope) ([]*catalog.Instance, error) {
	if c.Difference == nil {
		return tx.ServiceInstances(nil, s, c.Import.Name)
	}
	stored, err := tx.Import(nil, s, c.Import.Name)
	if err != nil {
		return nil, err
	}
	if stored == nil && c.Difference.Base != "" || stored != nil && stored.Revision != c.Difference.Base {
		return nil, ErrChanged
	}
	keys := slices.Clone(c.Difference.Removed)
	for i := range c.Instances {
		keys = append(keys, peering.InstanceKey{Node: c.Instances[i].Node, ID: c.Instances[i].ID})
	}
	var old []*catalog.Instance
	for n, k := range keys {
		i, err := tx.Instance(nil, s, k.Node, k.ID)
		if err != nil {
			return nil, err
		}
		// A removed instance may belong to another service by now. One that c stores loses its earlier checks in any case.
		if i != nil && (n >= len(c.Difference.Removed) || tenancy.SameName(i.Service.Service, c.Import.Name)) {
			old = append(old, i)
		}
	}
	return old, nil
}

func (c ImportSet) put(tx *state.Tx, s tenancy.Scope) error {
	for _, n := range c.Nodes {
		n.Scope, n.ID = s.PartitionRoot(), "" // a renamed node would have the ID of the old one
		if err := tx.PutNode(n); err != nil {
			return err
		}
	}
	for _, i := range c.Instances {
		i.Scope = s
		if err := tx.PutInstance(i); err != nil {
			return err
		}
	}
	for _, check := range c.Checks {
		check.Scope = s
		if check.ServiceID == "" {
			check.Scope = s.PartitionRoot()
		}
		if err := tx.PutCheck(check); err != nil {
			return err
		}
	}
	return nil
}

// removeOld removes the instances and checks of the service that c does not have, and nodes that have no instance left.
// It reads only rows of these instances: a node can have those of a whole cluster.
func (c ImportSet) removeOld(tx *state.Tx, old []*catalog.Instance) error {
	type key struct{ node, id string }
	instances, checks := map[key]bool{}, map[key]bool{}
	for i := range c.Instances {
		instances[key{tenancy.Fold(c.Instances[i].Node), c.Instances[i].ID}] = true
	}
	for i := range c.Checks {
		checks[key{tenancy.Fold(c.Checks[i].Node), c.Checks[i].CheckID}] = true
	}
	for _, i := range old {
		node := tenancy.Fold(i.Node)
		if instances[key{node, i.ID}] {
			current, err := tx.InstanceChecks(nil, i)
			if err != nil {
				return err
			}
			for _, check := range current {
				if checks[key{node, check.CheckID}] {
					continue
				}
				if err := tx.DeleteCheck(check.Scope, check.Node, check.CheckID); err != nil {
					return err
				}
			}
			continue
		}
		if err := tx.DeleteInstance(i.Scope, i.Node, i.ID); err != nil {
			return err
		}
		if left, err := tx.HasInstances(i.Partition, i.Node); err != nil || left {
			if err != nil {
				return err
			}
			continue
		}
		if err := tx.DeleteNode(i.Partition, i.Node); err != nil {
			return err
		}
	}
	return nil
}

// ImportFail makes all instances of an imported service critical, since nothing is known about them any more. The next
// ImportSet of the service ends that.
type ImportFail struct {
	Peering         string // ID of the peering
	Namespace, Name string // of the service
	Output          string // of the check: since when nothing is known
}

// peeringCheck begins the ID of the check that ImportFail adds to an instance.
const peeringCheck = "_peering:"

// Apply implements Command. It does nothing if the service is not imported any more.
func (c ImportFail) Apply(tx *state.Tx) error {
	p, err := tx.PeeringByID(nil, c.Peering)
	if err != nil || p == nil {
		return err
	}
	s := tenancy.Scope{Partition: p.Partition, Namespace: c.Namespace}.Imported(p.Name)
	old, err := tx.Import(nil, s, c.Name)
	if err != nil || old == nil {
		return err
	}
	all, err := tx.ServiceInstances(nil, s, c.Name)
	if err != nil {
		return err
	}
	for _, i := range all {
		check := catalog.Check{
			Node: i.Node, CheckID: peeringCheck + i.ID, Name: "Cluster peering", Status: catalog.Critical, Output: c.Output,
			ServiceID: i.ID, Type: peering.CheckType, Scope: s,
		}
		if err := tx.PutCheck(check); err != nil {
			return err
		}
	}
	next := *old
	next.Revision = ""
	return tx.PutImport(next)
}
