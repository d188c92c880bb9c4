package raftnode

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
)

// checkpointTime is how long the view at a checkpoint is kept. It holds the memory of rows that have changed since.
const checkpointTime = 10 * time.Second

// ErrIndexPassed is returned for a view at an index that is neither the last applied one nor a recent checkpoint.
var ErrIndexPassed = errs.New(errs.Conflict, "this server no longer has its data as of the requested Raft index; try again")

// emptyEntry is a log entry without commands. Each is a checkpoint.
var emptyEntry = fsm.Join()

// views relates the content of the store to log indexes.
type views struct {
	mu         sync.Mutex // held while the store and the progress change; guards the fields below
	checkpoint *state.Tx  // the state at index; nil after checkpointTime
	index      uint64
}

// apply applies logs and keeps the view at each checkpoint. Entries are applied together, so other indexes may have no view.
func (m machine) apply(logs []*raft.Log) []any {
	m.views.mu.Lock()
	defer m.views.mu.Unlock()
	results := make([]any, 0, len(logs))
	for len(logs) > 0 {
		n := slices.IndexFunc(logs, func(l *raft.Log) bool { return bytes.Equal(l.Data, emptyEntry) }) + 1
		if n == 0 {
			return append(results, m.applyAll(logs)...)
		}
		results = append(results, m.applyAll(logs[:n])...)
		m.views.keep(m.Read(), logs[n-1].Index)
		logs = logs[n:]
	}
	return results
}

// keep sets the checkpoint. The caller holds mu.
func (v *views) keep(tx *state.Tx, index uint64) {
	v.checkpoint, v.index = tx, index
	time.AfterFunc(checkpointTime, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.index == index {
			v.checkpoint = nil
		}
	})
}

// Checkpoint appends an entry at whose index every server has a ViewAt, however many writes follow. It returns the index, or
// ErrNoLeader on a follower.
func (n *Node) Checkpoint(ctx context.Context) (uint64, error) {
	var entry raft.ApplyFuture
	err := n.wait(ctx, func() raft.Future {
		if err := n.space.check(); err != nil {
			return completed{err}
		}
		entry = n.raft.Apply(emptyEntry, 0)
		return entry
	})
	if err != nil {
		return 0, err
	}
	return entry.Index(), nil
}

// View returns the current state with the index of the last applied entry.
func (n *Node) View() (*state.Tx, uint64) {
	n.views.mu.Lock()
	defer n.views.mu.Unlock()
	return n.fsm.Read(), n.progress.load()
}

// ViewAt waits until index is applied and returns the state at this index, or ErrIndexPassed.
func (n *Node) ViewAt(ctx context.Context, index uint64) (*state.Tx, error) {
	if err := n.WaitApplied(ctx, index); err != nil {
		return nil, err
	}
	n.views.mu.Lock()
	defer n.views.mu.Unlock()
	switch {
	case n.progress.load() == index:
		return n.fsm.Read(), nil
	case n.views.index == index && n.views.checkpoint != nil:
		return n.views.checkpoint, nil
	}
	return nil, ErrIndexPassed
}

// ReplaceState replaces the state of this server by another server's snapshot at index, with the later entries of the local log
// applied to it. After an error the state is unchanged. The caller has to take a Snapshot, or a restart undoes the change.
//
// raft's InstallSnapshot would delete the log, with entries that this server has acknowledged. Here the log stays as it is.
func (n *Node) ReplaceState(ctx context.Context, index uint64, snapshot io.ReadCloser) error {
	next := fsm.New(state.New())
	if err := next.Restore(snapshot); err != nil {
		return err
	}
	if err := n.WaitApplied(ctx, index); err != nil {
		return err
	}
	index, err := n.applyUpTo(next, index, n.progress.load()) // most entries, without delaying the state machine
	if err != nil {
		return err
	}
	n.views.mu.Lock()
	defer n.views.mu.Unlock()
	if _, err := n.applyUpTo(next, index, n.progress.load()); err != nil {
		return err
	}
	n.fsm.ReplaceWith(next)
	n.views.checkpoint = nil
	return nil
}

// applyUpTo applies the entries of the log after index and up to last to f, and returns last.
func (n *Node) applyUpTo(f *fsm.FSM, index, last uint64) (uint64, error) {
	for index++; index <= last; index++ {
		var entry raft.Log
		if err := n.storage.logs.GetLog(index, &entry); err != nil {
			return 0, fmt.Errorf("failed to read log entry %d: %w", index, err)
		}
		if entry.Type == raft.LogCommand {
			f.Apply(&entry)
		}
	}
	return last, nil
}
