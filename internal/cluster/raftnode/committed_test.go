package raftnode

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

func TestCommittedEntries_Restore(t *testing.T) {
	for name, dir := range map[string]string{"in memory": "", "on disk": t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			s := start(t, Config{DataDir: dir})
			meta, data := s.save(t)
			first, last := s.propose(t, numbered(1)), s.propose(t, numbered(2))
			if logs, err := s.CommittedEntries(first-1, 1); err != nil || len(logs) != 1 || logs[0].Index != first {
				t.Errorf("CommittedEntries() of one byte = %v, %v; want the entry %d", logs, err, first)
			}

			if err := s.Restore(t.Context(), meta, bytes.NewReader(data)); err != nil {
				t.Fatal(err)
			}
			for _, after := range []uint64{first, last} {
				if logs, err := s.CommittedEntries(after, 1<<20); !errors.Is(err, raft.ErrLogNotFound) {
					t.Errorf("SAFETY: CommittedEntries(%d) across a restore = %v, %v", after, logs, err)
				}
			}
		})
	}
}

func TestSaveCommittedSnapshot_RestoreWithoutMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, false)
		s := c.begin()
		s.propose(t, numbered(1))
		meta, data := s.save(t)
		c.isolate(s.cfg.ID)
		restored := s.store.RestoredCh()
		go func() { _ = s.Restore(t.Context(), meta, bytes.NewReader(data)) }()
		<-restored
		synctest.Wait()

		if meta, content, err := s.SaveCommittedSnapshot(t.Context()); err == nil {
			_ = content.Close()
			t.Errorf("SAFETY: SaveCommittedSnapshot() = index %d, which no other server has", meta.Index)
		}
	})
}
