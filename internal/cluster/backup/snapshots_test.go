package backup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/snapshot"
)

func TestSnapshotName_Order(t *testing.T) {
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	last := segmentName{Position: Position{Epoch: 999, Term: 9, Index: 1 << 60}, First: 1}
	keys := []string{last.key(), afterJournal}
	for i, name := range []SnapshotName{ // oldest first, and each is uploaded before the previous one
		{Position: Position{Epoch: 1, Term: 9, Index: 900}, Kind: Survivor},
		{Position: Position{Epoch: 1, Term: 10, Index: 80}, Kind: "periodic"},
		{Position: Position{Epoch: 1, Term: 10, Index: 100}, Kind: Final},
		{Position: Position{Epoch: 2, Term: 2, Index: 5}, Kind: ofLeader},
	} {
		name.Time = at.Add(-time.Duration(i) * time.Hour)
		if got, ok := parseSnapshotName(name.Key()); !ok || got != name {
			t.Errorf("parseSnapshotName(%q) = %+v, %t", name.Key(), got, ok)
		}
		keys = append(keys, name.Key())
	}
	if !slices.IsSorted(keys) {
		t.Errorf("SAFETY: the keys %q are not in the order of the logs", keys)
	}
	for _, key := range []string{"snapshots/", "snapshots/mine.snap", keys[0], keys[2] + ".bak", "snapshots/1-2-3-today-final.snap"} {
		if _, ok := parseSnapshotName(key); ok {
			t.Errorf("parseSnapshotName(%q) accepts a key that the leader would then delete", key)
		}
	}
}

func TestRetain_KeepsHoursAndDays(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 7, 0, 0, time.UTC)
	all := []SnapshotName{{Time: now, Kind: Final}}
	prune := func() { all, _ = retain(all, now, 7) }
	if prune(); len(all) != 1 {
		t.Fatal("SAFETY: the only snapshot has expired")
	}
	for i := range uint64(10 * 24 * 12) {
		now = now.Add(5 * time.Minute)
		all = slices.Insert(all, 0, SnapshotName{Position: Position{Epoch: 1, Index: i}, Time: now, Kind: ofLeader})
		if prune(); all[len(all)-1].Epoch == 0 {
			t.Fatal("the empty snapshot of the beginning stays")
		}
	}
	for i := 1; i < len(all); i++ {
		gap, limit := all[i-1].Time.Sub(all[i].Time), day
		if now.Sub(all[i].Time) < day {
			limit = time.Hour
		}
		if gap > limit {
			t.Errorf("no snapshot for %v after %v", gap, all[i].Time)
		}
	}
	if age := now.Sub(all[len(all)-1].Time); age < 6*day || age > 7*day || len(all) > 10+24+7 {
		t.Errorf("%d snapshots stay, the oldest for %v; want at most 41, for 6 to 7 days", len(all), age)
	}
	newest := slices.Clone(all[:10])
	now = now.Add(1000 * day)
	if prune(); !slices.Equal(all, newest) {
		t.Errorf("SAFETY: %d snapshots stay after a long stop, want the newest ten", len(all))
	}
}

func TestSnapshotInterval(t *testing.T) {
	for _, tc := range []struct {
		size       int64
		took, want time.Duration
	}{
		{size: 5 * megabyte, took: time.Second, want: 30 * time.Second},
		{size: 20 * megabyte, took: time.Second, want: 2 * time.Minute},
		{size: megabyte, took: 6 * time.Second, want: time.Minute},
		{size: 8000 * megabyte, took: time.Minute, want: 15 * time.Minute},
	} {
		if got := snapshotInterval(30*time.Second, tc.size, tc.took); got != tc.want {
			t.Errorf("snapshotInterval(%d bytes, %v) = %v, want %v", tc.size, tc.took, got, tc.want)
		}
	}
}

func TestReadArchive(t *testing.T) {
	state := bytes.Repeat([]byte("state"), 100_000)
	var stored bytes.Buffer
	if err := snapshot.Write(&stored, &raft.SnapshotMeta{Version: 1, Index: 7, Size: int64(len(state))}, bytes.NewReader(state)); err != nil {
		t.Fatal(err)
	}
	half := stored.Bytes()[:stored.Len()/2]
	if _, err := ReadArchive(t.TempDir(), bytes.NewReader(half)); !errors.Is(err, errDamaged) {
		t.Errorf("ReadArchive() of a truncated object = %v, want errDamaged", err)
	}
	broken := io.MultiReader(bytes.NewReader(half), iotest.ErrReader(io.ErrUnexpectedEOF))
	if _, err := ReadArchive(t.TempDir(), broken); err == nil || errors.Is(err, errDamaged) {
		t.Errorf("SAFETY: ReadArchive() of an interrupted download = %v, which must not lead to an older snapshot", err)
	}
	a, err := ReadArchive(t.TempDir(), &stored)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	content := a.WithIndex(1007)
	defer content.Close()
	var got bytes.Buffer
	if meta, err := snapshot.Read(content, &got); err != nil || meta.Index != 1007 || !bytes.Equal(got.Bytes(), state) {
		t.Errorf("WithIndex(1007) has %+v and %d bytes of %d: %v", meta, got.Len(), len(state), err)
	}
}
