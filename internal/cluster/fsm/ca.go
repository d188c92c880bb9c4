package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/ca"
)

func init() {
	register(commands{
		17:  CARootSet{},
		110: CASet{},
		111: CARootsPrune{},

		state.VersionExternalCA: CAStateSet{},
	})
}

// CARootSet creates or replaces a root of the mesh CA if the active root has the ID IfActive; "" is no active root. The
// condition prevents two successive leaders from both creating the first root.
type CARootSet struct {
	Root     ca.Root
	IfActive string
}

// Apply implements Command and returns ErrChanged if another root is active.
func (c CARootSet) Apply(tx *state.Tx) error {
	active, err := tx.ActiveCARoot(nil)
	if err != nil {
		return err
	}
	id := ""
	if active != nil {
		id = active.ID
	}
	if id != c.IfActive {
		return ErrChanged
	}
	return tx.PutCARoot(c.Root)
}

// CASet stores the configuration of the mesh CA and, if Root is set, makes it the active root. The active root must
// have the ID IfActive ("" for none), and the stored configuration the ModifyIndex IfConfig (0 for none).
type CASet struct {
	Config   ca.Config
	Root     *ca.Root
	IfActive string
	IfConfig uint64
}

// Apply implements Command and returns ErrChanged if a comparison fails, and during a staged rotation.
func (c CASet) Apply(tx *state.Tx) error {
	active, err := tx.ActiveCARoot(nil)
	if err != nil {
		return err
	}
	old, err := tx.CAState(nil)
	if err != nil {
		return err
	}
	id := ""
	if active != nil {
		id = active.ID
	}
	if id != c.IfActive || old.Config.ModifyIndex != c.IfConfig || old.Rotation != nil {
		return ErrChanged
	}
	if err := tx.PutCAConfig(c.Config); err != nil {
		return err
	}
	switch {
	case c.Root != nil:
		return tx.PutCARoot(*c.Root)
	case active != nil && c.Config.LeafCertTTL > active.LeafTTL:
		longer := *active
		longer.LeafTTL = c.Config.LeafCertTTL
		return tx.PutCARoot(longer)
	}
	return nil
}

// CARootsPrune removes inactive roots of the mesh CA. The active root is never removed.
type CARootsPrune struct{ IDs []string }

// Apply implements Command.
func (c CARootsPrune) Apply(tx *state.Tx) error {
	for _, id := range c.IDs {
		if err := tx.PruneCARoot(id); err != nil {
			return err
		}
	}
	return nil
}

// CAStateSet replaces the configuration, the roots and the rotation of the mesh CA, if state.Tx.CAIndex is at most IfIndex.
type CAStateSet struct {
	State   ca.State
	IfIndex uint64
}

// Apply implements Command and returns ErrChanged after a later change.
func (c CAStateSet) Apply(tx *state.Tx) error {
	if tx.CAIndex() > c.IfIndex {
		return ErrChanged
	}
	return tx.PutCAState(c.State)
}
