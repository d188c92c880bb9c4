package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/observed"
)

func init() {
	register(commands{state.VersionObservedCalls: CallsObserve{}, state.VersionObservedGaps: CallGapsSet{}})
}

// CallsObserve removes the pairs without a call since Oldest, and stores Calls. Calls to a namespace that does not exist are
// dropped.
type CallsObserve struct {
	Calls  []observed.Call
	Oldest time.Time // zero removes nothing
}

// Apply implements Command.
func (c CallsObserve) Apply(tx *state.Tx) error {
	if !c.Oldest.IsZero() {
		if err := expireCalls(tx, c.Oldest); err != nil {
			return err
		}
	}
	for _, call := range c.Calls {
		if tx.CheckScope(call.Destination.Scope) != nil {
			continue
		}
		if err := tx.PutObservedCall(call); err != nil {
			return err
		}
	}
	return nil
}

func expireCalls(tx *state.Tx, oldest time.Time) error {
	all, err := tx.ObservedCalls()
	for _, call := range all {
		if err == nil && call.Last.Before(oldest) {
			err = tx.DeleteObservedCall(call)
		}
	}
	return err
}

// CallGapsSet replaces the gaps in the observed calls.
type CallGapsSet struct{ Gaps observed.Gaps }

// Apply implements Command.
func (c CallGapsSet) Apply(tx *state.Tx) error { return tx.SetObservedGaps(c.Gaps) }
