package leader

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/ca"
)

// MeshCA is the configuration for the first root of the mesh CA.
type MeshCA struct {
	Initial ca.Settings // used until an operator changes the configuration
	// Rotate creates the first root of an external provider and advances staged rotations, until its context is done. It may be nil.
	Rotate func(context.Context)
}

// pruneWait is the maximum time between checks for old roots. Timers do not follow changes of the clock.
const pruneWait = time.Hour

// providerWait is how long a new cluster waits for the root of an external provider before it becomes ready without.
const providerWait = 2 * time.Second

// initCA creates the first root of the mesh CA with its key and the cluster's UUID, unless a root exists.
func (l *Leader) initCA(ctx context.Context) error {
	created := memdb.NewWatchSet()
	active, err := l.Store.Read().ActiveCARoot(created)
	if err != nil || active != nil {
		return err
	}
	s := l.MeshCA.Initial
	if s.IsExternal() { // Rotate creates it, and the other tasks must not depend on the provider
		limited, cancel := context.WithTimeout(ctx, providerWait)
		defer cancel()
		_ = created.WatchCtx(limited) // the error is that of limited
		return nil
	}
	root, err := ca.BuiltIn{}.NewRoot(ctx, ca.RootSpec{Settings: s, Now: l.now().UTC()})
	if err != nil {
		return err
	}
	_, err = l.Raft.Propose(ctx, fsm.CASet{Config: s.Config, Root: &root})
	if errors.Is(err, fsm.ErrChanged) {
		return nil // created by an earlier leader
	}
	if err == nil {
		l.Log.Info("initialized primary datacenter CA with provider", "provider", s.Provider)
	}
	return err
}

// pruneCA removes inactive roots of the mesh CA after all of their certificates have expired, until ctx is done.
func (l *Leader) pruneCA(ctx context.Context) {
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		wait := pruneWait
		l.retry(ctx, "failed to remove old mesh CA roots", func(ctx context.Context) (err error) {
			wait, err = l.pruneRoots(ctx, changed)
			return err
		})
		until, cancel := context.WithTimeout(ctx, wait)
		_ = changed.WatchCtx(until) // the error is that of until
		cancel()
	}
}

// pruneRoots removes expired inactive roots, and returns the time until the next one expires. changed collects the
// watch channels of the roots.
func (l *Leader) pruneRoots(ctx context.Context, changed memdb.WatchSet) (wait time.Duration, err error) {
	stored, err := l.Store.Read().CAState(changed)
	if err != nil {
		return pruneWait, err
	}
	now, wait := l.now(), pruneWait
	var cmd fsm.CARootsPrune
	for _, r := range stored.Roots {
		if r.Active || stored.Rotation != nil && r.ID == stored.Rotation.RootID {
			continue
		}
		if left := r.PrunedAt().Sub(now); left > 0 {
			wait = min(wait, left)
		} else {
			cmd.IDs = append(cmd.IDs, r.ID)
		}
	}
	if len(cmd.IDs) == 0 {
		return wait, nil
	}
	if _, err = l.Raft.Propose(ctx, cmd); err == nil {
		l.Log.Info("removed roots of the mesh CA that were rotated out", "ids", cmd.IDs)
	}
	return wait, err
}
