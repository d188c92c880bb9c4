package raftnode

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipelines are the open pipelines of a transport. On shutdown raft waits for its replication goroutines, and these can
// block forever on a full pipeline whose responses are no longer read after a follower has seen a newer term. Closing
// the pipelines unblocks them.
type pipelines struct {
	mu     sync.Mutex
	closed bool
	open   map[*pipeline]bool
}

func (p *pipelines) add(one *pipeline) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	if p.open == nil {
		p.open = map[*pipeline]bool{}
	}
	p.open[one] = true
	return true
}

func (p *pipelines) remove(one *pipeline) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.open, one)
}

// close closes all pipelines and prevents new ones.
func (p *pipelines) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for one := range p.open {
		_ = one.AppendPipeline.Close()
	}
}

// pipeline is used by one replication goroutine of raft.
type pipeline struct {
	raft.AppendPipeline
	transport  *transport
	called     time.Time // time of the last call of AppendEntries
	sent       time.Time // time of the last request
	sentCommit uint64    // commit index in the last request
}

// AppendEntriesPipeline implements raft.Transport.
func (t *transport) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	opened, err := t.Transport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	p := &pipeline{AppendPipeline: opened, transport: t}
	if !t.pipelines.add(p) {
		_ = opened.Close()
		return nil, raft.ErrPipelineShutdown
	}
	return p, nil
}

// SetContactThreshold sets the time without a message after which a follower counts as unhealthy. A longer one than by
// default means fewer messages to idle followers.
func (n *Node) SetContactThreshold(threshold time.Duration) {
	n.transport.idleInterval.Store(int64(max(n.cfg.idleInterval(), min(threshold/4, maxRelaxedInterval))))
}

// AppendEntries implements raft.AppendPipeline. raft sends a request every commitTimeout, so that followers soon know a
// new commit index. Requests without anything new are dropped until idleInterval is over: on an idle cluster they would
// take most of the processor time. During a leadership transfer raft sends requests without a pause until the follower has
// all entries. These are not dropped, because only the full pipeline slows raft down. raft does not use the future.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.transport.checkLeading(); err != nil {
		return nil, err
	}
	now := time.Now()
	idle := now.Sub(p.called) >= commitTimeout
	p.called = now
	if idle && len(req.Entries) == 0 && req.LeaderCommitIndex == p.sentCommit && now.Sub(p.sent) < time.Duration(p.transport.idleInterval.Load()) {
		return nil, nil
	}
	p.sent, p.sentCommit = now, req.LeaderCommitIndex
	return p.AppendPipeline.AppendEntries(req, resp)
}

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.transport.pipelines.remove(p)
	return p.AppendPipeline.Close()
}
