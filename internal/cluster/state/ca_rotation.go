package state

import (
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// VersionExternalCA is the format version of staged rotations, and the number of their table.
const VersionExternalCA = 153

func caRotationAt(*ca.Rotation) (tenancy.Scope, string) { return tenancy.Default, "" }

// caRotation has a row while a staged rotation is in progress.
var caRotation = stored(VersionExternalCA, &resource[ca.Rotation]{
	at:      caRotationAt,
	rows:    store.NewTable("ca-rotation", caRotationAt),
	indexes: func(r *ca.Rotation) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
})

// CAIndex returns the index of the last change of CAState.
func (tx *Tx) CAIndex() uint64 { return tx.LastIndex(TableCAConfig, TableCARoots, caRotation.table) }

// CAState returns a copy of the configuration, the roots and the rotation of the mesh CA.
func (tx *Tx) CAState(ws memdb.WatchSet) (s ca.State, err error) {
	config, err := tx.CAConfig(ws)
	if err != nil {
		return s, err
	}
	roots, err := tx.CARoots(ws)
	if err != nil {
		return s, err
	}
	for _, r := range roots {
		s.Roots = append(s.Roots, *r)
	}
	s.Config = *config
	s.Rotation, err = caRotation.rows.Get(tx.db, ws, tenancy.Default, "")
	return s, err
}

// PutCAState replaces the result of CAState.
func (tx *Tx) PutCAState(s ca.State) error {
	before, err := tx.CARoots(nil)
	if err != nil {
		return err
	}
	for _, old := range before {
		if !slices.ContainsFunc(s.Roots, func(r ca.Root) bool { return r.ID == old.ID }) {
			if err := caRoots.remove(tx, tenancy.Default, old.ID); err != nil {
				return err
			}
		}
	}
	for _, r := range s.Roots {
		if err := caRoots.put(tx, r); err != nil {
			return err
		}
	}
	if err := tx.PutCAConfig(s.Config); err != nil {
		return err
	}
	if s.Rotation == nil {
		return caRotation.remove(tx, tenancy.Default, "")
	}
	return caRotation.put(tx, *s.Rotation)
}
