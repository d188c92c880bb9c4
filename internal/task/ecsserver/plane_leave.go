package ecsserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cluster/backup"
	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

// ECS kills a task at most 120 s after SIGTERM.
const (
	leaveTime   = 110 * time.Second
	removalTime = 40 * time.Second // to leave the raft configuration
	spareTime   = 20 * time.Second // to wait until the others have a majority without this server
)

// leave stops the server without the loss of a write. Each server stays until raft has removed it, so the cluster shrinks one by
// one even if all tasks stop at once, and the last server has everything. Only that one needs the bucket.
func (p *plane) leave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTime)
	defer cancel()
	defer p.deleteMember(ctx)
	defer p.stopAgent()
	kind := backup.Survivor
	if p.process != nil {
		p.process.stopWork()
		o, removed := p.leaveRaft(ctx)
		if slices.Equal(o.log.Voters, []string{p.disk.ID}) {
			kind = backup.Final
		} else if removed || o.hasLeader { // the leader also removes a server that has left the gossip pool
			if err := p.putLocal(ctx, "/v1/agent/leave"); err != nil {
				p.log.Warn("cannot leave the gossip pool; the others will report this server as failed", "err", err)
			}
		}
		if removed {
			p.log.Info("the server has left its cluster")
			return p.resetEmpty(p.disk.Epoch)
		}
		if err := p.stopAt(o); err != nil {
			return err
		}
	}
	if p.disk.Phase != membership.Stopped {
		return nil
	}
	for {
		err := p.saveLog(ctx, kind)
		if err == nil {
			p.log.Info("saved the final snapshot", "kind", kind)
			return p.resetEmpty(p.disk.Epoch) // ECS may restart the container
		}
		if !pause(ctx, time.Second) || p.crashes.Load() >= maxCrashes {
			return fmt.Errorf("cannot save the final snapshot, so the next start is a recovery from the journal: %w", err)
		}
		p.log.Warn("cannot save the final snapshot; retrying", "err", err)
	}
}

// leaveRaft returns the agent's last state, and whether the server no longer votes. It stays if it is the only
// voter, or without a leader.
func (p *plane) leaveRaft(ctx context.Context) (last *observation, removed bool) {
	ctx, cancel := context.WithTimeout(ctx, removalTime)
	defer cancel()
	var err error
	for began := time.Now(); p.crashes.Load() < maxCrashes && pause(ctx, pollInterval/5); {
		var o *observation
		if o, err = p.observe(ctx); err != nil {
			continue
		}
		switch last = o; {
		case !slices.Contains(o.log.Voters, p.disk.ID):
			return o, true
		case len(o.log.Voters) == 1:
			return o, false
		case !o.hasLeader:
			err = errors.New("the cluster has no leader")
		case time.Since(began) < spareTime && !p.makeSpare(ctx):
		default:
			if err = p.removeSelf(ctx, o); err == nil {
				return o, true
			}
		}
	}
	p.log.Warn("cannot remove this server from the Raft configuration", "err", err)
	if last == nil {
		last = cmp.Or(p.observed.Load(), &observation{})
	}
	return last, false
}

func (p *plane) removeSelf(ctx context.Context, o *observation) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if o.isLeader {
		if _, err := p.client.Operator().RaftLeaderTransfer("", new(api.QueryOptions).WithContext(ctx)); err != nil {
			return err
		}
	}
	return p.client.Operator().RaftRemovePeerByID(p.disk.ID, new(api.WriteOptions).WithContext(ctx))
}

// makeSpare reports whether the other voters have a healthy majority. If not, it removes a failed one.
func (p *plane) makeSpare(ctx context.Context) bool {
	health, err := p.health(ctx)
	if err != nil {
		return false
	}
	voters, healthy, failed := 0, 0, ""
	for _, s := range health.Servers {
		if !s.Voter || s.ID == p.disk.ID {
			continue
		}
		voters++
		if s.Healthy {
			healthy++
		} else if s.SerfStatus != "alive" {
			failed = s.ID
		}
	}
	if healthy <= voters/2 && failed != "" {
		_ = p.client.Operator().RaftRemovePeerByID(failed, new(api.WriteOptions).WithContext(ctx)) // the next call shows the result
	}
	return healthy > voters/2
}

// deleteMember deletes this task, whose agent has stopped, from the record. That only saves time: else ECS reports its end.
func (p *plane) deleteMember(ctx context.Context) {
	if p.disk.Phase == membership.Running { // a restarted container would run its agent without a write
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for err := errConflict; errors.Is(err, errConflict); {
		record, etag, failure := p.bucket.readRecord(ctx)
		if failure != nil || record.Member(p.tasks.self) == nil {
			return
		}
		err = p.bucket.writeRecord(ctx, record.Without(p.tasks.self), etag)
	}
}
