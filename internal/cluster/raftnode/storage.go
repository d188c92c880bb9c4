package raftnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
)

// storage has the log, votes and snapshots of a server.
type storage struct {
	logs      raft.LogStore
	stable    raft.StableStore
	snapshots raft.SnapshotStore
	marker    *logMarker     // nil in memory
	closers   []func() error // in closing order
}

func (s *storage) close() error {
	var all []error
	for _, c := range s.closers {
		all = append(all, c())
	}
	return errors.Join(all...)
}

// openStorage opens or creates the storage in the data directory; without one the storage is in memory. It locks the
// directory until close, and returns an error if another process holds the lock or the data belongs to another program.
// Damaged data is moved aside if other servers have a copy.
func openStorage(cfg *Config) (*storage, error) {
	if cfg.DataDir == "" {
		s := raft.NewInmemStore()
		return &storage{logs: s, stable: s, snapshots: raft.NewInmemSnapshotStore()}, nil
	}
	dir := filepath.Join(cfg.DataDir, "raft")
	if err := checkForeignData(dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("failed to create the Raft log directory: %w", err)
	}
	if err := syncDir(cfg.DataDir); err != nil {
		return nil, fmt.Errorf("failed to create the Raft log directory: %w", err)
	}
	unlock, err := lock(filepath.Join(dir, "lock"))
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", cfg.DataDir, err)
	}
	s := &storage{closers: []func() error{unlock}}
	if err := s.open(cfg, dir); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

func (s *storage) open(cfg *Config, dir string) error {
	w, known, err := openMarker(filepath.Join(dir, markerFile))
	if err != nil {
		return err
	}
	snapshots, err := openSnapshots(cfg, dir)
	if err != nil {
		return errors.Join(err, w.close())
	}
	state := inspect(dir, w.markerState, snapshots)
	if err := checkRecoverable(dir, state.damage, w.recoverTo); err != nil {
		return errors.Join(err, w.close())
	}
	if cfg.CheckStored != nil && state.servers != nil {
		if err := cfg.CheckStored(serversOf(*state.servers), state.format); err != nil {
			return errors.Join(err, w.close())
		}
	}
	if state.damage != nil {
		if err := w.startRecovery(cfg, dir, state, known); err != nil {
			return errors.Join(err, w.close())
		}
		if snapshots, err = openSnapshots(cfg, dir); err != nil {
			return errors.Join(err, w.close())
		}
		state.tail = nil
	}
	log, err := openLog(cfg, filepath.Join(dir, "wal"), w, state.tail)
	if err != nil {
		return errors.Join(err, w.close())
	}
	s.logs, s.stable, s.snapshots, s.marker = log, log, snapshots, w
	s.closers = append([]func() error{log.close}, s.closers...)
	return nil
}

func openSnapshots(cfg *Config, dir string) (snapshotFiles, error) {
	s, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots, cfg.bridge())
	if err != nil {
		return snapshotFiles{}, fmt.Errorf("failed to open the snapshots in %s: %w", dir, err)
	}
	files := snapshotFiles{s, filepath.Join(dir, "snapshots"), cfg, &sync.Map{}}
	files.removeUnfinished("*")
	return files, nil
}

// openLog opens or creates the log in dir and updates the marker. tail is the content of the last segment, see inspection.
func openLog(cfg *Config, dir string, w *logMarker, tail *segmentContent) (*diskLog, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("failed to create the Raft log directory: %w", err)
	}
	if err := errors.Join(syncDir(filepath.Dir(dir)), reserveMeta(dir)); err != nil {
		return nil, fmt.Errorf("failed to create the Raft log directory: %w", err)
	}
	if err := prepareTail(dir, tail); err != nil {
		return nil, fmt.Errorf("failed to open the Raft log in %s: %w", dir, err)
	}
	l, err := wal.Open(dir, wal.WithLogger(cfg.bridge()), wal.WithSegmentFiler(segment.NewFiler(dir, segmentFiles{fs.New()})), wal.WithSegmentSize(cfg.segmentSize),
		wal.WithMetricsCollector(logMetrics{}))
	if err != nil {
		return nil, fmt.Errorf("failed to open the Raft log in %s: %w", dir, err)
	}
	log := &diskLog{WAL: l, marker: w}
	term, err := log.GetUint64(keyTerm)
	if marker := w.state().term; err == nil && term < marker {
		err = log.forgetVote(marker)
	}
	last, err2 := log.LastIndex()
	if err := errors.Join(err, err2); err != nil {
		return nil, errors.Join(fmt.Errorf("failed to open the Raft log in %s: %w", dir, err), l.Close())
	}
	w.record(true, func(p *markerState) { p.index, p.term = max(p.index, last), max(p.term, term) })
	return log, nil
}

// metaSize is larger than raft-wal's list of segments with raft's votes.
const metaSize = 256 << 10

// reserveMeta extends the file with raft's votes to its maximum size, because raft ends the process if a write to it
// fails. The content is unchanged. A full disk is no error.
func reserveMeta(dir string) error {
	var db metadb.BoltMetaDB
	if _, err := db.Load(dir); err != nil { // Load creates the file
		return errors.Join(err, db.Close())
	}
	if err := db.Close(); err != nil {
		return err
	}
	path := filepath.Join(dir, metadb.FileName)
	data, err := os.ReadFile(path)
	if err != nil || len(data) >= metaSize {
		return err
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(append(data, make([]byte, metaSize-len(data))...))
	if errors.Is(AsDiskFull(err), ErrDiskFull) {
		err = nil
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// syncDir makes new and renamed files in dir durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
