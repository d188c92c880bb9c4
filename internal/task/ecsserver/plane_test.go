package ecsserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lictor/lictor/internal/lib/snapshot"
	"github.com/lictor/lictor/internal/task/ecsserver/membership"
)

func TestSnapshotName_Order(t *testing.T) {
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	var keys []string
	for i, name := range []snapshotName{ // oldest first, and each is uploaded before the previous one
		{epoch: 1, term: 9, index: 900, kind: survivor}, {epoch: 1, term: 10, index: 80, kind: periodic},
		{epoch: 1, term: 10, index: 100, kind: final}, {epoch: 2, term: 2, index: 5, kind: periodic},
	} {
		name.time = at.Add(-time.Duration(i) * time.Hour)
		if got, ok := parseSnapshotName(name.key()); !ok || got != name {
			t.Errorf("parseSnapshotName(%q) = %+v, %t", name.key(), got, ok)
		}
		keys = append(keys, name.key())
	}
	if !slices.IsSorted(keys) {
		t.Errorf("SAFETY: the keys %q are not in the order of the logs", keys)
	}
	for _, key := range []string{"snapshots/", "snapshots/mine.snap", keys[0] + ".bak", "snapshots/1-2-3-today-final.snap"} {
		if _, ok := parseSnapshotName(key); ok {
			t.Errorf("parseSnapshotName(%q) accepts a key that the leader would then delete", key)
		}
	}
}

func TestExpired_KeepsHoursAndDays(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 7, 0, 0, time.UTC)
	all := []snapshotName{{time: now, kind: final}}
	prune := func() {
		names := expired(all, now, 7)
		all = slices.DeleteFunc(all, func(n snapshotName) bool { return slices.Contains(names, n) })
	}
	if prune(); len(all) != 1 {
		t.Fatal("SAFETY: the only snapshot has expired")
	}
	for i := range uint64(10 * 24 * 12) {
		now = now.Add(5 * time.Minute)
		all = slices.Insert(all, 0, snapshotName{epoch: 1, index: i, time: now, kind: periodic})
		if prune(); all[len(all)-1].epoch == 0 {
			t.Fatal("the empty snapshot of the beginning stays")
		}
	}
	for i := 1; i < len(all); i++ {
		gap, limit := all[i-1].time.Sub(all[i].time), day
		if now.Sub(all[i].time) < day {
			limit = time.Hour
		}
		if gap > limit {
			t.Errorf("no snapshot for %v after %v", gap, all[i].time)
		}
	}
	if age := now.Sub(all[len(all)-1].time); age < 6*day || age > 7*day || len(all) > 10+24+7 {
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
		if got := snapshotInterval(minSnapshotInterval, tc.size, tc.took); got != tc.want {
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
	if _, err := readArchive(t.TempDir(), bytes.NewReader(half)); !errors.Is(err, errDamaged) {
		t.Errorf("readArchive() of a truncated object = %v, want errDamaged", err)
	}
	broken := io.MultiReader(bytes.NewReader(half), iotest.ErrReader(io.ErrUnexpectedEOF))
	if _, err := readArchive(t.TempDir(), broken); err == nil || errors.Is(err, errDamaged) {
		t.Errorf("SAFETY: readArchive() of an interrupted download = %v, which must not lead to an older snapshot", err)
	}
	a, err := readArchive(t.TempDir(), &stored)
	if err != nil {
		t.Fatal(err)
	}
	defer a.close()
	content := a.withIndex(1007)
	defer content.Close()
	var got bytes.Buffer
	if meta, err := snapshot.Read(content, &got); err != nil || meta.Index != 1007 || !bytes.Equal(got.Bytes(), state) {
		t.Errorf("withIndex(1007) has %+v and %d bytes of %d: %v", meta, got.Len(), len(state), err)
	}
}

func TestParseLog_AfterInstalledSnapshot(t *testing.T) {
	servers := []raft.Server{{ID: "a", Address: "10.0.0.1:8300"}, {Suffrage: raft.Nonvoter, ID: "b", Address: "[::1]:8300"}}
	got := parseLog(map[string]string{
		"last_log_index": "0", "last_log_term": "0", "last_snapshot_index": "40", "last_snapshot_term": "3",
		"latest_configuration": fmt.Sprintf("%+v", servers),
	})
	if want := (membership.Log{Term: 3, Index: 40, Voters: []string{"a"}, Nonvoters: []string{"b"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("parseLog() = %+v, want %+v", got, want)
	}
}

func TestCheckHeartbeat(t *testing.T) {
	dir := t.TempDir()
	if checkHeartbeat(dir, time.Now()) == nil {
		t.Error("a server that has not joined is healthy")
	}
	now := time.Now()
	if err := os.WriteFile(filepath.Join(dir, heartbeatFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := checkHeartbeat(dir, now); err != nil {
		t.Errorf("checkHeartbeat() = %v after a heartbeat", err)
	}
	if checkHeartbeat(dir, now.Add(time.Hour)) == nil {
		t.Error("a server without a heartbeat for an hour is healthy")
	}
}

func TestParsePlaneConfig_OwnBootstrap(t *testing.T) {
	const config = `{"DataDir": "d", "FilesDir": "f", "Bucket": "b", "Secrets": {"ManagementToken": "t"}, "Overlay": {"SETTING": 1}}`
	for setting, valid := range map[string]bool{"log_level": true, "bootstrap_expect": false, "bootstrap": false, "retry_join": false} {
		if _, err := parsePlaneConfig(strings.Replace(config, "SETTING", setting, 1)); (err == nil) != valid {
			t.Errorf("parsePlaneConfig() with %s = %v, want valid: %t", setting, err, valid)
		}
	}
}

// 0.7.0's templates always set Join, and fill it during a move.
func TestParsePlaneConfig_Join(t *testing.T) {
	const config = `{"DataDir": "d", "FilesDir": "f", "Bucket": "b", "Secrets": {"ManagementToken": "t"}, "Join": [ADDRESS]}`
	if _, err := parsePlaneConfig(strings.Replace(config, "ADDRESS", "", 1)); err != nil {
		t.Errorf("parsePlaneConfig() after a move = %v, want no error", err)
	}
	_, err := parsePlaneConfig(strings.Replace(config, "ADDRESS", `"server.consul.internal"`, 1))
	if err == nil || !strings.Contains(err.Error(), "finish the move") {
		t.Errorf("SAFETY: parsePlaneConfig() during a move = %v, want the advice to finish it", err)
	}
}
