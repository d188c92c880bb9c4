package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// OwnerCheck records the owner of a node, instance or check at the time of the permission check. A command with Seen is
// rejected if the owner has changed since.
type OwnerCheck struct {
	Scope     tenancy.Scope
	Node      string
	NodeID    string `codec:",omitempty"` // identifies the node if Node is empty
	ServiceID string `codec:",omitempty"` // instance on Node, if set
	CheckID   string `codec:",omitempty"` // else a check on Node, if set; else the node itself
	Owner     string `codec:",omitempty"` // result of Current; "" if the object did not exist
}

// Current returns s with the current owner in tx: "service/NAME" for an instance and its checks, "node/NAME" for a node and
// its checks.
func (s OwnerCheck) Current(tx *state.Tx) (OwnerCheck, error) {
	s.Owner = ""
	switch {
	case s.ServiceID != "":
		i, err := tx.Instance(nil, s.Scope, s.Node, s.ServiceID)
		if i != nil {
			s.Owner = "service/" + i.Service.Service
		}
		return s, err
	case s.CheckID != "":
		c, err := tx.Check(nil, s.Scope, s.Node, s.CheckID)
		if c != nil && c.ServiceID != "" {
			s.Owner = "service/" + c.ServiceName
		} else if c != nil {
			s.Owner = "node/" + c.Node
		}
		return s, err
	}
	find, name := tx.Node, s.Node
	if s.NodeID != "" {
		find, name = tx.NodeByID, s.NodeID
	}
	n, err := find(nil, s.Scope.Partition, name)
	if n != nil {
		s.Owner = "node/" + n.Node
	}
	return s, err
}

// checkOwners returns ErrChanged if an owner differs from seen.
func checkOwners(tx *state.Tx, seen []OwnerCheck) error {
	for _, s := range seen {
		now, err := s.Current(tx)
		if err != nil {
			return err
		}
		if now != s {
			return ErrChanged
		}
	}
	return nil
}
