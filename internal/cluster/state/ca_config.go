package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func caConfigAt(*ca.Config) (tenancy.Scope, string) { return tenancy.Default, "" }

// caConfig has at most one row.
var caConfig = stored(110, &resource[ca.Config]{
	at:      caConfigAt,
	rows:    store.NewTable("ca-config", caConfigAt),
	indexes: func(c *ca.Config) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
})

// TableCAConfig is the table of the CA configuration.
var TableCAConfig = caConfig.table

// CAConfig returns the stored configuration of the mesh CA, or the defaults, with indexes of 0, if none was stored yet.
func (tx *Tx) CAConfig(ws memdb.WatchSet) (*ca.Config, error) {
	stored, err := caConfig.rows.Get(tx.db, ws, tenancy.Default, "")
	if err != nil || stored != nil {
		return stored, err
	}
	normal := ca.DefaultConfig()
	return &normal, nil
}

// PutCAConfig stores the configuration of the mesh CA.
func (tx *Tx) PutCAConfig(c ca.Config) error { return caConfig.put(tx, c) }
