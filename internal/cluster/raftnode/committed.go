package raftnode

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Committed returns the index of the last entry that this server knows to be committed. A restore counts only once a majority has it.
func (n *Node) Committed() uint64 { return n.raft.CommitIndex() }

// CommittedEntries returns the consecutive committed entries after an index: at least one, and no further one once they have maxBytes.
// It returns raft.ErrLogNotFound if the log lacks one of them, since it was compacted or the index is that of a restore.
func (n *Node) CommittedEntries(after uint64, maxBytes int) ([]raft.Log, error) {
	const overhead = 32 // of an entry, so that empty ones count too
	last := n.Committed()
	if after >= last {
		return nil, fmt.Errorf("no entry after %d is committed", after)
	}

	var logs []raft.Log
	for index, size := after+1, 0; index <= last && size < maxBytes; index++ {
		var l raft.Log
		if err := n.storage.logs.GetLog(index, &l); err != nil {
			return nil, fmt.Errorf("failed to read entry %d of the Raft log: %w", index, err)
		}
		logs = append(logs, l)
		size += overhead + len(l.Data)
	}
	return logs, nil
}

// SaveCommittedSnapshot is SaveSnapshot on a leader, with the proof that every later leader has the same state at that index. Raft
// installs a restored snapshot on the leader before any other server has it, and the next leader may never get it.
func (n *Node) SaveCommittedSnapshot(ctx context.Context) (*raft.SnapshotMeta, io.ReadCloser, error) {
	term := n.LeadingTerm()
	meta, content, err := n.SaveSnapshot(ctx)
	if err != nil {
		return nil, nil, err
	}

	if n.Committed() < meta.Index {
		err = asUnavailable(withContext(ctx, n.commitEmpty))
	}
	if err == nil && (term == 0 || n.LeadingTerm() != term) {
		err = ErrNoLeader
	}
	if err != nil {
		return nil, nil, errors.Join(err, content.Close())
	}
	return meta, content, nil
}
