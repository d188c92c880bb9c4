package raftnode

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// This file corrects how raft's followers join a snapshot and the log after it (decision 37).

// position identifies a log entry.
type position struct{ index, term uint64 }

// logBase is the last entry of the latest snapshot that this server has taken or restored. The log continues after it.
type logBase struct{ last atomic.Pointer[position] }

func (b *logBase) load() position {
	if last := b.last.Load(); last != nil {
		return *last
	}
	return position{}
}

// advance is called only by the state machine.
func (b *logBase) advance(index, term uint64) {
	if index >= b.load().index {
		b.last.Store(&position{index, term})
	}
}

// hasEntry reports whether the log contains an entry.
func hasEntry(logs raft.LogStore, p position) bool {
	var entry raft.Log
	return logs.GetLog(p.index, &entry) == nil && entry.Term == p.term
}

// dropObsolete deletes the entries up to the base, unless they lead to it. It runs after each restore, also at the start,
// which completes an installation that a crash has interrupted.
func dropObsolete(logs raft.LogStore, base position) error {
	first, err := logs.FirstIndex()
	if err != nil || first == 0 || first > base.index || hasEntry(logs, base) {
		return err
	}
	last, err := logs.LastIndex()
	if err != nil {
		return err
	}
	return logs.DeleteRange(first, min(last, base.index))
}

// adjustAppend returns req as raft has to see it on a follower with the given base.
func adjustAppend(req raft.AppendEntriesRequest, base position) *raft.AppendEntriesRequest {
	// raft commits up to the end of the follower's log, although only the entries of req are known to be the leader's.
	last := req.PrevLogEntry + uint64(len(req.Entries))
	req.LeaderCommitIndex = min(req.LeaderCommitIndex, last)
	if base.index == 0 || req.PrevLogEntry > base.index {
		return &req
	}
	// raft looks for the previous entry in the log alone. If the snapshot has it, nothing is left to compare.
	covered := min(base.index, last) - req.PrevLogEntry
	end := position{req.PrevLogEntry, req.PrevLogTerm}
	if covered > 0 {
		end = position{req.Entries[covered-1].Index, req.Entries[covered-1].Term}
	}
	if end == base || base.term == req.Term {
		req.PrevLogEntry, req.PrevLogTerm, req.Entries = 0, 0, req.Entries[covered:]
	}
	return &req
}

// isObsolete reports whether this server has applied all entries of a snapshot that the current leader sends. raft would
// install it nevertheless, and lose later entries.
func (n *Node) isObsolete(req *raft.InstallSnapshotRequest) bool {
	base, last := n.base.load(), position{req.LastLogIndex, req.LastLogTerm}
	return n.inState(raft.Follower, req.Term) && n.raft.AppliedIndex() >= last.index &&
		(last == base || base.term == req.Term && base.index >= last.index || hasEntry(n.storage.logs, last)) &&
		dropObsolete(n.storage.logs, base) == nil
}

// receiveSnapshot passes a snapshot to raft, unless it is obsolete. It does not wait for the sender's data.
func (t *transport) receiveSnapshot(rpc raft.RPC, req *raft.InstallSnapshotRequest) {
	// After the response to a heartbeat raft has handled all earlier requests, and is in the term of the sender.
	responses := make(chan raft.RPCResponse, 1)
	t.inject(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: req.RPCHeader, Term: req.Term}, RespChan: responses}, t.stop)
	select {
	case <-responses:
	case <-t.stop:
		return
	}
	if t.isObsolete(req) {
		go func() {
			_, err := io.Copy(io.Discard, rpc.Reader)
			rpc.Respond(&raft.InstallSnapshotResponse{Term: req.Term, Success: err == nil}, err)
		}()
		return
	}
	content, copied := withIdleTimeout(rpc.Reader)
	t.inject(raft.RPC{Command: req, Reader: content, RespChan: responses}, t.stop)
	go func() { // ends with the connection at the latest
		select {
		case response := <-responses:
			<-copied // after the response the transport reads from the connection again
			rpc.Respond(response.Response, response.Error)
		case <-t.stop:
			_ = content.Close()
		}
	}()
}

var errSnapshotTimeout = errors.New("the leader has stopped sending its snapshot")

// withIdleTimeout returns a reader that fails when source has no data for messageTimeout, and a channel closed after the
// last read of source. raft's main loop reads a snapshot without a deadline, and can neither vote nor follow meanwhile.
func withIdleTimeout(source io.Reader) (io.ReadCloser, <-chan struct{}) {
	reader, writer := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		data := make([]byte, 64<<10)
		for {
			timer := time.AfterFunc(messageTimeout, func() { writer.CloseWithError(errSnapshotTimeout) })
			size, err := source.Read(data)
			timer.Stop()
			if _, closed := writer.Write(data[:size]); closed != nil || err != nil {
				writer.CloseWithError(err)
				return
			}
		}
	}()
	return reader, done
}
