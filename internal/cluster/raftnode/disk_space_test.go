package raftnode

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/lictor/lictor/internal/lib/errs"
)

// TestDiskSpace_Full fills the disks of all servers. Writes fail with the reason, reads work, and writes succeed again
// once there is space.
func TestDiskSpace_Full(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(reservedBytes)
		c := (&cluster{free: func(string) (uint64, error) { return free.Load(), nil }}).start(t, 3, true)
		leader := c.begin()
		leader.propose(t, numbered(1))
		c.said.take()
		free.Store(reservedBytes - 1)
		for range 3 {
			if _, err := leader.Propose(t.Context(), numbered(2)); !errors.Is(err, ErrDiskFull) || errs.KindOf(err) != errs.Unavailable {
				t.Errorf("a write to a full disk: %v", err)
			}
		}
		if marker := c.said.take(); strings.Count(marker, "the disk is full") != 1 {
			t.Errorf("the log says\n%s", marker)
		}
		for id, s := range c.servers {
			if got := s.LogStats().Trouble; got != ErrDiskFull.Error() {
				t.Errorf("%s says of itself %q", id, got)
			}
		}
		if err := leader.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatalf("nobody else can lead: %v", err)
		}
		leader = c.leader()
		if _, err := leader.ReadIndex(t.Context()); err != nil || !leader.has(t, 1) {
			t.Errorf("a read of a full disk: %v", err)
		}
		free.Store(reservedBytes)
		leader.propose(t, numbered(3))
		if marker := c.said.take(); !strings.Contains(marker, "the disk has space again") {
			t.Errorf("the log says\n%s", marker)
		}
		if leader.has(t, 2) || leader.LogStats().Trouble != "" {
			t.Error("what was refused is there, or the trouble")
		}
	})
}

// fullFiles is a file system without space for more than a number of files, until space is freed.
type fullFiles struct {
	*fs.FS
	full atomic.Bool
}

type fullFile struct {
	types.WritableFile
	full *atomic.Bool
}

func (f *fullFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	if f.full.Load() {
		return nil, fmt.Errorf("create %s: %w", name, syscall.ENOSPC)
	}
	file, err := f.FS.Create(dir, name, size)
	return &fullFile{file, &f.full}, err
}

func (f *fullFile) WriteAt(p []byte, off int64) (int, error) {
	if f.full.Load() && off > smallSegment {
		return 0, syscall.ENOSPC
	}
	return f.WritableFile.WriteAt(p, off)
}

// TestDiskSpace_NewSegment writes to a log that needs a new segment on a full disk. With free space the log continues
// without loss.
func TestDiskSpace_NewSegment(t *testing.T) {
	dir := t.TempDir()
	files := &fullFiles{FS: fs.New()}
	open := func() *wal.WAL {
		l, err := wal.Open(dir, wal.WithSegmentSize(smallSegment), wal.WithSegmentFiler(segment.NewFiler(dir, segmentFiles{files})))
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	l := open()
	next := uint64(1)
	write := func() error {
		err := l.StoreLog(&raft.Log{Index: next, Term: 1, Data: make([]byte, 1000)})
		if err == nil {
			next++
		}
		return err
	}
	for round := range 3 {
		files.full.Store(true)
		var err error
		for range 100 {
			if err = write(); err != nil {
				break
			}
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("round %d: entry %d: %v", round, next, err)
		}
		if round == 1 { // a restart has the same result
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if l = open(); write() == nil {
				t.Fatal("there is no space, and it writes")
			}
		}
		files.full.Store(false)
		for range 20 {
			if err := write(); err != nil {
				t.Fatalf("round %d: there is space, and entry %d cannot be written: %v", round, next, err)
			}
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open()
	defer l.Close()
	for i := uint64(1); i < next; i++ {
		var got raft.Log
		if err := l.GetLog(i, &got); err != nil || got.Index != i || len(got.Data) != 1000 {
			t.Fatalf("entry %d of %d: %+v, %v", i, next, got, err)
		}
	}
}

// smallDisk has no space for a whole segment, and none at all once full. Existing data can be overwritten.
type smallDisk struct {
	*fs.FS
	full atomic.Bool
}

type smallDiskFile struct {
	types.WritableFile
	full *atomic.Bool
	size int64
}

func (d *smallDisk) Create(dir, name string, size uint64) (types.WritableFile, error) {
	if size > 0 {
		return nil, syscall.ENOSPC
	}
	f, err := d.FS.Create(dir, name, 0)
	return &smallDiskFile{f, &d.full, 0}, err
}

func (f *smallDiskFile) WriteAt(p []byte, off int64) (int, error) {
	end := off + int64(len(p))
	if f.full.Load() && end > f.size {
		return 0, syscall.ENOSPC
	}
	f.size = max(f.size, end)
	return f.WritableFile.WriteAt(p, off)
}

// TestDiskSpace_ReservedForRaft fills the disk beside a log with growing segments: the leader can still write a little.
func TestDiskSpace_ReservedForRaft(t *testing.T) {
	t.Parallel()
	dir, disk := t.TempDir(), &smallDisk{FS: fs.New()}
	l, err := wal.Open(dir, wal.WithSegmentFiler(segment.NewFiler(dir, segmentFiles{disk})))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for i := range uint64(300) {
		size := 50 << 10
		if disk.full.Store(i >= 200); i >= 200 {
			size = 1000
		}
		if err := l.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: make([]byte, size)}); err != nil {
			t.Fatalf("entry %d: %v", i+1, err)
		}
	}
}

// TestDiskSpace_TruncatedLog truncates a segment after a failed write. The remaining entries are readable after a
// restart.
func TestDiskSpace_TruncatedLog(t *testing.T) {
	t.Parallel()
	dir, disk := t.TempDir(), &smallDisk{FS: fs.New()}
	open := func() *wal.WAL {
		l, err := wal.Open(dir, wal.WithSegmentFiler(segment.NewFiler(dir, segmentFiles{disk})))
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	l, last := open(), uint64(0)
	for {
		disk.full.Store(last >= 20)
		if err := l.StoreLog(&raft.Log{Index: last + 1, Term: 1, Data: make([]byte, 1000)}); err != nil {
			break
		}
		last++
	}
	if err := l.DeleteRange(last-5, last); err != nil {
		t.Errorf("on the full disk: %v", err)
	}
	disk.full.Store(false)
	if err := l.StoreLog(&raft.Log{Index: last - 5, Term: 2}); err != nil {
		t.Error(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open()
	defer l.Close()
	for i := uint64(1); i <= last-5; i++ {
		if err := l.GetLog(i, new(raft.Log)); err != nil {
			t.Fatalf("entry %d of %d: %v", i, last, err)
		}
	}
}
