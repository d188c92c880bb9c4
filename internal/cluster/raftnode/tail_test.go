package raftnode

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/test/support/tier"
)

// TestOpen_CrashBetweenSegments stops a server after filling a segment, before the next one is recorded.
func TestOpen_CrashBetweenSegments(t *testing.T) {
	cfg := Config{DataDir: t.TempDir(), segmentSize: smallSegment}
	s := start(t, cfg)
	logs := filepath.Join(cfg.DataDir, "raft", "wal")
	meta, writes := "", 0
	for {
		if err := s.storage.logs.DeleteRange(1<<40, 1<<40); err != nil { // waits for the next segment
			t.Fatal(err)
		}
		files, err := glob(logs, "*.wal")
		if err != nil {
			t.Fatal(err)
		}
		if len(files) == 2 {
			remove(t, files[1])
			break
		}
		data, err := os.ReadFile(filepath.Join(logs, "wal-meta.db"))
		if err != nil {
			t.Fatal(err)
		}
		meta = string(data)
		s.propose(t, longPolicy(writes))
		writes++
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(logs, "wal-meta.db"), meta)
	for range 2 {
		s = start(t, cfg)
		s.propose(t, longPolicy(writes))
		writes++
		for i := range writes {
			if !s.has(t, i) {
				t.Fatalf("SAFETY: write %d of %d is lost", i, writes)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// keptLog is a log on disk and its expected content.
type keptLog struct {
	*diskLog
	data      string
	snapshots snapshotFiles
	entries   map[uint64][]byte
	last      uint64
}

// open opens the log and checks that nothing appears damaged.
func (k *keptLog) open(t *testing.T) {
	t.Helper()
	dir := filepath.Join(k.data, "raft")
	w, _, err := openMarker(filepath.Join(dir, markerFile))
	if err != nil {
		t.Fatal(err)
	}
	if k.snapshots, err = openSnapshots(&Config{}, dir); err != nil {
		t.Fatal(err)
	}
	state := inspect(dir, w.markerState, k.snapshots)
	if state.damage != nil {
		t.Fatal(state.damage)
	}
	if k.diskLog, err = openLog(&Config{segmentSize: smallSegment}, filepath.Join(dir, "wal"), w, state.tail); err != nil {
		t.Fatal(err)
	}
	k.disk = newDisk(nil)
}

// drop removes the entries from low to high.
func (k *keptLog) drop(t *testing.T, low, high uint64) {
	t.Helper()
	if err := k.DeleteRange(low, high); err != nil {
		t.Fatal(err)
	}
	for i := low; i <= high; i++ {
		delete(k.entries, i)
	}
}

// snapshot takes a snapshot up to index, so that earlier entries can be deleted.
func (k *keptLog) snapshot(t *testing.T, index uint64) {
	t.Helper()
	sink, err := k.snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestLog_RandomOperations writes, truncates, compacts and replaces entries, and reopens the log at random moments.
func TestLog_RandomOperations(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	t.Parallel()
	r := rand.New(rand.NewPCG(15, 1))
	k := &keptLog{data: t.TempDir(), entries: map[uint64][]byte{}}
	if err := os.Mkdir(filepath.Join(k.data, "raft"), 0o700); err != nil {
		t.Fatal(err)
	}
	k.open(t)
	for range tier.Rounds(150, 400) {
		first := k.last + 1 - uint64(len(k.entries))
		some := first + r.Uint64N(uint64(len(k.entries))+1) // or the next
		switch op := r.IntN(20); {
		case op < 12:
			var logs []*raft.Log
			for range 1 + r.IntN(5) {
				k.last++
				k.entries[k.last] = bytes.Repeat([]byte{byte(r.IntN(4))}, r.IntN(3000))
				logs = append(logs, &raft.Log{Index: k.last, Term: 1, Data: k.entries[k.last]})
			}
			if err := k.StoreLogs(logs); err != nil {
				t.Fatal(err)
			}
		case op < 14 && some > first && some <= k.last:
			k.drop(t, some, k.last)
			k.last = some - 1
		case op < 16 && some <= k.last:
			k.snapshot(t, some)
			k.drop(t, first, some)
		case op == 16 && len(k.entries) > 0:
			next := k.last + r.Uint64N(100)
			k.snapshot(t, next)
			k.drop(t, first, k.last)
			k.last = next
		case op == 17:
			if err := k.close(); err != nil {
				t.Fatal(err)
			}
			k.open(t)
		case op == 18:
			now := t.TempDir()
			if err := os.CopyFS(now, os.DirFS(k.data)); err != nil {
				t.Fatal(err)
			}
			if err := k.close(); err != nil {
				t.Fatal(err)
			}
			k.data = now
			k.open(t)
		case op == 19 && len(k.entries) > 0:
			if err := k.StoreLogs([]*raft.Log{{Index: k.last + 2, Term: 1}}); err == nil {
				t.Fatal("a write with a gap succeeded")
			}
		}
		for i := k.last + 1; i <= k.last+cachedEntries; i++ {
			if err := k.GetLog(i, &raft.Log{}); err == nil {
				t.Fatalf("entry %d after the last one exists", i)
			}
		}
		for i, want := range k.entries {
			var got raft.Log
			if err := k.GetLog(i, &got); err != nil || !bytes.Equal(got.Data, want) {
				t.Fatalf("entry %d: %v", i, err)
			}
		}
	}
	if err := k.close(); err != nil {
		t.Fatal(err)
	}
}
