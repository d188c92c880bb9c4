package raftnode

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipelines are the open pipelines of a transport. On shutdown raft waits for its replication goroutines, and these can
// block on a full pipeline. Closing the pipelines unblocks them.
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
	responses  chan raft.AppendFuture
	closed     chan struct{}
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
	p := &pipeline{AppendPipeline: opened, transport: t, responses: make(chan raft.AppendFuture), closed: make(chan struct{})}
	if !t.pipelines.add(p) {
		_ = opened.Close()
		return nil, raft.ErrPipelineShutdown
	}
	go p.forwardResponses(id)
	return p, nil
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// forwardResponses passes the responses to raft, and closes the connection at the first failure. raft reads no further
// response then but may send further requests, and would block for ever on the full pipeline.
func (p *pipeline) forwardResponses(id raft.ServerID) {
	for {
		select {
		case future := <-p.AppendPipeline.Consumer():
			if future.Error() == nil && future.Response().Success {
				p.transport.appends.record(id, future.Request())
			} else {
				_ = p.AppendPipeline.Close()
			}
			select {
			case p.responses <- future:
			case <-p.closed:
				return
			}
		case <-p.closed:
			return
		}
	}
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
	idle := now.Sub(p.called) >= commitTimeout && p.transport.appends.awaited.Load() == 0
	p.called = now
	if idle && len(req.Entries) == 0 && req.LeaderCommitIndex == p.sentCommit && now.Sub(p.sent) < time.Duration(p.transport.idleInterval.Load()) {
		return nil, nil
	}
	p.sent, p.sentCommit = now, req.LeaderCommitIndex
	return p.AppendPipeline.AppendEntries(req, resp)
}

// Close implements raft.AppendPipeline. raft calls it once.
func (p *pipeline) Close() error {
	close(p.closed)
	p.transport.pipelines.remove(p)
	return p.AppendPipeline.Close()
}
