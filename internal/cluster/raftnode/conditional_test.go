package raftnode

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
)

// Proposals that wait together must not all pass their check before the first of them is applied.
func TestPropose_ConditionSeesEarlierCommands(t *testing.T) {
	s := start(t, Config{DataDir: t.TempDir()})
	for round := range 20 {
		cmd := numbered(round)
		absent := func(tx *state.Tx) error {
			if p, err := tx.Policy(nil, cmd.Policy.Scope, cmd.Policy.ID); p == nil {
				return err
			}
			return fsm.ErrChanged
		}
		var created atomic.Int32
		var wg sync.WaitGroup
		for range 32 {
			wg.Go(func() {
				if _, err := s.Propose(t.Context(), fsm.Conditional{Command: cmd, Check: absent}); err == nil {
					created.Add(1)
				}
			})
		}
		wg.Wait()
		if created.Load() != 1 || !s.has(t, round) {
			t.Fatalf("round %d: %d proposals passed the check, want 1", round, created.Load())
		}
	}
}
