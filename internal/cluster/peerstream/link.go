package peerstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/peering"
)

// link keeps the stream of a peering, and its state. All changes of imported services are made by run, one after the
// other.
type link struct {
	*Streams
	id   string
	log  *slog.Logger
	wake chan struct{} // receives a value after a change of next

	mu      sync.Mutex
	next    *session                // waits for run
	end     context.CancelCauseFunc // of the current exchange; nil without one
	ended   bool                    // run has ended
	status  peering.Status          // without Imported
	started bool                    // there was a stream
	last    time.Time               // of the last message, or the start of run
	dialers dialers

	withheld atomic.Pointer[peering.Remote] // the peer's description, if it was stored without its identity
	rootsAck atomic.Pointer[RootsAck]       // the last from the peer

	rejected map[string]string // why services of the last stream are not imported, by importKey; guarded by mu

	informed bool // the other cluster knows that the peering was deleted; used by run only
}

// session is an authenticated stream, until it is closed.
type session struct {
	ctx    context.Context
	stream Stream
	done   chan error // receives the reason for the end
}

func equal(a, b *peering.Peering) bool { return reflect.DeepEqual(a, b) }

// serve exchanges services over a stream until it ends, instead of an earlier stream.
func (l *link) serve(ctx context.Context, stream Stream) error {
	s := &session{ctx: ctx, stream: stream, done: make(chan error, 1)}
	l.mu.Lock()
	if l.ended {
		l.mu.Unlock()
		return errNotLeader
	}
	if l.next != nil {
		l.next.done <- errReplaced
	}
	l.next = s
	if l.end != nil {
		l.end(errReplaced)
	}
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return <-s.done // also after ctx is done: the stream may not be used any more then
}

// take returns the session that waits.
func (l *link) take() *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.next
	l.next = nil
	return s
}

// run keeps the peering until it is deleted or ctx is done.
func (l *link) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var dialing sync.WaitGroup
	defer func() {
		cancel()
		l.mu.Lock()
		l.ended = true
		l.mu.Unlock()
		if s := l.take(); s != nil {
			s.done <- errNotLeader
		}
		dialing.Wait()
	}()
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: 10 * time.Second}
	named, dials := false, false
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		changed.Add(l.wake)
		p, err := l.Store.Read().PeeringByID(changed, l.id)
		if err == nil && p == nil {
			return
		}
		wait := time.Duration(0)
		if err == nil {
			if !named { // before connect, which logs too
				named, l.log = true, l.Log.With("peer", p.Name)
			}
			if p.Dialer != nil && !dials {
				dials = true
				dialing.Go(func() { l.connect(ctx) })
			}
			wait, err = l.step(ctx, p)
		}
		if err != nil && ctx.Err() == nil {
			l.log.Error("failed to update the state of a peering", logging.Err, err)
			pause.Wait(ctx)
			continue
		}
		pause.Reset()
		if wait == 0 {
			continue
		}
		limit, stop := context.WithTimeout(ctx, wait)
		_ = changed.WatchCtx(limit) // the cause does not matter
		stop()
	}
}

// idle is the wait of step without anything to do.
const idle = time.Hour

// step does what the state of p demands, and returns the time until the next step without a change. 0 means now.
func (l *link) step(ctx context.Context, p *peering.Peering) (time.Duration, error) {
	if deleted, err := isDeleted(l.Store.Read(), p); err != nil || deleted {
		if err != nil {
			return 0, err
		}
		return 0, l.remove(ctx, p)
	}
	if s := l.take(); s != nil {
		err := l.exchange(ctx, p, s)
		l.recordEnd(err)
		s.done <- err
		if errors.Is(err, errDeletedThere) {
			return 0, l.terminate(ctx)
		}
		return 0, nil
	}
	if p.State == peering.Terminated {
		return idle, l.removeImports(ctx, p)
	}
	if left := l.failingAfter() - time.Since(l.last); left > 0 {
		return left, nil
	}
	return idle, l.fail(ctx, p)
}

// terminate stores that the other cluster has deleted the peering.
func (l *link) terminate(ctx context.Context) error {
	l.log.Info("the other cluster has deleted the peering")
	return l.update(ctx, l.id, func(p *peering.Peering) { p.State = peering.Terminated })
}

// exchange runs a session.
func (l *link) exchange(ctx context.Context, p *peering.Peering, s *session) error {
	if s.ctx.Err() != nil { // while run was busy
		return context.Cause(s.ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })()
	l.mu.Lock()
	l.end, l.started, l.status.Failure = cancel, true, peering.Failure{}
	l.withheld.Store(nil)
	if l.next != nil {
		cancel(errReplaced)
	}
	l.mu.Unlock()
	if err := l.update(ctx, l.id, func(p *peering.Peering) { p.State = peering.Active }); err != nil {
		return err
	}
	l.log.Info("connected to the other cluster")
	x := &exchange{link: l, peering: p, stream: s.stream, theirs: make(chan *Imported, 1), acks: make(chan *RootsAck)}
	err := x.run(ctx)
	l.log.Info("the connection to the other cluster has ended", "reason", err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end = nil
	l.informed = l.informed || errors.Is(err, errDeletedHere)
	return err
}

// fail makes everything imported critical, since nothing is known about it any more. A peering with a new token can have
// imported services too, and stays Pending or Establishing.
func (l *link) fail(ctx context.Context, p *peering.Peering) error {
	if p.State == peering.Active {
		l.log.Warn("a peering is failing: its imported services are critical until the other cluster reconnects", "since", l.last)
		if err := l.update(ctx, l.id, func(p *peering.Peering) { p.State = peering.Failing }); err != nil {
			return err
		}
	}
	output := fmt.Sprintf("no message from cluster %q since %s", p.Name, l.last.UTC().Format(time.RFC3339))
	return l.eachImport(ctx, p, func(i *peering.Import) fsm.Command {
		if i.Revision == "" {
			return nil
		}
		return fsm.ImportFail{Peering: p.ID, Namespace: i.Namespace, Name: i.Name, Output: output}
	})
}

// remove deletes a peering after its imported services. The other cluster is informed if it is reachable: if not, its
// dialer learns it with the next call.
func (l *link) remove(ctx context.Context, p *peering.Peering) error {
	var informing sync.WaitGroup
	if p.Dialer != nil && !l.informed {
		informing.Go(func() { l.inform(ctx, p) })
	}
	err := l.removeImports(ctx, p)
	informing.Wait()
	if err != nil {
		return err
	}
	_, err = l.Raft.Propose(ctx, fsm.PeeringDelete{Partition: p.Partition, Name: p.Name, IfIndex: p.ModifyIndex})
	if err == nil {
		l.log.Info("removed a deleted peering")
	}
	if errors.Is(err, fsm.ErrChanged) {
		return nil
	}
	return err
}

func (l *link) removeImports(ctx context.Context, p *peering.Peering) error {
	l.clearRejected()
	return l.eachImport(ctx, p, func(i *peering.Import) fsm.Command {
		return fsm.ImportSet{Peering: p.ID, Import: peering.Import{Name: i.Name, Scope: i.Scope}}
	})
}

// eachImport replicates a command for each imported service. Without a command a service is skipped.
func (l *link) eachImport(ctx context.Context, p *peering.Peering, command func(*peering.Import) fsm.Command) error {
	all, err := l.imports(p)
	if err != nil {
		return err
	}
	in := newImporter(l.Raft, l.log)
	for _, i := range all {
		if cmd := command(i); cmd != nil {
			err = cmp.Or(err, in.propose(ctx, cmd, []string{importKey(i.Namespace, i.Name)}))
		}
	}
	return cmp.Or(err, in.wait())
}

func (l *link) imports(p *peering.Peering) ([]*peering.Import, error) {
	return l.Store.Read().Imports(nil, p.ImportedScope())
}

// revisions returns the revisions of all imported services.
func (x *exchange) revisions() (map[string]string, error) {
	all, err := x.imports(x.peering)
	revisions := make(map[string]string, len(all))
	for _, i := range all {
		revisions[importKey(i.Namespace, i.Name)] = i.Revision
	}
	return revisions, err
}

// sendMessage sends m and records the time.
func (x *exchange) sendMessage(m *Message) error {
	if err := x.stream.Send(m); err != nil {
		return err
	}
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.status.LastSend = &now
	return nil
}

// received records the time of a received message.
func (x *exchange) received(m *Message) {
	now := time.Now()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.last, x.status.LastReceive = now, &now
	if reflect.ValueOf(*m).IsZero() {
		x.status.LastHeartbeat = &now
	}
}

// exported records the names of the exported services, if they have changed.
func (l *link) exported(e *exporter) {
	if !e.renamed {
		return
	}
	e.renamed = false
	names := map[string]bool{}
	for s := range e.known {
		names[s.Name] = true
	}
	sorted := slices.Sorted(maps.Keys(names))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.status.Exported = sorted
}

// state returns the status, and false before the first stream.
func (l *link) state() (peering.Status, bool) {
	l.mu.Lock()
	status, started := l.status, l.started
	for key, reason := range l.rejected {
		status.ImportErrors = append(status.ImportErrors, key+": "+reason)
	}
	status.Silent, status.Copy = time.Since(l.last) >= l.failingAfter(), time.Since(l.dialers.copySeen) < l.failingAfter()
	status.SharedIdentity = l.withheld.Load() != nil
	l.mu.Unlock()
	slices.Sort(status.ImportErrors)
	p, err := l.Store.Read().PeeringByID(nil, l.id)
	if err != nil || p == nil {
		return status, started
	}
	all, err := l.imports(p)
	if err != nil {
		return status, started
	}
	for _, i := range all {
		status.Imported = append(status.Imported, i.Name)
	}
	slices.Sort(status.Imported)
	status.Imported = slices.Compact(status.Imported)
	return status, started
}
