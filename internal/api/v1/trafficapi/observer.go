package trafficapi

import (
	"cmp"
	"context"
	"hash/maphash"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/taskowner"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	collectInterval = time.Minute     // between collections without a request
	writeInterval   = 5 * time.Minute // between writes, unless there is a new pair
	callsPerCommand = 500
)

// Observer turns the counters of all agents into stored calls, on the leader. Graph and Collect are required.
type Observer struct {
	Graph
	Collect   func(context.Context) []callstats.AgentCounts
	Members   func() []gossip.Member // the agents that should respond; may be nil
	Retention time.Duration          // 0 is observed.DefaultRetention
	Log       *slog.Logger           // may be nil
	Owners    taskowner.Owners       // as the controllers report them

	proxies proxyCache // also of a follower, for the reports that it receives

	mu         sync.Mutex // guards the fields below; held during a write, so that no update is based on an older row
	restored   <-chan struct{}
	index      uint64                    // of the table after the last write: another one means that another leader has written
	pending    map[callID]*observed.Call // newer than the stored rows
	gaps       observed.Gaps             // those that are not stored yet
	readings   map[uint64]reading        // by a hash of agent and pair
	firstIndex uint64                    // of the table before the first of the readings
	seed       maphash.Seed
	written    time.Time

	pendingLinks []observed.Link // newer than the stored rows
	linksWritten time.Time
}

type callID struct {
	scope tenancy.Scope
	key   string
}

func idOf(c *observed.Call) callID { return callID{c.Destination.Scope, c.Key()} }

// Run records calls every minute while this server leads, until ctx ends.
func (o *Observer) Run(ctx context.Context, leads func() bool) {
	for backoff.For(ctx, collectInterval) {
		if !leads() {
			o.mu.Lock()
			o.pending, o.readings, o.gaps = nil, nil, nil
			o.mu.Unlock()
			continue
		}
		if _, err := o.Record(ctx); err != nil && ctx.Err() == nil {
			o.log().Warn("failed to store which services call each other, so intention suggestions may miss recent calls",
				logging.Err, err)
		}
	}
}

func (o *Observer) log() *slog.Logger { return cmp.Or(o.Log, slog.New(slog.DiscardHandler)) }

// Record adds the calls since the last collection, and returns all calls that have not expired, unordered. It writes
// if there is a new pair or gap, and otherwise at most once in writeInterval.
func (o *Observer) Record(ctx context.Context) (*observed.List, error) {
	agents := o.Collect(ctx)
	o.mu.Lock()
	defer o.mu.Unlock()
	now := o.Time().UTC()
	oldest := now.Add(-cmp.Or(o.Retention, observed.DefaultRetention))
	r, err := o.newRound(now, oldest)
	if err != nil {
		return nil, err
	}
	if err := r.add(agents); err != nil {
		return nil, err
	}
	if len(o.pending) > 0 && (r.unstored() || now.Sub(o.written).Abs() >= writeInterval) {
		if err := o.write(ctx, oldest); err != nil {
			return nil, err
		}
		o.written = now
	}
	if err := r.writeGaps(ctx); err != nil {
		return nil, err
	}
	list, err := r.list()
	if err == nil && o.Members != nil {
		list.Silent = len(silentAgents(o.Members(), agents))
	}
	if err == nil {
		list.OldPaths, err = oldPaths(o.Store.Read(), agents)
	}
	if err == nil {
		list.Sockets, err = r.recordSockets(ctx, agents)
	}
	return list, err
}

// write stores the pending calls. Expired pairs are removed only here, so that an idle cluster writes nothing.
func (o *Observer) write(ctx context.Context, oldest time.Time) error {
	defer func() { o.index = o.Store.Read().LastIndex(state.TableObservedCalls) }()
	for ids := range slices.Chunk(slices.Collect(maps.Keys(o.pending)), callsPerCommand) {
		cmd := fsm.CallsObserve{Oldest: oldest}
		for _, id := range ids {
			cmd.Calls = append(cmd.Calls, *o.pending[id])
		}
		if _, err := o.Raft.Propose(ctx, cmd); err != nil {
			return err
		}
		oldest = time.Time{}
	}
	o.pending = map[callID]*observed.Call{}
	return nil
}
