package fsm

import (
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/state"
)

func init() {
	register(commands{18: AutopilotSet{}})
}

// AutopilotSet stores the autopilot configuration. With Compare the stored configuration must have the ModifyIndex
// IfIndex, 0 if none is stored.
type AutopilotSet struct {
	Config  autopilot.Config
	Compare bool
	IfIndex uint64
}

// Apply implements Command and returns ErrChanged if the comparison fails.
func (c AutopilotSet) Apply(tx *state.Tx) error {
	old, err := tx.Autopilot(nil)
	if err != nil {
		return err
	}
	index := uint64(0)
	if old != nil {
		index = old.ModifyIndex
	}
	if c.Compare && c.IfIndex != index {
		return ErrChanged
	}
	return tx.PutAutopilot(c.Config)
}
