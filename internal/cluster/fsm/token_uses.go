package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
)

func init() { register(commands{state.VersionTokenUses: TokenUsesRecord{}}) }

// TokenUsesRecord stores the last uses of tokens, and removes those of deleted tokens. Now of the first such command is the start
// of the recording.
type TokenUsesRecord struct {
	Uses []state.TokenUse
	Now  time.Time
}

// Apply implements Command.
func (c TokenUsesRecord) Apply(tx *state.Tx) error {
	start, err := tx.LastUse(state.RecordingStart)
	if err == nil && start.IsZero() {
		err = tx.RaiseLastUse(state.RecordingStart, c.Now)
	}
	if err != nil {
		return err
	}
	for _, u := range c.Uses {
		t, err := tx.TokenByAccessor(nil, u.AccessorID)
		if t != nil {
			err = tx.RaiseLastUse(u.AccessorID, u.Time)
		}
		if err != nil {
			return err
		}
	}
	return tx.PruneLastUses()
}
