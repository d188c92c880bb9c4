package raftnode

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// segmentFiles is the file system of the log. raft-wal stops writing for good if a new segment cannot be created, but
// retries failed writes. So Create never fails for missing space: the file is created at its first write instead.
type segmentFiles struct{ types.VFS }

// Create implements types.VFS.
func (s segmentFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	n := &lazySegment{create: func() (types.WritableFile, error) { return s.create(dir, name, size) }}
	if f, err := n.create(); err == nil {
		return f, nil
	}
	return n, nil
}

func (s segmentFiles) create(dir, name string, size uint64) (f types.WritableFile, err error) {
	for _, room := range []uint64{size, growthStep, 0} { // a smaller size is sufficient for a while if there is no space for a whole segment
		f, err = s.VFS.Create(dir, name, room)
		switch {
		case err == nil && room < size:
			return &growingSegment{f, int64(room)}, nil
		case err == nil, errors.Is(err, os.ErrExist):
			return f, err
		}
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	return nil, err
}

// OpenWriter implements types.VFS.
func (s segmentFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	info, err := os.Stat(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	f, err := s.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return &growingSegment{f, info.Size()}, nil
}

// growthStep is the space allocated ahead in a growing segment. It reserves space for raft itself, which needs small
// writes to elect a leader, in case other programs fill the disk.
const growthStep = 1 << 20

// indexReserve is the space reserved for the index of a growing segment, four bytes an entry. raft-wal does not repeat
// a failed write of an index and treats it as written.
const indexReserve = growthStep / 4

// growingSegment is a segment without space allocated for its full size.
type growingSegment struct {
	types.WritableFile
	size int64 // of the file, including allocated zeros
}

// WriteAt implements io.WriterAt.
func (g *growingSegment) WriteAt(p []byte, off int64) (int, error) {
	after := off + int64(len(p))
	if from, to := max(after, g.size), after+indexReserve; from < to && p[0] != frameIndex {
		if _, err := g.WritableFile.WriteAt(make([]byte, to-from), from); err != nil {
			return 0, err
		}
		g.size = to
	}
	n, err := g.WritableFile.WriteAt(p, off)
	end := off + int64(n)
	if err != nil || end+growthStep/2 <= g.size {
		return n, err
	}
	g.size = max(g.size, end)
	if _, full := g.WritableFile.WriteAt(make([]byte, growthStep), g.size); full == nil {
		g.size += growthStep
	}
	return n, nil
}

// Delete implements types.VFS.
func (s segmentFiles) Delete(dir, name string) error {
	if err := s.VFS.Delete(dir, name); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil // the file was never written
}

// lazySegment is a file that is created at its first write.
type lazySegment struct {
	create func() (types.WritableFile, error)

	mu   sync.RWMutex
	file types.WritableFile // nil until created
}

func (n *lazySegment) opened() types.WritableFile {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.file
}

// WriteAt implements io.WriterAt.
func (n *lazySegment) WriteAt(p []byte, off int64) (int, error) {
	f := n.opened()
	if f == nil {
		var err error
		if f, err = n.create(); err != nil {
			return 0, err
		}
		n.mu.Lock()
		n.file = f
		n.mu.Unlock()
	}
	return f.WriteAt(p, off)
}

// ReadAt implements io.ReaderAt.
func (n *lazySegment) ReadAt(p []byte, off int64) (int, error) {
	if f := n.opened(); f != nil {
		return f.ReadAt(p, off)
	}
	return 0, io.EOF
}

// Sync implements types.WritableFile.
func (n *lazySegment) Sync() error {
	if f := n.opened(); f != nil {
		return f.Sync()
	}
	return nil
}

// Close implements io.Closer.
func (n *lazySegment) Close() error {
	if f := n.opened(); f != nil {
		return f.Close()
	}
	return nil
}
