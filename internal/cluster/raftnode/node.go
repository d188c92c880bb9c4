package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-metrics"
	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/reason"
)

// ErrNoLeader is returned for operations that require the leader. Clients match its text.
var ErrNoLeader = reason.With(reason.NoLeader, errs.New(errs.Unavailable, "No cluster leader"))

// Node is a server in a raft cluster. Its methods are safe for concurrent use.
type Node struct {
	cfg       Config
	log       *slog.Logger
	raft      *raft.Raft
	fsm       *fsm.FSM
	transport *transport
	storage   *storage
	space     *space
	disk      *disk
	started   atomic.Bool // the field raft is set

	progress    *progress
	views       views
	acks        *acks
	trigger     *snapshotTrigger
	replay      *replay
	base        *logBase
	lease       time.Duration
	term        atomic.Uint64 // term of this leader after applying all earlier entries; 0 for a follower
	transferred atomic.Uint64 // term in which this server started a leadership transfer

	transferring atomic.Int32 // leadership transfers in progress

	writing   atomic.Int32  // writes submitted to raft and not completed
	completed atomic.Uint64 // writes completed, successfully or not
	restoring atomic.Int32  // calls of raft's Restore in progress
	rejected  atomic.Bool   // by raft because of a leadership transfer, since the last check of watchProgress
	failure   error         // set before failed is closed
	failed    chan struct{}

	queue    chan *proposal
	notify   chan bool // leadership changes from raft
	leaderCh chan bool

	close       func() error
	closeCtx    context.Context // canceled by Close
	cancel      context.CancelFunc
	stop        chan struct{} // closed by Close
	raftStopped chan struct{} // closed after raft has stopped
	stopped     chan struct{} // closed after the goroutines have ended
}

// Open starts a server with the data in cfg.DataDir. It returns before a leader is elected; f can be read at once. It
// returns an error if the data directory belongs to another server or is in use by another process.
func Open(cfg Config, f *fsm.FSM) (*Node, error) {
	if cfg.ID == "" {
		return nil, errors.New("a server requires a node ID")
	}
	st, err := openStorage(&cfg)
	if err != nil {
		return nil, err
	}
	n := newNode(cfg, st)
	if err := n.start(f); err != nil {
		return nil, errors.Join(err, n.transport.close(), st.close())
	}
	return n, nil
}

func newNode(cfg Config, st *storage) *Node {
	n := &Node{
		cfg:         cfg,
		log:         cfg.logger(),
		storage:     st,
		disk:        newDisk(cfg.touch),
		progress:    &progress{},
		acks:        &acks{},
		lease:       cfg.lease(),
		queue:       make(chan *proposal, maxBatchCommands),
		notify:      make(chan bool, 8),
		leaderCh:    make(chan bool, 1),
		stop:        make(chan struct{}),
		raftStopped: make(chan struct{}),
		stopped:     make(chan struct{}),
		failed:      make(chan struct{}),
	}
	n.space = &space{dir: cfg.DataDir, free: cfg.free, log: cfg.logger(), disk: n.disk}
	if l, ok := st.logs.(*diskLog); ok {
		l.disk = n.disk
	}
	n.close = sync.OnceValue(n.shutdown)
	n.closeCtx, n.cancel = context.WithCancel(context.Background())
	inner := cfg.Transport
	if inner == nil {
		_, inner = raft.NewInmemTransport(raft.ServerAddress(cfg.Addr))
	}
	if n.space.free == nil {
		n.space.free = freeBytes
	}
	n.transport = newTransport(inner, n.acks)
	n.transport.recovering, n.transport.diskResponds = n.recovering, n.diskResponds
	n.transport.inState, n.transport.isObsolete = n.inState, n.isObsolete
	n.base, n.transport.electionTimeout = n.transport.base, cfg.heartbeat()
	return n
}

// start starts raft and the goroutines of the node.
func (n *Node) start(f *fsm.FSM) error {
	conf := n.cfg.raft()
	conf.NotifyCh = n.notify
	n.fsm = f
	st := n.storage
	n.trigger = newSnapshotTrigger(conf)
	local := machine{
		FSM: f, progress: n.progress, views: &n.views, trigger: n.trigger, base: n.base, logs: st.logs, onConfiguration: n.recordVoters,
	}
	var err error
	if n.replay, err = newReplay(st, local.apply); err != nil {
		return fmt.Errorf("failed to read the Raft log: %w", err)
	}
	local.replay = n.replay
	known, err := raft.HasExistingState(st.logs, st.stable, st.snapshots)
	if err != nil {
		return fmt.Errorf("failed to read the Raft log: %w", err)
	}
	n.transport.idleInterval.Store(int64(n.cfg.idleInterval()))
	if known {
		n.transport.noVoteBefore = time.Now().Add(n.lease)
	}
	if err := n.recoverFromPeersFile(conf, local); err != nil {
		return err
	}
	if !known && n.cfg.Bootstrap {
		alone := raft.Configuration{Servers: []raft.Server{{ID: conf.LocalID, Address: n.addr()}}}
		if err := raft.BootstrapCluster(conf, st.logs, st.stable, st.snapshots, n.transport, alone); err != nil {
			return fmt.Errorf("failed to bootstrap the cluster: %w", err)
		}
	}
	n.transport.open()
	stable := gatedStore{st.stable, &n.transport.gate}
	if n.raft, err = raft.NewRaft(conf, local, st.logs, stable, snapshotStore{st.snapshots}, n.transport.raft()); err != nil {
		return fmt.Errorf("failed to start raft: %w", err)
	}
	n.started.Store(true)
	servers := n.raft.GetConfiguration().Configuration().Servers
	member := n.checkMember(servers)
	if member != nil && !n.cfg.Owned {
		return errors.Join(member, n.raft.Shutdown().Error())
	}
	if member != nil {
		n.log.Warn("this server was removed from its cluster: waiting to be added again")
	}
	if len(servers) > 0 {
		n.recordVoters(raft.Configuration{Servers: servers})
	}
	var tasks sync.WaitGroup
	tasks.Go(n.commitLoop)
	tasks.Go(n.watchLeadership)
	tasks.Go(n.stepDownOnDiskTimeout)
	tasks.Go(n.watchProgress)
	tasks.Go(n.snapshotLoop)
	if len(servers) == 1 && member == nil {
		tasks.Go(n.campaign)
	}
	go func() {
		tasks.Wait()
		close(n.stopped)
	}()
	return nil
}

func (n *Node) addr() raft.ServerAddress {
	if n.cfg.Addr != "" {
		return raft.ServerAddress(n.cfg.Addr)
	}
	return n.transport.LocalAddr()
}

// checkMember returns an error if the stored cluster does not contain this server.
func (n *Node) checkMember(servers []raft.Server) error {
	if len(servers) == 0 {
		return nil // a new server, waiting to be added to a cluster
	}
	for _, s := range servers {
		if string(s.ID) == n.cfg.ID {
			return nil
		}
	}
	return fmt.Errorf("data directory %s belongs to server %s, not to %s: set node_id to the first ID, or use another data directory",
		n.cfg.DataDir, servers[0].ID, n.cfg.ID)
}

// campaign starts an election at once, for the only server of a cluster, which would wait for a leader in vain. It
// injects the request with which a leader transfers its leadership.
func (n *Node) campaign() {
	n.transport.inject(withoutResponse(&raft.TimeoutNowRequest{RPCHeader: n.header()}), n.stop)
}

// watchLeadership updates term and leaderCh. A server counts as the leader only after it has applied all entries
// committed before its election.
func (n *Node) watchLeadership() {
	defer n.transport.endStepDown()
	yielded := n.transport.stepDown.Load().started
	for {
		term := uint64(0)
		select {
		case elected := <-n.notify:
			if elected {
				term = n.beginTerm()
			} else {
				n.transport.endStepDown()
				yielded = n.transport.stepDown.Load().started
			}
		case <-yielded:
			yielded = nil
		case <-n.stop:
			return
		}
		n.term.Store(term)
		select {
		case <-n.leaderCh: // replaces an unread value
		default:
		}
		n.leaderCh <- term > 0
	}
}

// beginTerm applies everything committed by earlier leaders and returns the current term, 0 if leadership was lost
// meanwhile. It writes an entry without commands, because raft's own barrier does not reach the state machines: all
// servers can wait for the index of this entry.
func (n *Node) beginTerm() uint64 {
	defer metrics.MeasureSince([]string{"leader", "barrier"}, time.Now())
	term := n.raft.CurrentTerm()
	if n.commitEmpty() != nil || n.raft.CurrentTerm() != term {
		return 0
	}
	return term
}

// Close stops replication and releases the data directory. Acknowledged writes are on disk. Waiting proposals return
// ErrNoLeader. Further calls do nothing.
func (n *Node) Close() error { return n.close() }

func (n *Node) shutdown() error {
	stuck := n.isStuck()
	if !stuck {
		n.snapshotOnShutdown()
	}
	close(n.stop)
	n.cancel()
	ended := n.raft.Shutdown()
	n.transport.pipelines.close()
	if stuck { // raft would never stop; the exit of the process releases the files
		close(n.raftStopped)
		return n.transport.close()
	}
	err := ended.Error()
	n.replay.flush()
	close(n.raftStopped)
	n.term.Store(0)
	<-n.stopped
	return errors.Join(err, n.transport.close(), n.storage.close())
}

func closeTransport(t raft.Transport) error {
	if c, ok := t.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// IsLeader reports whether this server leads and has applied all entries committed before its election.
func (n *Node) IsLeader() bool { return n.LeadingTerm() != 0 }

// LeaderCh sends the result of IsLeader after each possible change. An unread value is replaced by the next. Only one
// receiver is supported.
func (n *Node) LeaderCh() <-chan bool { return n.leaderCh }

// Leader returns the leader's address and ID, both empty if there is none.
func (n *Node) Leader() (addr, id string) {
	a, i := n.raft.LeaderWithID()
	if next := n.transport.knownLeader.Load(); next != nil && n.disk.isBlocked() && next.term > n.raft.CurrentTerm() {
		a, i = next.addr, next.id // raft reports the leader only after writing the new term to disk
	}
	return string(a), string(i)
}

// BlockedByDisk reports whether the disk of this server hangs while another server leads. This server cannot catch up, so the
// leader has to answer its requests.
func (n *Node) BlockedByDisk() bool {
	if !n.disk.isBlocked() {
		return false
	}
	addr, _ := n.Route()
	return addr != ""
}

// Peers returns the addresses of all servers in the cluster, including this one.
func (n *Node) Peers() []string {
	var addrs []string
	for _, s := range n.raft.GetConfiguration().Configuration().Servers {
		addrs = append(addrs, string(s.Address))
	}
	return addrs
}

// LastContact returns the time since the last message of the leader. It is 0 on the leader, and also without any
// message so far; Leader distinguishes the two.
func (n *Node) LastContact() time.Duration {
	last := n.raft.LastContact()
	if n.isRaftLeader() || last.IsZero() {
		return 0
	}
	return time.Since(last)
}

// wait calls raft and waits for the result or the end of ctx.
func (n *Node) wait(ctx context.Context, submit func() raft.Future) error {
	err := n.call(ctx, submit)
	if ctx.Err() != nil && err == ctx.Err() {
		return errs.Errorf(errs.Unavailable, "no response from the cluster: %w", err)
	}
	return asUnavailable(err)
}

// asUnavailable converts an error of raft to ErrNoLeader, ErrDiskFull or errs.Unavailable.
func asUnavailable(err error) error {
	for _, lost := range []error{
		raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrRaftShutdown, raft.ErrLeadershipTransferInProgress,
	} {
		if errors.Is(err, lost) {
			return ErrNoLeader
		}
	}
	if errors.Is(err, ErrDiskFull) {
		return ErrDiskFull
	}
	if err != nil {
		return errs.Errorf(errs.Unavailable, "the Raft log cannot be written: %w", err)
	}
	return nil
}

// Stats returns raft's statistics for operators, such as last_log_index.
func (n *Node) Stats() map[string]string { return n.raft.Stats() }

// Indexes returns the index of the last applied entry and of the last entry in the log.
func (n *Node) Indexes() (applied, last uint64) { return n.raft.AppliedIndex(), n.raft.LastIndex() }

// ConfigureSnapshots changes the snapshot settings, see the corresponding fields of Config.
func (n *Node) ConfigureSnapshots(threshold uint64, interval time.Duration, trailing uint64) error {
	c := n.cfg
	c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = threshold, interval, trailing
	r := c.raft()
	n.trigger.set(r.SnapshotThreshold, r.SnapshotInterval)
	return n.raft.ReloadConfig(raft.ReloadableConfig{
		TrailingLogs: r.TrailingLogs, SnapshotInterval: r.SnapshotInterval, SnapshotThreshold: r.SnapshotThreshold,
		HeartbeatTimeout: r.HeartbeatTimeout, ElectionTimeout: r.ElectionTimeout,
	})
}

// Snapshot takes a snapshot now, unless nothing has changed since the last one.
func (n *Node) Snapshot() error {
	err := n.raft.Snapshot().Error()
	if errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return err
}
