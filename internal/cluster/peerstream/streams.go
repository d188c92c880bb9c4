package peerstream

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/reason"
)

// Proposer replicates commands.
type Proposer interface {
	Propose(ctx context.Context, cmd fsm.Command) (index uint64, err error)
}

// Streams has the streams to other clusters while this server is the leader.
type Streams struct {
	Store      interface{ Read() *state.Tx }
	Raft       Proposer
	Log        *slog.Logger
	Datacenter string
	ServerIDs  func() []string // the sorted raft IDs of this cluster's servers, which a restored snapshot does not change
	// Unsynced returns the proxies that may lack their configuration. With nil the roots of peers are not acknowledged.
	Unsynced func(context.Context) ([]proxycfg.SyncStatus, error)

	Heartbeat    time.Duration // 0 is peering.Heartbeat
	FailingAfter time.Duration // 0 is peering.FailingAfter
	Timeout      time.Duration // for a handshake with another cluster; 0 is 5 s
	LastRetry    time.Duration // longest wait between attempts to connect; 0 is 10 s

	limits   limits // zero is defaultLimits
	changes  changes
	identity sync.Mutex // held from the decision that a peer owns its trust domain until it is stored

	mu    sync.Mutex
	term  context.Context  // of the leadership; nil while another server leads
	links map[string]*link // by ID of the peering
	tasks *sync.WaitGroup  // of the links
}

// errNotLeader makes the dialer call another server.
var errNotLeader = reason.With(reason.NotLeader,
	errs.New(errs.Unavailable, "this server is not the leader of its cluster: call another one"))

func (s *Streams) heartbeat() time.Duration    { return cmp.Or(s.Heartbeat, peering.Heartbeat) }
func (s *Streams) failingAfter() time.Duration { return cmp.Or(s.FailingAfter, peering.FailingAfter) }
func (s *Streams) timeout() time.Duration      { return cmp.Or(s.Timeout, 5*time.Second) }
func (s *Streams) lastRetry() time.Duration    { return cmp.Or(s.LastRetry, 10*time.Second) }

// Observe is a state.Observer, which finds what has to be exported.
func (s *Streams) Observe(index uint64, at time.Time, rows memdb.Changes) {
	s.changes.Observe(index, at, rows)
}

// Run keeps the streams of all peerings, until ctx is done. The leader calls it.
func (s *Streams) Run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	s.mu.Lock()
	s.term, s.links, s.tasks = ctx, map[string]*link{}, &sync.WaitGroup{}
	tasks := s.tasks
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		s.term = nil // no new links
		s.mu.Unlock()
		cancel()
		tasks.Wait()
	}()
	pause := backoff.Backoff{First: 100 * time.Millisecond, Last: 10 * time.Second}
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		all, err := s.Store.Read().AllPeerings(changed)
		if err != nil {
			s.Log.Error("failed to read the peerings", logging.Err, err)
			pause.Wait(ctx)
			continue
		}
		for _, p := range all {
			s.link(p.ID)
		}
		_ = changed.WatchCtx(ctx) // ends with ctx, checked by the loop
	}
}

// link returns the link of a stored peering, and starts it if necessary. It returns nil if this server does not lead.
func (s *Streams) link(id string) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term == nil {
		return nil
	}
	l := s.links[id]
	if l != nil {
		return l
	}
	l = &link{Streams: s, id: id, log: s.Log, wake: make(chan struct{}, 1), last: time.Now()}
	s.links[id] = l
	term := s.term
	s.tasks.Go(func() {
		l.run(term)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.links, id)
	})
	return l
}

// Status returns the state of the stream of a peering. It returns false for a peering without a stream since this server
// became the leader, and without peering, when s is nil.
func (s *Streams) Status(id string) (peering.Status, bool) {
	if s == nil {
		return peering.Status{}, false
	}
	s.mu.Lock()
	l := s.links[id]
	s.mu.Unlock()
	if l == nil {
		return peering.Status{}, false
	}
	return l.state()
}

// isDeleted reports whether a peering is deleted, nil included, or its partition.
func isDeleted(tx *state.Tx, p *peering.Peering) (bool, error) {
	if p == nil || p.DeletedAt != nil {
		return true, nil
	}
	partition, err := tx.Partition(nil, p.Partition)
	return err == nil && (partition == nil || partition.DeletedAt != nil), err
}

// update changes a stored peering. It does nothing if the peering does not exist any more.
func (s *Streams) update(ctx context.Context, id string, change func(*peering.Peering)) error {
	for {
		old, err := s.Store.Read().PeeringByID(nil, id)
		if err != nil || old == nil {
			return err
		}
		next := *old
		change(&next)
		if equal(old, &next) {
			return nil
		}
		_, err = s.Raft.Propose(ctx, fsm.PeeringSet{Peering: next, IfIndex: old.ModifyIndex})
		if !errors.Is(err, fsm.ErrChanged) {
			return err
		}
	}
}
