package raftnode

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/errs"
)

// Limits of a log entry.
const (
	maxBatchCommands = 256
	maxBatchBytes    = 512 << 10
	maxCommandBytes  = 8 << 20
)

// proposal is a command waiting for replication. Either its proposer cancels it or commitLoop claims it, never both.
type proposal struct {
	cmd       fsm.Command
	part      []byte
	hasResult bool // the command returns a result
	claimed   atomic.Bool
	done      chan outcome
}

type outcome struct {
	index  uint64
	answer any
	err    error
}

// ErrLeadershipLost is returned for a command in replication when this server loses its leadership. The next leader may
// or may not apply the command.
var ErrLeadershipLost = errs.New(errs.Unavailable, "leadership lost while committing log")

// Propose replicates cmd. After success cmd is on disk on a majority of servers, and the local store has applied it at
// the returned index. An error of cmd itself is returned unchanged. Further errors: ErrNoLeader if this server does not
// lead and cmd will never be applied; ErrLeadershipLost; ErrDiskFull; errs.Unavailable if the log cannot be written or
// ctx ends first, with a text that says whether the command can still be applied.
func (n *Node) Propose(ctx context.Context, cmd fsm.Command) (uint64, error) {
	o := n.propose(ctx, cmd)
	return o.index, o.err
}

// ProposeWithResult is Propose for a command with a result.
func (n *Node) ProposeWithResult(ctx context.Context, cmd fsm.WithResult) (response any, index uint64, err error) {
	o := n.propose(ctx, cmd)
	return o.answer, o.index, o.err
}

func (n *Node) propose(ctx context.Context, cmd fsm.Command) outcome {
	part, err := fsm.EncodeCommand(cmd)
	if err != nil {
		return outcome{err: err}
	}
	if len(part) > maxCommandBytes {
		return outcome{err: errs.Errorf(errs.Invalid, "the request is too large: %d bytes, the limit is %d", len(part), maxCommandBytes)}
	}
	p := &proposal{cmd: cmd, part: part, done: make(chan outcome, 1)}
	_, p.hasResult = cmd.(fsm.WithResult)
	select {
	case n.queue <- p:
	case <-ctx.Done():
		return outcome{err: errs.Errorf(errs.Unavailable, "the write was not applied: %w", ctx.Err())}
	case <-n.stopped:
		return outcome{err: ErrNoLeader}
	}
	select {
	case o := <-p.done:
		return o
	case <-ctx.Done():
		if p.claimed.CompareAndSwap(false, true) {
			return outcome{err: errs.Errorf(errs.Unavailable, "the write was not applied: %w", ctx.Err())}
		}
		return outcome{err: errs.Errorf(errs.Unavailable, "the write may or may not have been applied: %w", ctx.Err())}
	case <-n.stopped:
		if p.claimed.CompareAndSwap(false, true) {
			return outcome{err: ErrNoLeader}
		}
		return <-p.done // commitLoop has claimed the proposal and sends the outcome
	}
}

// commitLoop writes all waiting proposals together, which then share one disk write. Proposals arriving during a write
// form the next batch.
func (n *Node) commitLoop() {
	for {
		select {
		case p := <-n.queue:
			for p != nil {
				var batch []*proposal
				batch, p = n.collectBatch(p)
				if n.commitBatch(batch) {
					_ = n.commitEmpty() // lets watchProgress see a transfer that never ends
				}
			}
			if len(n.queue) == 0 { // otherwise the next entry has the commit index
				index, term := n.progress.last()
				n.transport.pipelines.announceCommit(entryID{index, term})
			}
		case <-n.stop:
			return
		}
	}
}

// collectBatch returns first and the other waiting proposals within the limits of an entry. It rejects commands that
// fail FSM.Precheck. All earlier batches have been applied by now, so only other commands of the same batch are missing
// from this check. A fsm.Conditional has to see those too, so it is returned as next, to begin the following batch.
func (n *Node) collectBatch(first *proposal) (batch []*proposal, next *proposal) {
	batch = make([]*proposal, 0, 1+len(n.queue))
	size := 0
	for p := first; ; {
		if _, conditional := p.cmd.(fsm.Conditional); conditional && len(batch) > 0 {
			return batch, p
		}
		if p.claimed.CompareAndSwap(false, true) {
			if err := n.fsm.Precheck(p.cmd); err != nil {
				p.done <- outcome{err: err}
			} else {
				batch = append(batch, p)
				size += len(p.part)
			}
		}
		if len(batch) >= maxBatchCommands || size >= maxBatchBytes {
			return batch, nil
		}
		select {
		case p = <-n.queue:
		default:
			return batch, nil
		}
	}
}

// commitBatch replicates batch and sends each proposer the outcome. The batch becomes one log entry, except that an
// entry ends after each command with a result: the result refers to the index of the entry, so no later command may
// change the state at the same index. raft still writes the entries together. It reports whether raft rejected an entry
// because of a leadership transfer.
func (n *Node) commitBatch(batch []*proposal) (transferring bool) {
	defer n.beginWrite()()
	type entry struct {
		raft.ApplyFuture
		data []byte
		of   []*proposal
	}
	var entries []entry
	for len(batch) > 0 {
		end := slices.IndexFunc(batch, func(p *proposal) bool { return p.hasResult }) + 1
		if end == 0 {
			end = len(batch)
		}
		parts := make([][]byte, end)
		for i, p := range batch[:end] {
			parts[i] = p.part
		}
		entries = append(entries, entry{data: fsm.Join(parts...), of: batch[:end]})
		batch = batch[end:]
	}
	submitErr := n.call(context.Background(), func() raft.Future { // even submitting can block on the disk
		if err := n.space.check(); err != nil {
			return completed{err}
		}
		for i := range entries {
			entries[i].ApplyFuture = n.raft.Apply(entries[i].data, 0)
		}
		return completed{}
	})
	for i := range entries {
		e, err := &entries[i], submitErr
		if err == nil {
			err = n.waitFuture(context.Background(), func() raft.Future { return e.ApplyFuture })
		}
		if err != nil {
			n.failBatch(e.of, err)
			transferring = transferring || errors.Is(err, raft.ErrLeadershipTransferInProgress)
			continue
		}
		applied := e.Response().(fsm.Applied)
		for i, p := range e.of {
			p.done <- outcome{index: e.Index(), answer: applied.Answers[i], err: applied.Errors[i]}
		}
	}
	return transferring
}

// completed is a future with a known result.
type completed struct{ err error }

// Error implements raft.Future.
func (k completed) Error() error { return k.err }

// call submits a request to raft and returns the result, or the error of ctx. After a stepDown or Close it returns
// raft.ErrNotLeader without submitting.
func (n *Node) call(ctx context.Context, submit func() raft.Future) error {
	if n.transport.stepDown.Load().isStarted() {
		return raft.ErrNotLeader
	}
	select {
	case <-n.stop:
		return raft.ErrNotLeader
	default:
		return n.waitFuture(ctx, submit)
	}
}

// waitFuture waits for a request that may already be submitted. After raft's shutdown it returns raft.ErrRaftShutdown.
// After a stepDown raft does not respond before the disk does; waiting requests return raft.ErrLeadershipLost.
func (n *Node) waitFuture(ctx context.Context, submit func() raft.Future) error {
	settled := make(chan error, 1)
	go func() { settled <- endAtShutdown(submit(), n.raftStopped).Error() }()
	lost := raft.ErrRaftShutdown
	select {
	case err := <-settled:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.transport.stepDown.Load().started:
		lost = raft.ErrLeadershipLost
	case <-n.raftStopped:
	}
	select {
	case err := <-settled:
		return err
	default:
		return lost
	}
}

// endAtShutdown makes f fail when stopped is closed. raft never responds to requests that are in its queues at shutdown
// (issue 498). Its futures have a field for that, which it sets only for internal ones.
func endAtShutdown(f raft.Future, stopped chan struct{}) raft.Future {
	if v := reflect.ValueOf(f); v.Kind() == reflect.Pointer {
		if field := v.Elem().FieldByName("ShutdownCh"); field.CanSet() {
			field.Set(reflect.ValueOf(stopped))
		}
	}
	return f
}

func (n *Node) failBatch(batch []*proposal, err error) {
	response := asUnavailable(err)
	switch {
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown):
		response = ErrLeadershipLost // the command was in replication
	case response != ErrNoLeader && err != ErrDiskFull: // already logged by space
		n.log.Error("failed to write to the Raft log", "err", err)
	}
	for _, p := range batch {
		p.done <- outcome{err: response}
	}
}

var _ raft.BatchingFSM = machine{}
