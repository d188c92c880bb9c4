package meshca

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
)

const (
	firstPoll = 200 * time.Millisecond
	lastPoll  = 5 * time.Second
	// settleTime follows the last acknowledgement: Envoy acknowledges before it uses a configuration, and applications that
	// watch the roots acknowledge nothing.
	settleTime = 2 * time.Second
)

// Rotations has the leader's tasks for external providers and staged rotations. All fields are required.
type Rotations struct {
	Signers *Signers
	Raft    interface {
		Propose(ctx context.Context, cmd fsm.Command) (index uint64, err error)
	}
	Node    string      // of this server
	Initial ca.Settings // of a new cluster
	// Behind returns the proxies, client agents and peers that lack the roots in tx, or a certificate of the active one.
	Behind func(ctx context.Context, tx *state.Tx) ([]Straggler, error)

	last atomic.Pointer[Status]
}

// Last returns the leader's latest status without any request. It is nil unless there is a rotation or an external provider.
func (r *Rotations) Last() *Status { return r.last.Load() }

// Run creates the first root of an external provider and advances rotations, until ctx is done. The leader calls it.
func (r *Rotations) Run(ctx context.Context) {
	defer r.last.Store(nil)
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		tx := r.Signers.Store.Read()
		stored, err := tx.CAState(changed)
		if err == nil {
			unchanged, cancel := context.WithCancel(ctx)
			done := make(chan error, 1)
			go func() {
				defer cancel()
				done <- r.step(unchanged, tx, stored)
			}()
			outdated := changed.WatchCtx(unchanged) == nil // also ends with the step
			cancel()
			if err = <-done; outdated {
				continue
			}
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, fsm.ErrChanged) {
			r.Signers.Log.Error("failed to update the mesh CA; retrying", logging.Err, err)
			backoff.For(ctx, time.Second)
		}
	}
}

// step stores the successor of a state once that is due, or waits until ctx is done.
func (r *Rotations) step(ctx context.Context, tx *state.Tx, stored ca.State) (err error) {
	r.last.Store(nil)
	switch active := stored.Active(); {
	case active == nil && r.Initial.IsExternal():
		err = r.createRoot(ctx, &stored)
	case stored.Rotation != nil:
		if err = r.awaitAll(ctx, tx); err == nil {
			backoff.For(ctx, settleTime)
			err = r.awaitAll(ctx, tx) // for those that have returned in the meantime
		}
		if err == nil {
			r.Signers.Log.Info("a phase of the mesh CA's rotation is complete", "phase", stored.Phase(), "root", stored.Rotation.RootID)
			stored.Advance(time.Now().UTC())
		}
	case active != nil && active.IsExternal():
		for ok := true; ok; ok = backoff.For(ctx, lastPoll) {
			r.last.Store(r.serverStatus(ctx, tx, &stored))
		}
		return nil
	default:
		<-ctx.Done()
		return nil
	}
	if err == nil {
		_, err = r.Raft.Propose(ctx, fsm.CAStateSet{State: stored, IfIndex: tx.CAIndex()})
	}
	return err
}

// createRoot adds the first root to stored, as soon as the provider works.
func (r *Rotations) createRoot(ctx context.Context, stored *ca.State) error {
	for pause := retries(r.Initial.Provider); ctx.Err() == nil; pause.Wait(ctx) {
		now := time.Now().UTC()
		tried, err := r.Signers.Try(ctx, ca.RootSpec{Settings: r.Initial, Now: now})
		if err == nil {
			r.Signers.Log.Info("initialized primary datacenter CA with provider", "provider", r.Initial.Provider)
			for _, text := range tried.Warnings {
				r.Signers.Log.Warn("check connect.ca_config", "warning", text)
			}
			return stored.Configure(tried.Config, tried.Root, false, now)
		}
		r.Signers.Log.Error("failed to initialize the mesh CA", logging.Err, err)
		r.last.Store(&Status{Provider: r.Initial.Provider, Phase: ca.NoRotation, Servers: []Server{{r.Node, Signing{Error: err.Error()}}}})
	}
	return ctx.Err()
}

// awaitAll returns once each straggler has caught up. Proxies that appear later get the current roots anyway, and in a large mesh
// some are always starting.
func (r *Rotations) awaitAll(ctx context.Context, tx *state.Tx) error {
	var awaited map[Straggler]bool
	for pause := (backoff.Backoff{First: firstPoll, Last: lastPoll}); ctx.Err() == nil; pause.Wait(ctx) {
		status, err := r.Status(ctx, tx)
		if err != nil {
			return err
		}
		r.last.Store(status)
		remaining := map[Straggler]bool{}
		for _, s := range status.Behind {
			if s.Reason = ""; awaited == nil || awaited[s] || s.Kind != KindProxy {
				remaining[s] = true
			}
		}
		if awaited = remaining; len(awaited) == 0 {
			break
		}
	}
	return ctx.Err()
}
