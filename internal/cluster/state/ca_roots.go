package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func caRootAt(r *ca.Root) (tenancy.Scope, string) { return tenancy.Default, r.ID }

var caRoots = stored(10, &resource[ca.Root]{
	at:      caRootAt,
	rows:    store.NewTable("ca-roots", caRootAt),
	indexes: func(r *ca.Root) (*uint64, *uint64) { return &r.CreateIndex, &r.ModifyIndex },
})

// TableCARoots is the table of CA roots.
var TableCARoots = caRoots.table

// CARoots returns the roots of the mesh CA, sorted by ID.
func (tx *Tx) CARoots(ws memdb.WatchSet) ([]*ca.Root, error) {
	return caRoots.rows.List(tx.db, ws, tenancy.Default)
}

// ActiveCARoot returns the signing root, or nil before the first root.
func (tx *Tx) ActiveCARoot(ws memdb.WatchSet) (*ca.Root, error) {
	roots, err := tx.CARoots(ws)
	if err != nil {
		return nil, err
	}
	for _, r := range roots {
		if r.Active {
			return r, nil
		}
	}
	return nil, nil
}

// PutCARoot creates or replaces a root. If r is active, the previously active root becomes inactive, and its
// RotatedOutAt is the creation time of r.
func (tx *Tx) PutCARoot(r ca.Root) error {
	if r.Active {
		old, err := tx.ActiveCARoot(nil)
		if err != nil {
			return err
		}
		if old != nil && old.ID != r.ID {
			retired := *old
			retired.Active, retired.RotatedOut = false, r.Created
			if err := caRoots.put(tx, retired); err != nil {
				return err
			}
		}
	}
	return caRoots.put(tx, r)
}

// PruneCARoot removes an inactive root with the cross-signed certificates, and ignores all remaining IDs and the root of a
// rotation.
func (tx *Tx) PruneCARoot(id string) error {
	old, err := caRoots.rows.Get(tx.db, nil, tenancy.Default, id)
	if err != nil || old == nil || old.Active {
		return err
	}
	if r, err := caRotation.rows.Get(tx.db, nil, tenancy.Default, ""); err != nil || r != nil && r.RootID == id {
		return err
	}
	if err := caRoots.remove(tx, tenancy.Default, id); err != nil {
		return err
	}
	left, err := tx.CARoots(nil)
	if err != nil {
		return err
	}
	for _, r := range left {
		if err := caRoots.put(tx, r.WithoutCrossCerts(func(by string) bool { return by == id })); err != nil {
			return err
		}
	}
	return nil
}
