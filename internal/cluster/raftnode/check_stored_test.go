package raftnode

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/lictor/lictor/internal/cluster/fsm"
)

func TestOpen_CheckStored(t *testing.T) {
	dir := t.TempDir()
	wantFormat := func(when string, want uint64) {
		t.Helper()
		errRefused := errors.New("refused")
		_, err := tryStart(Config{DataDir: dir, CheckStored: func(servers []Server, format uint64) error {
			if len(servers) != 1 || servers[0].ID != nodeID || format != want {
				t.Errorf("%s: CheckStored(%v, %d), want this server and the format %d", when, servers, format, want)
			}
			return errRefused
		}})
		if !errors.Is(err, errRefused) {
			t.Fatalf("%s: Open() = %v, want the error of CheckStored", when, err)
		}
	}
	write := func(cmd fsm.Command, withSnapshot bool) {
		t.Helper()
		s := start(t, Config{DataDir: dir})
		_, err := s.Propose(t.Context(), cmd)
		if err == nil && withSnapshot {
			err = s.raft.Snapshot().Error()
		}
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
	}

	write(numbered(1), true)
	wantFormat("before any raise", 0)
	write(fsm.FormatRaise{Version: fsm.FormatFloor}, false)
	wantFormat("with the raise in the log", fsm.FormatFloor)
	write(numbered(2), true)
	if err := os.RemoveAll(filepath.Join(dir, "raft", "wal")); err != nil {
		t.Fatal(err)
	}
	wantFormat("with the raise in a snapshot", fsm.FormatFloor)
}
