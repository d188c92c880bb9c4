package state

import (
	"time"

	"github.com/lictor/lictor/internal/model/acl"
)

// Restored is when an operator or a recovery last replaced the data by a snapshot. No command reads it and no hash covers it.
type Restored struct {
	Index uint64 // above all indexes of the snapshot and of the replaced data
	Time  time.Time
}

// LastRestore returns the zero value if the data was never restored.
func (tx *Tx) LastRestore() Restored {
	if r := tx.meta().restored; r != nil {
		return *r
	}
	return Restored{}
}

// SetRestored records a restore at tx's index.
func (tx *Tx) SetRestored(now time.Time) error {
	m := tx.meta()
	m.restored = &Restored{Index: tx.index, Time: now}
	return tx.putMeta(m)
}

// Origin identifies the data by the creation of its anonymous token. A restore or recovery keeps it, while servers that start
// empty have another one, even with the same trust domain. It is "" without ACLs.
func (tx *Tx) Origin() (string, error) {
	anonymous, err := tx.TokenByAccessor(nil, acl.AnonymousAccessor)
	if anonymous == nil {
		return "", err
	}
	return anonymous.CreateTime.UTC().Format(time.RFC3339Nano), nil
}
