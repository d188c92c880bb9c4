package state

import (
	"time"

	"github.com/hashicorp/go-memdb"
)

// Observer receives the changes of a committed write, with its time, see Tx.Time. Each change has the row before, nil
// for a new row, and the row after, nil for a removed row. An empty list with index 0 means that a snapshot has
// replaced the whole state. Observer is called by the only writer, in the order of writes, so it may not block.
type Observer func(index uint64, at time.Time, rows memdb.Changes)

// Observe makes o the store's one observer.
func (s *Store) Observe(o Observer) { s.observer.Store(&o) }

// observe reports the changes of a committed entry to the observer.
func (s *Store) observe(e Entry, rows memdb.Changes) {
	if o := s.observer.Load(); o != nil && len(rows) > 0 {
		(*o)(e.Index, e.Time, rows)
	}
}

// replaced reports to the observer that a snapshot has replaced the state.
func (s *Store) replaced() {
	if o := s.observer.Load(); o != nil {
		(*o)(0, time.Time{}, nil)
	}
}

// LastWrite returns the greatest index at which any table changed.
func (tx *Tx) LastWrite() uint64 {
	m, last := tx.meta(), uint64(1)
	for _, index := range m.changed {
		last = max(last, index)
	}
	return last
}
