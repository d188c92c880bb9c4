package raftnode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/lib/atomicfile"
)

// sumFile is a file in each snapshot directory with the checksum of the snapshot's metadata: last index and
// configuration. The library has a checksum only for the state.
const sumFile = "meta.sum"

// snapshotFiles are the snapshots on disk. Snapshots with damaged metadata are ignored.
type snapshotFiles struct {
	*raft.FileSnapshotStore
	dir string
	cfg *Config

	checked *sync.Map // results of readable by ID, each a func() bool
}

// readable reports whether a snapshot can be read and has its checksum.
func (s snapshotFiles) readable(id string) bool {
	check, _ := s.checked.LoadOrStore(id, sync.OnceValue(func() bool {
		_, content, err := s.FileSnapshotStore.Open(id) // compares the checksum
		return err == nil && content.Close() == nil
	}))
	return check.(func() bool)()
}

// format returns the format version in use of a snapshot, 0 if it is unreadable.
func (s snapshotFiles) format(id string) uint64 {
	f, err := os.Open(s.state(id))
	if err != nil {
		return 0
	}
	defer f.Close()
	return fsm.SnapshotFormat(f)
}

// Open implements raft.SnapshotStore. The library reads the whole snapshot to compare its checksum. A start has just done this
// through readable, so the first Open after that does not.
func (s snapshotFiles) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	check, checked := s.checked.LoadAndDelete(id)
	if !checked || !check.(func() bool)() {
		return s.FileSnapshotStore.Open(id)
	}
	all, err := s.FileSnapshotStore.List()
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(all, func(m *raft.SnapshotMeta) bool { return m.ID == id })
	if i < 0 {
		return nil, nil, fmt.Errorf("snapshot %s: %w", id, os.ErrNotExist)
	}
	f, err := os.Open(s.state(id))
	if err != nil {
		return nil, nil, err
	}
	return all[i], f, nil
}

// Create implements raft.SnapshotStore.
func (s snapshotFiles) Create(version raft.SnapshotVersion, index, term uint64, servers raft.Configuration, since uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, servers, since, t)
	if err != nil {
		s.removeUnfinished(fmt.Sprintf("%d-%d-*", term, index))
		return nil, err
	}
	return snapshotSink{sink, s}, nil
}

// removeUnfinished deletes unfinished snapshots. The library keeps them after running out of disk space, so the space
// would never be freed.
func (s snapshotFiles) removeUnfinished(id string) {
	left, _ := glob(s.dir, id+".tmp") // cannot fail: the pattern is valid
	for _, path := range left {
		if err := os.RemoveAll(path); err != nil {
			s.cfg.logger().Warn("failed to remove an unfinished snapshot", "dir", path, "err", err)
		}
	}
}

// List implements raft.SnapshotStore.
func (s snapshotFiles) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.FileSnapshotStore.List()
	return slices.DeleteFunc(all, func(m *raft.SnapshotMeta) bool { return !s.verify(m.ID) }), err
}

// verify compares the checksum. Snapshots of earlier releases have none.
func (s snapshotFiles) verify(id string) bool {
	want, err := os.ReadFile(filepath.Join(s.dir, id, sumFile))
	if errors.Is(err, os.ErrNotExist) {
		return true
	}
	sum, err2 := s.sum(id)
	if err := errors.Join(err, err2); err != nil || !bytes.Equal(sum, want) {
		s.cfg.logger().Error("a Raft snapshot on disk is damaged and will not be used", "file", s.meta(id), "err", err)
		return false
	}
	return true
}

func (s snapshotFiles) state(id string) string { return filepath.Join(s.dir, id, "state.bin") }

func (s snapshotFiles) meta(id string) string { return filepath.Join(s.dir, id, "meta.json") }

func (s snapshotFiles) sum(id string) ([]byte, error) {
	meta, err := os.ReadFile(s.meta(id))
	return binary.LittleEndian.AppendUint32(nil, crc32.Checksum(meta, castagnoli)), err
}

type snapshotSink struct {
	raft.SnapshotSink
	of snapshotFiles
}

// Close implements raft.SnapshotSink. A missing checksum is accepted, as in snapshots of earlier releases.
func (s snapshotSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		s.of.removeUnfinished(s.ID())
		return err
	}
	sum, err := s.of.sum(s.ID())
	if err == nil {
		err = atomicfile.Write(filepath.Join(s.of.dir, s.ID(), sumFile), 0o600, true, bytes.NewReader(sum))
	}
	if err != nil {
		s.of.cfg.logger().Warn("failed to write the checksum file of a Raft snapshot; the snapshot is still usable", "err", err)
	}
	return nil
}

// Cancel implements raft.SnapshotSink.
func (s snapshotSink) Cancel() error {
	defer s.of.removeUnfinished(s.ID())
	return s.SnapshotSink.Cancel()
}
