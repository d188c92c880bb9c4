package fsm

import "github.com/lictor/lictor/internal/cluster/state"

// Conditional is a command with a condition that the leader checks, after all earlier commands have been applied and before any later
// one. Only Command enters the log, so servers of all releases apply it alike.
type Conditional struct {
	Command
	Check func(*state.Tx) error
}

// CheckCondition returns the error of a Conditional's check, and nil for other commands.
func (f *FSM) CheckCondition(c Command) error {
	if conditional, ok := c.(Conditional); ok {
		return conditional.Check(f.store.Latest())
	}
	return nil
}

// withoutCondition returns the command that enters the log for c.
func withoutCondition(c Command) Command {
	if conditional, ok := c.(Conditional); ok {
		return conditional.Command
	}
	return c
}
