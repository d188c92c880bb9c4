package ecsserver

import (
	"cmp"
	"context"
	"errors"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

const (
	searchInterval  = time.Second      // between reads of the record without a leader
	settledInterval = 10 * time.Second // and with one
)

// plane runs the server of one task of the control plane.
type plane struct {
	*agent
	config        *PlaneConfig
	trust         taskrole.Trust
	access        Access
	failed        failedSettings
	address       string
	recoveryToken logging.Secret // of the local agent, which accepts it without a leader
	bucket        *bucket
	tasks         *tasks
	fail          context.CancelCauseFunc // ends the task

	// Only the goroutine of run uses these.
	disk        *disk
	configs     []string // the agent's files; nil until the secrets are loaded
	process     *process // nil while halted
	prepared    *prepared
	background  sync.WaitGroup
	failures    int // of step, since it last settled
	lastWarning warning

	record   atomic.Pointer[membership.Record] // as last read
	observed atomic.Pointer[observation]       // nil until the agent has responded
	serving  atomic.Bool                       // the agent should be running
	crashes  atomic.Int32                      // of the agent, in a row
}

// run returns after ctx has ended and the server has left, or with the reason why this task cannot be a server.
func (p *plane) run(ctx context.Context) (err error) {
	for _, dir := range []string{p.config.DataDir, p.config.FilesDir, cmp.Or(p.config.AuditDir, p.config.DataDir)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}
	if p.disk, err = openDisk(p.config.DataDir, p.bucket.Name, p.tasks.self); err != nil {
		return err
	}
	life, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p.fail = fail
	p.background.Go(func() { p.writeHeartbeats(life) })
	for life.Err() == nil {
		p.wait(life, p.step(life))
	}
	if ctx.Err() == nil {
		err = context.Cause(life)
	}
	p.background.Wait()
	return errors.Join(err, p.leave(context.WithoutCancel(ctx)))
}

// errProgress means that a step has changed something, so that the next one may too.
var errProgress = errors.New("not settled yet")

// wait pauses after a step.
func (p *plane) wait(ctx context.Context, result error) {
	switch {
	case ctx.Err() != nil, errors.Is(result, errProgress):
	case errors.Is(result, errConflict):
		pause(ctx, searchInterval/10)
	case errors.Is(result, errInvalidConfig), errors.Is(result, errNotRestored) && p.failures >= maxCrashes:
		p.fail(result)
	case result != nil:
		p.warn("cannot update this server's membership; retrying", result)
		p.failures++
		pause(ctx, min(time.Duration(p.failures)*searchInterval, settledInterval/2))
	default:
		p.failures = 0
		before := p.self()
		pause(ctx, searchInterval)
		_ = pollFor(ctx, settledInterval-searchInterval, func() (bool, error) { // its only error is that of ctx
			now := p.self()
			return !before.HasLeader || !now.HasLeader || now.IsLeader != before.IsLeader ||
				now.HasExternalServers != before.HasExternalServers, nil
		})
	}
}

// step reads the record, and does what membership.Decide returns.
func (p *plane) step(ctx context.Context) error {
	if p.disk.Phase == membership.Running && p.process == nil { // also after a restart of the container, even if S3 fails
		if err := p.loadSecrets(ctx, false); err != nil {
			return err
		}
		p.startAgent(ctx)
	}
	self := p.self()
	stored, etag, err := p.bucket.readRecord(ctx)
	if err != nil {
		return err
	}
	if etag == "" {
		return cmp.Or(p.createRecord(ctx), errProgress)
	}
	p.record.Store(&stored)
	next, action, err := p.decide(ctx, stored, self)
	if err != nil {
		return err
	}
	if action == membership.Run { // a task with an invalid configuration must not count as a running server
		if err := p.loadSecrets(ctx, false); err != nil {
			return err
		}
	}
	if action == membership.Run || !reflect.DeepEqual(next, stored) {
		if err := p.bucket.writeRecord(ctx, next, etag); err != nil {
			return err
		}
		p.record.Store(&next)
	}
	if action == membership.None {
		p.explainWait(&next, self)
		return nil
	}
	return cmp.Or(p.act(ctx, action, &next), errProgress)
}

// decide is membership.Decide with what ECS and the bucket report.
func (p *plane) decide(ctx context.Context, stored membership.Record, self membership.Self) (membership.Record, membership.Action, error) {
	now := time.Now().UTC()
	next, action := membership.Decide(stored, self, nil, now)
	if action == membership.Reset || self.HasLeader && !self.IsLeader {
		return next, action, nil
	}
	timeout := requestTimeout
	if action == membership.Run { // a slow ECS must not delay a new server
		timeout = 2 * time.Second
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ended, err := p.tasks.ended(limited, stored.Members)
	if err != nil && ctx.Err() == nil {
		p.warn("ECS does not report which tasks have stopped, so none counts as stopped", err)
	}
	next, action = membership.Decide(stored, self, ended, now)
	if action == membership.Adopt && next.Epoch != stored.Epoch { // a stopping task may have uploaded its log meanwhile
		newest, err := p.bucket.Newest(ctx)
		if err != nil {
			return next, action, err
		}
		if newest.Compare(p.prepared.data.Newest) > 0 {
			self.Prepared = nil
			next, action = membership.Decide(stored, self, ended, now)
		}
	}
	return next, action, nil
}

func (p *plane) act(ctx context.Context, action membership.Action, record *membership.Record) error {
	switch action {
	case membership.Run:
		p.prepared = nil
		if p.observed.Load() == nil {
			p.observed.Store(&observation{log: p.disk.Log, syncedAt: p.disk.SyncedAt})
		}
		return p.disk.update(func(s *diskState) { s.Phase = membership.Running })
	case membership.Halt:
		return p.halt(ctx)
	case membership.Prepare:
		return p.prepare(ctx, record.Epoch)
	case membership.Adopt:
		p.prepared.logStart(p.log)
		return p.reset(diskState{Epoch: p.prepared.Epoch, ID: p.prepared.ID, Phase: membership.Running})
	default:
		if p.disk.Log.Index > 0 || p.process != nil {
			p.log.Info("the cluster has continued without this server's log; joining it with an empty data directory")
		}
		return p.resetEmpty(record.Epoch)
	}
}

// reset makes this task another raft server.
func (p *plane) reset(state diskState) error {
	p.stopAgent()
	p.observed.Store(nil)
	p.prepared = nil
	return p.disk.reset(state)
}

func (p *plane) resetEmpty(epoch uint64) error {
	return p.reset(diskState{Epoch: epoch, ID: p.disk.newID(), Phase: membership.Halted})
}

func (p *plane) self() membership.Self {
	self := membership.Self{
		Task: p.tasks.self, Cluster: p.tasks.cluster, Address: p.address,
		Epoch: p.disk.Epoch, ID: p.disk.ID, Phase: p.disk.Phase,
	}
	if p.prepared != nil {
		self.Prepared = &p.prepared.Prepared
	}
	if o := p.observed.Load(); self.Phase != membership.Running {
		self.Log = new(p.disk.Log)
	} else if o != nil {
		self.Log, self.HasLeader, self.IsLeader = &o.log, o.hasLeader, o.isLeader
		for _, id := range o.log.Servers() {
			self.HasExternalServers = self.HasExternalServers || !p.disk.isMemberID(id)
		}
	}
	return self
}

// createRecord writes the first record. Somebody may have deleted that of a running cluster, so it names all tasks that ECS lists:
// no cluster starts before each has halted or ended.
func (p *plane) createRecord(ctx context.Context) error {
	others, err := p.tasks.others(ctx)
	if err != nil {
		return err
	}
	newest, err := p.bucket.Newest(ctx)
	if err != nil {
		return err
	}
	self := membership.Member{Task: p.tasks.self, Cluster: p.tasks.cluster, Added: time.Now().UTC()}
	r := membership.Record{Epoch: max(p.disk.Epoch, newest.Epoch), Members: append([]membership.Member{self}, others...)}
	return p.bucket.writeRecord(ctx, r, "")
}

// loadSecrets writes the agent's files once, and starts what needs the secrets. Only the task that starts the cluster may create
// them.
func (p *plane) loadSecrets(ctx context.Context, create bool) (err error) {
	if p.configs != nil {
		return nil
	}
	if p.configs, err = p.configure(ctx, create); err != nil {
		return err
	}
	interval := seconds(p.config.Timers.StatusSeconds, statusInterval)
	p.background.Go(func() { p.printStatus(ctx, interval) })
	p.background.Go(func() { p.renewCertificates(ctx) })
	p.background.Go(func() { p.followToken(ctx, interval) })
	return nil
}

// explainWait logs which tasks a server without a leader waits for.
func (p *plane) explainWait(r *membership.Record, self membership.Self) {
	if self.HasLeader {
		p.lastWarning.waitingSince = time.Time{}
		return
	}
	if p.lastWarning.waitingSince.IsZero() {
		p.lastWarning.waitingSince = time.Now()
	}
	if time.Since(p.lastWarning.waitingSince) < warningInterval {
		return
	}
	p.lastWarning.waitingSince = time.Now()
	var silent []string
	for _, m := range r.Members {
		if m.Leaderless == nil {
			silent = append(silent, m.Task)
		}
	}
	p.log.Warn("this server has no leader; a recovery starts only if a majority has stopped, and all other tasks have reported that",
		"tasks_without_report", silent, "external_servers", r.External)
}

const warningInterval = 30 * time.Second

// warning limits how often the loop of run logs.
type warning struct {
	message          string
	at, waitingSince time.Time
}

func (p *plane) warn(message string, err error) {
	if w := &p.lastWarning; w.message != message || time.Since(w.at) > warningInterval {
		w.message, w.at = message, time.Now()
		p.log.Warn(message, "err", err)
	}
}
