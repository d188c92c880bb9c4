package raftnode

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxReplayBytes is the size of the entries that a replay applies together.
	maxReplayBytes = 16 << 20
	// replayDelay is how long entries wait for the next ones.
	replayDelay = 10 * time.Millisecond
)

// replay applies the entries that were in the log at the start in few large transactions. raft passes only 64 at a time, and each
// transaction copies most pages of the indexes.
//
// Nobody waits for the results of these entries: this server can have proposed them only before the start.
type replay struct {
	index, term uint64 // end of the log and current term at the start
	apply       func(logs []*raft.Log) []any

	mu      sync.Mutex // held while entries are applied
	waiting []*raft.Log
	bytes   int
	timer   *time.Timer // applies waiting entries if no others follow; nil before the first
}

// newReplay returns the replay of a log that was just opened.
func newReplay(st *storage, apply func(logs []*raft.Log) []any) (*replay, error) {
	index, err := st.logs.LastIndex()
	if err != nil {
		return nil, err
	}
	term, err := st.stable.GetUint64(keyTerm)
	return &replay{index: index, term: term, apply: apply}, err
}

// add applies logs, or keeps them for a later call or the timer.
func (r *replay) add(logs []*raft.Log) []any {
	r.mu.Lock()
	defer r.mu.Unlock()
	last := logs[len(logs)-1]
	if last.Index >= r.index || last.Term > r.term {
		r.applyWaiting()
		return r.apply(logs)
	}
	r.waiting = append(r.waiting, logs...)
	for _, l := range logs {
		r.bytes += len(l.Data)
	}
	if r.bytes >= maxReplayBytes {
		r.applyWaiting()
		return make([]any, len(logs))
	}
	if r.timer == nil {
		r.timer = time.AfterFunc(replayDelay, r.flush)
	} else {
		r.timer.Reset(replayDelay)
	}
	return make([]any, len(logs))
}

// flush applies the waiting entries.
func (r *replay) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.applyWaiting()
}

func (r *replay) applyWaiting() {
	if r.timer != nil {
		r.timer.Stop()
	}
	if len(r.waiting) > 0 {
		r.apply(r.waiting)
	}
	r.waiting, r.bytes = nil, 0
}
