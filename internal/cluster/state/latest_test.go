package state

import (
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/model/kv"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// pair returns the ModifyIndex of the key in tx, 0 for a missing key.
func pair(t *testing.T, tx *Tx, key string) uint64 {
	t.Helper()
	p, _, err := tx.KV(nil, tenancy.Default, key)
	if err != nil {
		t.Fatal(err)
	}
	if p == nil {
		return 0
	}
	return p.ModifyIndex
}

func TestLatest_SharedUntilCommit(t *testing.T) {
	s := New()
	before := s.Latest()
	if before.Version() == 0 || s.Latest() != before || s.Read().Version() != 0 {
		t.Fatalf("moments %d, %d, of a new view %d", before.Version(), s.Latest().Version(), s.Read().Version())
	}
	tx := s.Write(7)
	if _, err := tx.PutKV(kv.Pair{Scope: tenancy.Default, Key: "a"}); err != nil {
		t.Fatal(err)
	}
	if s.Latest() != before {
		t.Error("a write is seen before its commit")
	}
	tx.Abort()
	if s.Latest() != before {
		t.Error("a write that was aborted is seen")
	}
	tx = s.Write(8)
	if _, err := tx.PutKV(kv.Pair{Scope: tenancy.Default, Key: "a"}); err != nil {
		t.Fatal(err)
	}
	tx.Commit()
	after := s.Latest()
	if after.Version() == before.Version() || pair(t, after, "a") != 8 || pair(t, before, "a") != 0 {
		t.Errorf("moments %d and %d, index %d", before.Version(), after.Version(), pair(t, after, "a"))
	}
	r := s.Restore()
	if err := r.Commit(); err != nil {
		t.Fatal(err)
	}
	if n := s.Read().Pairs(); n != 0 {
		t.Errorf("%d keys are counted after a restore of nothing", n)
	}
	restored := s.Latest()
	if restored.Version() == after.Version() || pair(t, restored, "a") != 0 || restored.RestoredCh() == after.RestoredCh() {
		t.Errorf("moments %d and %d, index %d", after.Version(), restored.Version(), pair(t, restored, "a"))
	}
}

func TestLatest_AfterCommit(t *testing.T) {
	s := New()
	var writers sync.WaitGroup
	for _, key := range []string{"a", "b", "c"} {
		writers.Go(func() {
			for i := range uint64(200) {
				tx := s.Write(i + 2)
				if _, err := tx.PutKV(kv.Pair{Scope: tenancy.Default, Key: key, Flags: i}); err != nil {
					t.Error(err)
				}
				tx.Commit()
				if got := pair(t, s.Latest(), key); got != i+2 {
					t.Errorf("%s: index %d after the commit at %d", key, got, i+2)
				}
			}
		})
	}
	writers.Wait()
}

// Watches fire within the commit: a woken reader sees the change, with Read and with Latest.
func TestLatest_NotOlderThanRead(t *testing.T) {
	s := New()
	tx := s.Write(7)
	if _, err := tx.PutKV(kv.Pair{Scope: tenancy.Default, Key: "a"}); err != nil {
		t.Fatal(err)
	}
	s.change(func() {
		tx.db.Commit()
		if read, latest := pair(t, s.Read(), "a"), pair(t, s.Latest(), "a"); read != 7 || latest != 7 {
			t.Errorf("within the commit at 7: read %d, latest %d", read, latest)
		}
	})
}
