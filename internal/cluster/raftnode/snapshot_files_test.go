package raftnode

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// fullSink simulates the library's sink on a full disk: Close fails and leaves the written data.
type fullSink struct{ raft.SnapshotSink }

func (fullSink) Close() error  { return syscall.ENOSPC }
func (fullSink) Cancel() error { return syscall.ENOSPC }

// TestSnapshotFiles_NoSpace writes snapshots on a full disk. Unfinished files would keep the disk full.
func TestSnapshotFiles_NoSpace(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data[1]") // special characters of a pattern
	store, err := openSnapshots(&Config{}, dir)
	if err != nil {
		t.Fatal(err)
	}
	begin := func() snapshotSink {
		sink, err := store.Create(raft.SnapshotVersionMax, 10, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		s := sink.(snapshotSink)
		s.SnapshotSink = fullSink{s.SnapshotSink}
		return s
	}
	for name, end := range map[string]func(){
		"given up":                    func() { _ = begin().Cancel() },
		"without space for the end":   func() { _ = begin().Close() },
		"when the process was killed": func() { begin(); _, err = openSnapshots(&Config{}, dir) },
	} {
		end()
		if left, err2 := os.ReadDir(filepath.Join(dir, "snapshots")); err != nil || err2 != nil || len(left) > 0 {
			t.Errorf("%s: left %v, %v, %v", name, left, err, err2)
		}
	}
}

// A start compares the checksum of its snapshot once. Later damage is found.
func TestSnapshotFiles_ChecksumOnce(t *testing.T) {
	dir := t.TempDir()
	store, err := openSnapshots(&Config{}, dir)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := store.Create(raft.SnapshotVersionMax, 10, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(sink, "content"); err != nil {
		t.Fatal(err)
	}
	if err := sink.Close(); err != nil {
		t.Fatal(err)
	}
	if !store.readable(sink.ID()) {
		t.Fatal("the snapshot cannot be read")
	}
	for range 2 { // without and with the checksum
		meta, in, err := store.Open(sink.ID())
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(in)
		if err = errors.Join(err, in.Close()); err != nil || string(got) != "content" || meta.Index != 10 || meta.Size != 7 {
			t.Errorf("got %q, %+v, %v", got, meta, err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "snapshots", sink.ID(), "state.bin"), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := store.Open(sink.ID()); err == nil {
		t.Error("a damaged snapshot was opened")
	}
	if store.readable(sink.ID()) {
		t.Error("a damaged snapshot counts as readable")
	}
	if _, _, err := store.Open(sink.ID()); err == nil {
		t.Error("a damaged snapshot was opened after the check")
	}
}
