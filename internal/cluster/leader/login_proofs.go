package leader

import (
	"context"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
)

// maxClockSkew is the additional time for keeping a login's proof, in case the clock of the next leader is behind.
const maxClockSkew = 15 * time.Minute

// removeProofs removes expired proofs of logins.
func (l *Leader) removeProofs(ctx context.Context) error {
	for {
		before := l.now().Add(-maxClockSkew)
		proofs, err := l.Store.Read().LoginProofsExpiring(before, batch)
		if err != nil || len(proofs) == 0 {
			return err
		}
		cmd := fsm.LoginProofsReap{Now: before}
		for _, p := range proofs {
			cmd.Proofs = append(cmd.Proofs, p.Proof)
		}
		if _, err := l.Raft.Propose(ctx, cmd); err != nil {
			return err
		}
	}
}
