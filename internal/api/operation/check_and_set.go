package operation

import (
	"context"
	"reflect"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
)

// CheckIndex returns errs.Conflict if cas is set and is not the ModifyIndex of the stored object, which is 0 if there is none.
func CheckIndex(cas *uint64, stored uint64) error {
	switch {
	case cas == nil || *cas == stored:
		return nil
	case *cas == 0:
		return errs.Errorf(errs.Conflict, "the object already exists: the current index is %d, not 0", stored)
	}
	return errs.Errorf(errs.Conflict, "the current index is %d, not %d: the object has changed since it was read", stored, *cas)
}

// CheckRow is CheckIndex for a row with the field ModifyIndex, which is nil if there is none.
func CheckRow[R any](cas *uint64, row *R) error {
	if row == nil {
		return CheckIndex(cas, 0)
	}
	return CheckIndex(cas, reflect.ValueOf(row).Elem().FieldByName("ModifyIndex").Uint())
}

// ProposeIf proposes cmd. With cas, the row that stored returns has to pass CheckRow, and no other write comes between the two.
func ProposeIf[R any](ctx context.Context, raft Proposer, cmd fsm.Command, cas *uint64, stored func(*state.Tx) (*R, error)) error {
	if cas != nil {
		cmd = fsm.Conditional{Command: cmd, Check: func(tx *state.Tx) error {
			row, err := stored(tx)
			if err != nil {
				return err
			}
			return CheckRow(cas, row)
		}}
	}
	_, err := raft.Propose(ctx, cmd)
	return err
}
