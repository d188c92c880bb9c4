package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// inspection is the readable state of a possibly damaged log.
type inspection struct {
	last, term uint64              // last entry in the log or a snapshot
	servers    *raft.Configuration // latest readable configuration; nil if there is none
	format     uint64              // highest format version in use, see fsm.FormatRaise
	voteKnown  bool                // the last vote is readable
	tail       *segmentContent     // segment for the next entries; nil if its file does not exist
	damage     error               // names the damaged file; nil if all data up to the marker is present
}

// inspect reads the log and the snapshots in dir and checks everything a start depends on.
func inspect(dir string, p markerState, snapshots snapshotFiles) inspection {
	var all inspection
	damaged := func(path, format string, args ...any) {
		if all.damage == nil {
			all.damage = fmt.Errorf("%s is damaged: %w", path, fmt.Errorf(format, args...))
		}
	}
	kept, err := snapshots.List() // newest first
	if err != nil {
		damaged(filepath.Join(dir, "snapshots"), "%w", err)
	}
	if len(kept) > 0 {
		all.last, all.term, all.servers = kept[0].Index, kept[0].Term, &kept[0].Configuration
		all.format = snapshots.format(kept[0].ID)
		var reading sync.WaitGroup // while this goroutine reads the log
		reading.Go(func() { snapshots.readable(kept[0].ID) })
		defer reading.Wait()
	}
	logs := filepath.Join(dir, "wal")
	meta := filepath.Join(logs, metadb.FileName)
	state, term, err := readMeta(logs)
	switch {
	case errors.Is(err, os.ErrNotExist) && (p.index > 0 || len(kept) > 0 || hasSegments(logs)):
		damaged(meta, "it is missing")
	case errors.Is(err, os.ErrNotExist):
		return all // a new server
	case err != nil:
		damaged(meta, "%w", err)
	case term < p.term:
		damaged(meta, "it records term %d, but this server had reached term %d", term, p.term)
	}
	all.term, all.voteKnown = max(all.term, term, p.term), err == nil
	first := uint64(0)
	for i, s := range state.Segments {
		path := filepath.Join(logs, segment.FileName(s))
		c, err := readSegment(path, s.MinIndex-s.BaseIndex)
		sealed := !s.SealTime.IsZero()
		switch {
		case errors.Is(err, os.ErrNotExist) && !sealed && s.BaseIndex > p.index:
			// A crash before the first write leaves no file.
		case errors.Is(err, os.ErrNotExist):
			damaged(path, "it is missing")
		case err != nil:
			damaged(path, "%w", err)
		case c.gap || sealed && (s.BaseIndex+c.entries <= s.MaxIndex || c.indexStart != s.IndexStart):
			damaged(path, "the data after entry %d is corrupt", s.BaseIndex+c.entries-1)
		}
		if i == 0 && (c.entries > 0 || sealed) {
			first = s.MinIndex
		}
		end := s.BaseIndex + c.entries - 1
		if sealed {
			end = s.MaxIndex // later entries were truncated
		}
		all.format = max(all.format, c.format)
		if c.entries > 0 {
			all.last, all.term = max(all.last, end), max(all.term, c.term)
		}
		if c.servers != nil {
			all.servers = c.servers
		}
		if i < len(state.Segments)-1 {
			continue
		}
		if all.last < p.index {
			damaged(path, "it ends after entry %d, but entries up to %d were written", all.last, p.index)
		}
		if err == nil && !sealed {
			all.tail = &c
		}
	}
	switch {
	case first > 1 && !covers(snapshots, kept, first-1):
		damaged(filepath.Join(dir, "snapshots"), "the log begins with entry %d, and no snapshot covers the earlier entries", first)
	case len(kept) > 0 && !covers(snapshots, kept, 0):
		damaged(filepath.Join(dir, "snapshots"), "no snapshot can be read")
	}
	return all
}

func hasSegments(dir string) bool {
	files, err := glob(dir, "*.wal")
	return err == nil && len(files) > 0
}

// covers reports whether a readable snapshot includes all entries up to index.
func covers(store snapshotFiles, kept []*raft.SnapshotMeta, index uint64) bool {
	for _, s := range kept {
		if s.Index >= index && store.readable(s.ID) {
			return true
		}
	}
	return false
}

// readMeta returns the list of segments and the term from wal-meta.db. It recovers from the panics of the library for a
// damaged file, and from the fault signal for a truncated one.
func readMeta(dir string) (state types.PersistentState, term uint64, err error) {
	info, err := os.Stat(filepath.Join(dir, metadb.FileName))
	if err != nil {
		return state, 0, err
	}
	if info.Size() == 0 {
		return state, 0, fmt.Errorf("it is empty: %w", io.ErrUnexpectedEOF)
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	var db metadb.BoltMetaDB
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("it cannot be read: %v", p)
		}
		err = errors.Join(err, db.Close())
	}()
	if state, err = db.Load(dir); err != nil {
		return state, 0, err
	}
	value, err := db.GetStable(keyTerm)
	if err == nil && len(value) == 8 {
		term = binary.LittleEndian.Uint64(value)
	}
	return state, term, err
}
