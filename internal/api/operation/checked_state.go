package operation

import (
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// CheckedState is the state read by the permission check of a catalog write. It records the owner of each object; the
// command contains these owners as a precondition, because the objects can change hands before the command is applied.
type CheckedState struct {
	Tx      *state.Tx
	owners  []fsm.OwnerCheck
	created map[fsm.OwnerCheck]bool // objects registered earlier in the same transaction, see AddCreated
}

// record stores the current owner of s, see fsm.OwnerCheck.
func (g *CheckedState) record(s fsm.OwnerCheck) error {
	s, err := s.Current(g.Tx)
	g.owners = append(g.owners, s)
	return err
}

// Node returns a node or nil, and records its owner, as do NodeByID, Instance and Check.
func (g *CheckedState) Node(partition, name string) (*catalog.Node, error) {
	if err := g.record(fsm.OwnerCheck{Scope: tenancy.Scope{Partition: partition}, Node: name}); err != nil {
		return nil, err
	}
	return g.Tx.Node(nil, partition, name)
}

// NodeByID returns the node with an ID; nil for "".
func (g *CheckedState) NodeByID(partition, id string) (*catalog.Node, error) {
	if id == "" {
		return nil, nil
	}
	if err := g.record(fsm.OwnerCheck{Scope: tenancy.Scope{Partition: partition}, NodeID: id}); err != nil {
		return nil, err
	}
	return g.Tx.NodeByID(nil, partition, id)
}

// Instance returns an instance of a service.
func (g *CheckedState) Instance(s tenancy.Scope, node, id string) (*catalog.Instance, error) {
	if err := g.record(fsm.OwnerCheck{Scope: s, Node: node, ServiceID: id}); err != nil {
		return nil, err
	}
	return g.Tx.Instance(nil, s, node, id)
}

// Check returns a check.
func (g *CheckedState) Check(s tenancy.Scope, node, id string) (*catalog.Check, error) {
	if err := g.record(fsm.OwnerCheck{Scope: s, Node: node, CheckID: id}); err != nil {
		return nil, err
	}
	return g.Tx.Check(nil, s, node, id)
}

// AddCreated records that an earlier operation of the transaction registers s. The caller may read s and add checks to it.
func (g *CheckedState) AddCreated(s fsm.OwnerCheck) {
	if g.created == nil {
		g.created = map[fsm.OwnerCheck]bool{}
	}
	s.Node = tenancy.Fold(s.Node)
	g.created[s] = true
}

// IsCreated reports whether AddCreated was called for s.
func (g *CheckedState) IsCreated(s fsm.OwnerCheck) bool {
	s.Node = tenancy.Fold(s.Node)
	return g.created[s]
}

// Preconditions returns the recorded owners for the Seen field of the command.
func (g *CheckedState) Preconditions() []fsm.OwnerCheck { return g.owners }
