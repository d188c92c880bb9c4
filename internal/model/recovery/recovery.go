// Package recovery describes backups, restores, and the recovery of servers on ECS from the loss of their majority.
package recovery

import "time"

// Key is the key of the last Record, as JSON, in the default partition and namespace. An operator deletes it.
const Key = "lictor/control-plane/recovery"

// Sources of the recovered data.
const (
	FromSurvivor = "survivor"
	FromSnapshot = "snapshot"
	FromJournal  = "journal" // after a snapshot
)

// Record describes a recovery.
type Record struct {
	Time         time.Time
	MissingSince time.Time // writes after it may be missing
	From         string
	// Complete is true if no acknowledged write is missing, apart from those that tasks and servers repeat.
	Complete bool `json:",omitempty"`
}
