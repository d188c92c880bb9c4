// Package fsm is the replicated state machine: typed commands, their encoding in log entries, and snapshots. The result
// of a command depends on the command and the state alone, so all servers reach the same state.
package fsm

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/telemetry"
)

// Command is a change of the state. The proposer has set every ID, secret and time in the command. Apply checks all
// preconditions before the first change. Its error is returned to the proposer unchanged.
type Command interface {
	Apply(tx *state.Tx) error
}

// WithResult is a command with a result for its proposer. ApplyWithResult replaces Apply. The result stays on this
// server, as errors do.
type WithResult interface {
	Command
	ApplyWithResult(tx *state.Tx) (any, error)
}

// Applied has the results of the commands in a log entry, one element per command.
type Applied struct {
	Errors  []error // nil, or the reason why the command changed nothing
	Answers []any   // results of commands that implement WithResult
}

// FSM applies the log to a store. It implements raft.FSM.
type FSM struct {
	// CheckFormatVersion returns an error unless all servers support a format version (see FormatVersion). If it is nil, all
	// servers are assumed to support all versions.
	CheckFormatVersion func(number uint64) error
	Metrics            *telemetry.Metrics // may be nil

	// Inherited is set when the end of an upgrade is applied, and cleared by whoever compares the state with that of other servers.
	// Until then it may differ without a fault: older releases have dropped fields from their snapshots that the log contains.
	Inherited atomic.Bool

	store    *state.Store
	timings  []timing
	commands decoder
}

// New returns the state machine of store s. Nothing else may write to s.
func New(s *state.Store) *FSM { return &FSM{store: s, commands: decoder{}} }

// Read returns a view of the current state.
func (f *FSM) Read() *state.Tx { return f.store.Read() }

// ReplaceWith replaces the state by that of other, which may not be used afterwards.
func (f *FSM) ReplaceWith(other *FSM) { f.store.ReplaceWith(other.store) }

// Apply applies the commands of a log entry and returns an Applied. An unknown command causes a panic, because the
// state of this server would differ from then on.
func (f *FSM) Apply(l *raft.Log) any { return f.ApplyAll(l)[0] }

// ApplyAll is Apply for several log entries with commands.
func (f *FSM) ApplyAll(logs ...*raft.Log) []Applied {
	entries, results := make([]state.Entry, len(logs)), make([]Applied, len(logs))
	for i, l := range logs {
		cmds, err := f.commands.decode(l.Data)
		if err == nil {
			err = f.noteFormat(cmds)
		}
		if err != nil {
			panic(fmt.Sprintf("log entry %d: %v", l.Index, err))
		}
		results[i].Answers = make([]any, len(cmds))
		entries[i] = state.Entry{Index: l.Index, Time: l.AppendedAt, Steps: f.steps(cmds, results[i].Answers)}
	}
	for i, failed := range f.store.Apply(entries...) {
		results[i].Errors = failed
	}
	f.recordTimings()
	return results
}

// Supports returns the error with which Apply would panic for the data of a log entry, or nil.
func (f *FSM) Supports(entry []byte) error {
	cmds, err := f.commands.decode(entry)
	if err != nil {
		return err
	}
	return f.noteFormat(cmds)
}

// steps returns a function for each command, which applies it and sets its answer.
func (f *FSM) steps(cmds []Command, answers []any) []func(*state.Tx) error {
	steps := make([]func(*state.Tx) error, len(cmds))
	for i, c := range cmds {
		at := len(f.timings)
		f.timings = append(f.timings, timing{metric: metricOf(c)})
		steps[i] = func(tx *state.Tx) (err error) {
			begun := time.Now()
			if w, ok := c.(WithResult); ok {
				answers[i], err = w.ApplyWithResult(tx)
			} else {
				err = c.Apply(tx)
			}
			f.timings[at].took = time.Since(begun)
			return err
		}
	}
	return steps
}

// StoreConfiguration implements raft.ConfigurationStore. The state does not contain the raft configuration. The method
// exists so that raft counts a configuration change as applied; without it raft takes no snapshot until the next
// command.
func (f *FSM) StoreConfiguration(uint64, raft.Configuration) {}
