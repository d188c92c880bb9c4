package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func autopilotAt(*autopilot.Config) (tenancy.Scope, string) { return tenancy.Default, "" }

// autopilotConfig has at most one row.
var autopilotConfig = stored(11, &resource[autopilot.Config]{
	at:      autopilotAt,
	rows:    store.NewTable("autopilot", autopilotAt),
	indexes: func(c *autopilot.Config) (*uint64, *uint64) { return &c.CreateIndex, &c.ModifyIndex },
})

// TableAutopilot is the table of the Autopilot configuration.
var TableAutopilot = autopilotConfig.table

// Autopilot returns the stored Autopilot configuration, nil if an operator has never set one.
func (tx *Tx) Autopilot(ws memdb.WatchSet) (*autopilot.Config, error) {
	return autopilotConfig.rows.Get(tx.db, ws, tenancy.Default, "")
}

// PutAutopilot stores the Autopilot configuration.
func (tx *Tx) PutAutopilot(c autopilot.Config) error { return autopilotConfig.put(tx, c) }
