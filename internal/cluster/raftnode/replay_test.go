package raftnode

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// TestReplay_Transactions passes entries to a replay of a log with 100 entries, the last of term 2, and compares which are applied
// together.
func TestReplay_Transactions(t *testing.T) {
	entries := func(term uint64, size int, indexes ...uint64) (logs []*raft.Log) {
		for _, i := range indexes {
			logs = append(logs, &raft.Log{Index: i, Term: term, Data: make([]byte, size)})
		}
		return logs
	}
	idle := []*raft.Log(nil) // no entry for some time
	for _, tc := range []struct {
		name string
		add  [][]*raft.Log
		want [][]uint64
	}{
		{"the whole log", [][]*raft.Log{entries(1, 1, 1, 2), entries(2, 1, 3, 4), entries(2, 1, 100)}, [][]uint64{{1, 2, 3, 4}, {100}}},
		{"the log ends without a command", [][]*raft.Log{entries(1, 1, 98), entries(2, 1, 99), entries(3, 1, 102)}, [][]uint64{{98, 99}, {102}}},
		{"later entries", [][]*raft.Log{entries(2, 1, 101), entries(2, 1, 102)}, [][]uint64{{101}, {102}}},
		{"the end was replaced by another leader", [][]*raft.Log{entries(2, 1, 50), entries(3, 1, 51), entries(3, 1, 52)}, [][]uint64{{50}, {51}, {52}}},
		{"large entries", [][]*raft.Log{entries(2, maxReplayBytes/2, 1), entries(2, maxReplayBytes/2, 2), entries(2, 1, 3), idle}, [][]uint64{{1, 2}, {3}}},
		{"the leader has committed only a part", [][]*raft.Log{entries(2, 1, 1), entries(2, 1, 2), idle, entries(2, 1, 3), idle}, [][]uint64{{1, 2}, {3}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got [][]uint64
				r := &replay{index: 100, term: 2, apply: func(logs []*raft.Log) []any {
					var together []uint64
					for _, l := range logs {
						together = append(together, l.Index)
					}
					got = append(got, together)
					return make([]any, len(logs))
				}}
				for _, logs := range tc.add {
					if logs == nil {
						time.Sleep(2 * replayDelay)
						synctest.Wait()
					} else if results := r.add(logs); len(results) != len(logs) {
						t.Errorf("%d results for %d entries", len(results), len(logs))
					}
				}
				r.mu.Lock()
				defer r.mu.Unlock()
				if !slices.EqualFunc(got, tc.want, slices.Equal[[]uint64]) {
					t.Errorf("got %v, want %v", got, tc.want)
				}
			})
		})
	}
}
