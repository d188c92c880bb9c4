package fsm

import (
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	register(commands{
		113: QuerySet{},
		114: QueryDelete{},
	})
}

// QuerySet creates a prepared query. With IfIndex it replaces the query with this ModifyIndex.
type QuerySet struct {
	Query   state.Query
	IfIndex uint64
}

// Apply implements Command and returns ErrChanged if the comparison fails, and errs.Invalid if another query has the
// name or the session does not exist.
func (c QuerySet) Apply(tx *state.Tx) error {
	q := c.Query
	if err := checkQueryIndex(tx, q.ID, c.IfIndex); err != nil {
		return err
	}
	if q.Session != "" {
		s, err := tx.Session(nil, tenancy.Default, q.Session)
		if err != nil {
			return err
		}
		if s == nil {
			return errs.Errorf(errs.Invalid, "invalid session %q", q.Session)
		}
	}
	if !q.Named() {
		return tx.PutQuery(q)
	}
	other, err := tx.QueryByName(nil, q.Name)
	if err != nil {
		return err
	}
	if other != nil && other.ID != q.ID {
		return errs.Errorf(errs.Invalid, "name '%s' aliases an existing query name", q.Name)
	}
	return tx.PutQuery(q)
}

// QueryDelete removes a prepared query, which must still have the ModifyIndex IfIndex.
type QueryDelete struct {
	ID      string
	IfIndex uint64
}

// Apply implements Command and returns ErrChanged if the comparison fails.
func (c QueryDelete) Apply(tx *state.Tx) error {
	if err := checkQueryIndex(tx, c.ID, c.IfIndex); err != nil {
		return err
	}
	return tx.DeleteQuery(c.ID)
}

// checkQueryIndex returns ErrChanged unless the query has the given ModifyIndex; 0 if it does not exist.
func checkQueryIndex(tx *state.Tx, id string, index uint64) error {
	old, err := tx.Query(nil, id)
	if err != nil {
		return err
	}
	if old == nil && index != 0 || old != nil && old.ModifyIndex != index {
		return ErrChanged
	}
	return nil
}
