package raftnode

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// Keys of raft for the current term and the last vote.
var (
	keyTerm     = []byte("CurrentTerm")
	keyVoteTerm = []byte("LastVoteTerm")
	keyVoteFor  = []byte("LastVoteCand")
)

// cachedEntries is the number of entries that are also in memory. For each message to a follower, also on an idle cluster,
// raft reads the entry before the next one.
const cachedEntries = 4

// diskLog is a write-ahead log with a logMarker for its last index and term.
type diskLog struct {
	*wal.WAL
	recent [cachedEntries]atomic.Pointer[raft.Log] // the last entries, each at its index modulo cachedEntries
	marker *logMarker
	disk   *disk // set before the first write of raft
}

var _ raft.MonotonicLogStore = (*diskLog)(nil)

// IsMonotonic returns false although the log can have no gaps; dropObsolete prevents them. raft would clear the whole log
// for a snapshot but remember its last index, and then reject for ever the entries that it cannot compare.
func (d *diskLog) IsMonotonic() bool { return false }

// StoreLog implements raft.LogStore.
func (d *diskLog) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (d *diskLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	defer d.disk.write()()
	if err := d.WAL.StoreLogs(logs); err != nil {
		return AsDiskFull(err)
	}
	for _, l := range logs[max(0, len(logs)-cachedEntries):] {
		d.recent[l.Index%cachedEntries].Store(l)
	}
	d.marker.record(false, func(p *markerState) { p.index = logs[len(logs)-1].Index })
	return nil
}

// GetLog implements raft.LogStore.
func (d *diskLog) GetLog(index uint64, l *raft.Log) error {
	if kept := d.recent[index%cachedEntries].Load(); kept != nil && kept.Index == index {
		*l = *kept
		return nil
	}
	// raft-wal still returns deleted entries of its last segment. They may conflict with a snapshot that replaced them.
	if first, err := d.FirstIndex(); err == nil && index < first {
		return raft.ErrLogNotFound
	}
	return d.WAL.GetLog(index, l)
}

// DeleteRange implements raft.LogStore.
func (d *diskLog) DeleteRange(low, high uint64) error {
	for i := range d.recent {
		d.recent[i].Store(nil)
	}
	last, err := d.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	if low <= last && high >= last { // entries are removed from the end: the marker first, then the log
		if err := d.marker.update(true, func(p *markerState) { p.index = min(p.index, low-1) }); err != nil {
			return AsDiskFull(err)
		}
	}
	return AsDiskFull(d.WAL.DeleteRange(low, high))
}

// SetUint64 implements raft.StableStore.
func (d *diskLog) SetUint64(key []byte, value uint64) error {
	if err := d.WAL.SetUint64(key, value); err != nil || string(key) != string(keyTerm) {
		return AsDiskFull(err)
	}
	d.marker.record(true, func(p *markerState) { p.term = value })
	return nil
}

// forgetVote sets the term of a server with a lost log, and marks its vote in this term as given, since the actual vote
// is unknown.
func (d *diskLog) forgetVote(term uint64) error {
	return errors.Join(d.WAL.Set(keyVoteFor, []byte("unknown")), d.WAL.SetUint64(keyVoteTerm, term), d.SetUint64(keyTerm, term))
}

func (d *diskLog) close() error { return errors.Join(d.WAL.Close(), d.marker.close()) }

// AsDiskFull wraps errors for missing disk space in ErrDiskFull.
func AsDiskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	}
	return err
}
