// Package leader runs the tasks of the cluster leader: it creates the initial objects for ACLs and the mesh CA, removes
// expired tokens and sessions, and updates the raft configuration and the catalog nodes by gossip membership.
package leader

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/telemetry"
	"github.com/lictor/lictor/internal/model/kv"
)

// Wait times between attempts of a failed task.
const (
	firstRetry = 200 * time.Millisecond
	lastRetry  = 20 * time.Second
)

// Raft is the interface to replication.
type Raft interface {
	// LeaderCh receives a value after each possible change of leadership. Before a true, Store has applied all earlier
	// writes.
	LeaderCh() <-chan bool
	Propose(ctx context.Context, cmd fsm.Command) (index uint64, err error)
}

// Store is the replicated state.
type Store interface {
	Read() *state.Tx             // a consistent view
	RestoredCh() <-chan struct{} // closed after a snapshot was restored
}

// Peerings are the connections to other clusters.
type Peerings interface {
	Run(ctx context.Context) // until ctx is done
}

// Leader runs the leader's tasks while this server is the leader.
type Leader struct {
	Raft  Raft
	Store Store
	Log   *slog.Logger
	Now   func() time.Time // nil is time.Now

	Metrics *telemetry.Metrics // may be nil
	Node    string             // name of this server, for the log

	ACLs              bool           // ACLs are enabled
	InitialManagement logging.Secret // secret of the initial management token; "" for none
	ControlPlane      bool           // keep the token with ControlPlaneAccessor
	MeshCA            *MeshCA        // nil without a mesh CA: connect and auto_encrypt are disabled
	Entries           *Entries       // created if missing; may be nil
	Autopilot         *Autopilot     // nil leaves the raft configuration unchanged
	Nodes             *Nodes         // nil leaves the catalog unchanged
	Renewals          *kv.Renewals   // of sessions; nil disables the expiration of sessions
	LockDelays        *LockDelays    // nil ends lock delays by the time of day
	Peerings          Peerings       // nil without connections to other clusters
	Began             func()         // called after the initial objects of a term exist; may be nil

	// Revocations completes and expires revocations until its context is done; may be nil.
	Revocations func(context.Context) error
	// LoginChecks keeps calls away from tasks that cannot log in, until its context is done; may be nil.
	LoginChecks func(context.Context) error
	// Deployments judges the deployments of ECS services until its context is done; may be nil.
	Deployments func(context.Context)
	// CatchUp fetches what only the memory of other servers has; may be nil.
	CatchUp func(context.Context)

	// Backups saves the state in the bucket of managed servers until its context is done; may be nil.
	Backups func(context.Context)

	// CompareStates runs until its context is done, once every server has the format of this release. With nil the format is not
	// recorded either.
	CompareStates func(context.Context)
}

// Run runs the tasks whenever this server is the leader, until ctx is done.
func (l *Leader) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case leads := <-l.Raft.LeaderCh():
			for leads {
				leads = l.term(ctx)
			}
		}
	}
}

// term runs the tasks until the next change of leadership, and returns whether this server leads again. After a
// restored snapshot the tasks are restarted.
func (l *Leader) term(ctx context.Context) (leads bool) {
	l.Log.Info("cluster leadership acquired")
	l.Log.Info("New leader elected", "payload", l.Node) // operators search for both lines
	for {
		replaced := l.Store.RestoredCh()
		run, end := context.WithCancel(ctx)
		var tasks sync.WaitGroup
		tasks.Go(func() { l.lead(run) })
		stop := func() {
			end()
			tasks.Wait()
		}
		select {
		case <-ctx.Done():
			stop()
			return false
		case leads = <-l.Raft.LeaderCh():
			stop()
			return leads
		case <-replaced:
			stop()
		}
	}
}

// lead runs the tasks until ctx is done.
func (l *Leader) lead(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	if l.Backups != nil { // first, since writes wait for it
		tasks.Go(func() { l.Backups(ctx) })
	}
	if l.CatchUp != nil {
		tasks.Go(func() { l.CatchUp(ctx) })
	}
	if l.CompareStates != nil {
		_ = l.raiseFormat(ctx) // before the first write of a new cluster; compareStates retries
		tasks.Go(func() { l.compareStates(ctx) })
	}
	if err := l.deriveVirtualIPs(ctx); err != nil { // before the first registrations of a new cluster
		tasks.Go(func() { l.retry(ctx, "failed to switch to virtual IPs derived from service names", l.deriveVirtualIPs) })
	}
	if l.ACLs {
		l.retry(ctx, "failed to initialize ACLs", l.initACLs)
		if l.CompareStates != nil && l.startRecording(ctx) != nil { // before the first registrations of a new cluster
			tasks.Go(func() { l.retry(ctx, "failed to start recording the uses of tokens", l.startRecording) })
		}
		if l.ControlPlane {
			tasks.Go(func() { l.retry(ctx, "failed to create the control plane's token", l.keepControlPlaneToken) })
		}
	}
	if l.MeshCA != nil {
		if l.MeshCA.Rotate != nil {
			tasks.Go(func() { l.MeshCA.Rotate(ctx) })
		}
		l.retry(ctx, "failed to initialize the mesh CA", l.initCA)
	}
	if l.Entries != nil {
		l.retry(ctx, "failed to create the bootstrap config entries", l.initEntries)
	}
	if l.Began != nil && ctx.Err() == nil {
		l.Began()
	}
	if l.Autopilot != nil {
		tasks.Go(func() { l.runAutopilot(ctx) })
	}
	if l.Nodes != nil {
		tasks.Go(func() { l.reconcile(ctx) })
	}
	if l.MeshCA != nil {
		tasks.Go(func() { l.pruneCA(ctx) })
	}
	if l.Entries != nil {
		tasks.Go(func() { l.watchEntries(ctx) })
	}
	if l.Revocations != nil {
		tasks.Go(func() { l.retry(ctx, "failed to update the revocations", l.Revocations) })
	}
	if l.LoginChecks != nil {
		tasks.Go(func() { l.retry(ctx, "failed to update the checks of tasks that cannot log in", l.LoginChecks) })
	}
	if l.Deployments != nil {
		tasks.Go(func() { l.Deployments(ctx) })
	}
	tasks.Go(func() { l.purge(ctx) })
	tasks.Go(func() { l.keepVirtualIPs(ctx) })
	if l.Renewals != nil {
		tasks.Go(func() { l.expireSessions(ctx) })
	}
	if l.Peerings != nil {
		tasks.Go(func() { l.Peerings.Run(ctx) })
	}
	if l.LockDelays != nil {
		tasks.Go(func() { l.endLockDelays(ctx) })
	}
	l.reap(ctx)
}

// retry runs task until it succeeds or ctx is done, with increasing wait times. It logs message with each error, except
// while waiting for the upgrade of a server.
func (l *Leader) retry(ctx context.Context, message string, task func(context.Context) error) {
	pause := backoff.Backoff{First: firstRetry, Last: lastRetry}
	for {
		err := task(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		if !errors.Is(err, fsm.ErrOldServers) {
			l.Log.Error(message, "error", err)
		}
		pause.Wait(ctx)
	}
}

func (l *Leader) now() time.Time {
	if l.Now == nil {
		return time.Now()
	}
	return l.Now()
}
