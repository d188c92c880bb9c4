package raftnode

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft-wal/metadb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/test/support/tier"
)

// damages are kinds of damage to the raft directory of a stopped server.
var damages = []struct {
	name string
	do   func(t *testing.T, dir string) (file string) // returns the file to name in the error
}{
	{"a flipped bit in a full segment", func(t *testing.T, dir string) string {
		return overwrite(t, segments(t, dir)[1], 0.5, func(b []byte) { b[0] ^= 1 })
	}},
	{"a flipped bit in the last segment", func(t *testing.T, dir string) string {
		return overwrite(t, last(t, dir), 0.5, func(b []byte) { b[0] ^= 1 })
	}},
	{"a flipped bit in the last entry", func(t *testing.T, dir string) string {
		return overwrite(t, last(t, dir), 0.99, func(b []byte) { b[0] ^= 1 })
	}},
	{"zeros in a full segment", func(t *testing.T, dir string) string {
		return overwrite(t, segments(t, dir)[1], 0.3, func(b []byte) { clear(b[:min(4096, len(b))]) })
	}},
	{"zeros in the last segment", func(t *testing.T, dir string) string {
		return overwrite(t, last(t, dir), 0.3, func(b []byte) { clear(b[:min(4096, len(b))]) })
	}},
	{"a segment that is cut off", func(t *testing.T, dir string) string {
		return truncate(t, segments(t, dir)[1], 1000)
	}},
	{"a missing segment", func(t *testing.T, dir string) string { return remove(t, segments(t, dir)[1]) }},
	{"a missing last segment", func(t *testing.T, dir string) string {
		return remove(t, last(t, dir))
	}},
	{"an empty wal-meta.db", func(t *testing.T, dir string) string {
		return truncate(t, filepath.Join(dir, "wal", "wal-meta.db"), 0)
	}},
	{"a wal-meta.db that is cut off", func(t *testing.T, dir string) string {
		return truncate(t, filepath.Join(dir, "wal", "wal-meta.db"), 8192)
	}},
	{"a wal-meta.db of something else", func(t *testing.T, dir string) string {
		return overwrite(t, filepath.Join(dir, "wal", "wal-meta.db"), 0, func(b []byte) { copy(b, strings.Repeat("text ", 5000)) })
	}},
	{"a missing wal-meta.db", func(t *testing.T, dir string) string {
		return remove(t, filepath.Join(dir, "wal", "wal-meta.db"))
	}},
	{"no log at all", func(t *testing.T, dir string) string { return remove(t, filepath.Join(dir, "wal")) }},
	{"no snapshots", func(t *testing.T, dir string) string { return remove(t, filepath.Join(dir, "snapshots")) }},
	{"snapshots that cannot be read", func(t *testing.T, dir string) string {
		states, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
		if err != nil || len(states) == 0 {
			t.Fatal(states, err)
		}
		for _, path := range states {
			overwrite(t, path, 0.5, func(b []byte) { b[0] ^= 1 })
		}
		return filepath.Join(dir, "snapshots")
	}},
}

// smallSegment has space for about ten longPolicy entries.
const smallSegment = 16 << 10

// longPolicy returns a large command to fill the log.
func longPolicy(i int) fsm.PolicySet {
	c := numbered(i)
	c.Policy.Rules = strings.Repeat("#", 1500)
	return c
}

// segments returns the log files in order.
func segments(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil || len(files) < 3 {
		t.Fatalf("segments: %v, %v", files, err)
	}
	return files
}

// last returns the last segment with data.
func last(t *testing.T, dir string) string {
	t.Helper()
	files := segments(t, dir)
	for {
		path := files[len(files)-1]
		if c, err := readSegment(path, 0); err != nil || c.entries > 0 {
			return path
		}
		files = files[:len(files)-1]
	}
}

// overwrite changes the data of a file after the given share of its length.
func overwrite(t *testing.T, path string, share float64, do func(rest []byte)) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	end := len(data)
	for end > 0 && data[end-1] == 0 {
		end--
	}
	do(data[int(share*float64(end)):end])
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func truncate(t *testing.T, path string, size int64) string {
	t.Helper()
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
	return path
}

func remove(t *testing.T, path string) string {
	t.Helper()
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestDamage_RestoredFromOtherServers damages the servers of a cluster in turn. Each logs the damaged file, does not
// vote, and receives all data again.
func TestDamage_RestoredFromOtherServers(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{segmentSize: smallSegment}).start(t, 3, true)
		c.begin()
		written := 0
		write := func(n int) {
			for range n {
				c.leader().propose(t, longPolicy(written))
				written++
			}
		}
		for i, tc := range damages {
			id := string(rune('a' + i%3))
			write(10)
			if err := errors.Join(c.servers[id].WaitApplied(t.Context(), c.leader().Applied()), c.servers[id].Snapshot()); err != nil {
				t.Fatal(err)
			}
			write(40)
			index := c.leader().Applied()
			if err := c.servers[id].WaitApplied(t.Context(), index); err != nil {
				t.Fatal(err)
			}
			c.stop(id)
			file := tc.do(t, filepath.Join(c.dirs[id], "raft"))
			c.said.take()
			s := c.openAlone(id)
			if !s.recovering() || !s.HasState() || s.LogStats().Trouble == "" {
				t.Fatalf("%s: %s takes its log for whole", tc.name, id)
			}
			if marker := c.said.take(); !strings.Contains(marker, file) {
				t.Errorf("%s: %s does not name %s:\n%s", tc.name, id, file, marker)
			}
			c.join(id)
			write(1)
			c.eventually(id+" has everything", func() bool { return !s.recovering() && s.Applied() >= index })
			for i := range written - 1 {
				if !s.has(t, i) {
					t.Fatalf("%s: %s lacks write %d of %d", tc.name, id, i, written)
				}
			}
		}
		c.stop("a") // makes the votes of both other servers necessary
		write(1)
	})
}

// TestDamage_VoteWithLostEntries removes entries that only one follower and the leader have, and stops the leader. The
// remaining servers must not elect a leader without these entries.
func TestDamage_VoteWithLostEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{segmentSize: smallSegment}).start(t, 3, true)
		old := c.begin()
		others := c.others(old)
		behind, damaged := others[0].cfg.ID, others[1].cfg.ID
		c.isolate(behind)
		for i := range 50 {
			old.propose(t, longPolicy(i))
		}
		c.stop(damaged)
		remove(t, segments(t, filepath.Join(c.dirs[damaged], "raft"))[2])
		c.stop(old.cfg.ID)
		c.open(damaged)
		for range 3 {
			time.Sleep(10 * testHeartbeat) // in synctest time
			for id, s := range c.servers {
				if s.isRaftLeader() {
					t.Fatalf("SAFETY: %s leads without what was acknowledged", id)
				}
			}
		}
		c.open(old.cfg.ID)
		if s := c.leader(); s.cfg.ID != old.cfg.ID || !s.has(t, 49) {
			t.Errorf("%s leads", s.cfg.ID)
		}
		c.eventually("all entries on all servers", func() bool {
			return !slices.ContainsFunc(c.others(c.leader()), func(s *server) bool { return !s.has(t, 49) || s.recovering() })
		})
	})
}

// TestDamage_SingleServer expects an error and unchanged files.
func TestDamage_SingleServer(t *testing.T) {
	t.Parallel()
	cfg := Config{DataDir: t.TempDir(), segmentSize: smallSegment, TrailingLogs: 1}
	s := start(t, cfg)
	for i := range 50 {
		if s.propose(t, longPolicy(i)); i == 10 {
			if err := s.Snapshot(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	whole := os.DirFS(cfg.DataDir)
	for _, tc := range damages {
		t.Run(tc.name, func(t *testing.T) {
			cfg.DataDir = t.TempDir()
			if err := os.CopyFS(cfg.DataDir, whole); err != nil {
				t.Fatal(err)
			}
			file := tc.do(t, filepath.Join(cfg.DataDir, "raft"))
			before := names(t, cfg.DataDir)
			if _, err := tryStart(cfg); err == nil || !strings.Contains(err.Error(), file) {
				t.Errorf("got %v, want %s to be named", err, file)
			}
			if after := names(t, cfg.DataDir); !slices.Equal(before, after) {
				t.Errorf("there were %v\nand now %v", before, after)
			}
		})
	}
}

// raceDetector reports whether the tests run with it.
var raceDetector bool

// TestDamage_FlippedBit flips a bit at any position. The server either names the damaged file or has all its data.
func TestDamage_FlippedBit(t *testing.T) {
	tier.In(t, "unit", "release:seeds")
	t.Parallel()
	const writes = 60
	cfg := Config{DataDir: t.TempDir(), segmentSize: smallSegment, TrailingLogs: 15}
	s := start(t, cfg)
	for i := range writes {
		if s.propose(t, longPolicy(i)); i == 20 || i == 40 {
			if err := s.Snapshot(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	whole := files(t, cfg.DataDir)
	var paths []string
	for path := range whole {
		if raceDetector && filepath.Base(path) == metadb.FileName {
			continue // in a damaged page bbolt follows offsets to memory of other goroutines
		}
		if strings.Trim(whole[path], "\x00") != "" && whole[path] != aDirectory {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	chance := rand.New(rand.NewPCG(15, 8))
	for range tier.Rounds(25, 100) {
		path := paths[chance.IntN(len(paths))]
		data := []byte(whole[path])
		at, bit := chance.IntN(len(strings.TrimRight(whole[path], "\x00"))), chance.IntN(8)
		data[at] ^= 1 << bit
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(cfg.DataDir)); err != nil {
			t.Fatal(err)
		}
		name := strings.TrimPrefix(path, cfg.DataDir)
		write(t, dir+name, string(data))
		s, err := tryStart(Config{DataDir: dir, segmentSize: smallSegment})
		if err != nil {
			if !strings.Contains(err.Error(), dir+"/raft/") {
				t.Errorf("%s, byte %d, bit %d: %v", name, at, bit, err)
			}
			continue
		}
		s.lead(t)
		for i := range writes {
			want := longPolicy(i).Policy
			if got, err := s.store.Read().PolicyByName(nil, want.Scope, want.Name); err != nil || got == nil || got.Rules != want.Rules {
				t.Errorf("%s, byte %d, bit %d: write %d of %d is another or not there: %v", name, at, bit, i, writes, err)
				break
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// names returns the names of all files below dir.
func names(t *testing.T, dir string) (all []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if path != filepath.Join(dir, "raft", "snapshots") { // created by the library
			all = append(all, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestDamage_PeersFile expects an error for a server with peers.json if its log was damaged, before or now.
func TestDamage_PeersFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{segmentSize: smallSegment}).start(t, 3, true)
		leader := c.begin()
		for i := range 50 {
			leader.propose(t, longPolicy(i))
		}
		for _, id := range []string{"a", "b", "c"} {
			if err := c.servers[id].WaitApplied(t.Context(), leader.Applied()); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range []string{"a", "b", "c"} {
			c.stop(id)
		}
		dir := filepath.Join(c.dirs["b"], "raft")
		remove(t, segments(t, dir)[1])
		file := filepath.Join(dir, peersFile)
		for _, when := range []string{"now", "before"} {
			write(t, file, `[{"id":"b","address":"addr-b"}]`)
			before := names(t, dir)
			if _, err := c.tryOpen("b"); err == nil || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "damaged") {
				t.Errorf("found damaged %s: %v", when, err)
			}
			if after := names(t, dir); !slices.Equal(before, after) {
				t.Errorf("found damaged %s: there were %v\nand now %v", when, before, after)
			}
			remove(t, file)
			c.openAlone("b")
			c.stop("b")
		}
		for _, id := range []string{"a", "b", "c"} {
			c.open(id)
		}
		c.eventually("b has all entries", func() bool { return c.servers["b"].has(t, 49) })
	})
}

// TestDamage_OtherServersRemoved expects an error, although the log contains other servers before the damaged position.
func TestDamage_OtherServersRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{segmentSize: smallSegment}).start(t, 3, true)
		left := c.begin()
		left.propose(t, longPolicy(0))
		for _, s := range c.others(left) {
			if err := left.RemoveServer(t.Context(), s.cfg.ID); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 50 {
			left.propose(t, longPolicy(i))
		}
		id := left.cfg.ID
		c.stop(id)
		file := overwrite(t, segments(t, filepath.Join(c.dirs[id], "raft"))[0], 0.1, func(b []byte) { b[0] ^= 1 })
		if _, err := c.tryOpen(id); err == nil || !strings.Contains(err.Error(), file) {
			t.Errorf("it waits for servers that have nothing: %v", err)
		}
	})
}

// TestDamage_ServerRestoredFromSnapshot recovers a server whose log never contained the other servers.
func TestDamage_ServerRestoredFromSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{segmentSize: smallSegment}).start(t, 1, true)
		leader := c.begin()
		c.dirs["b"] = t.TempDir()
		b := c.openAlone("b")
		if err := leader.AddNonvoter(t.Context(), "b", "addr-b"); err != nil {
			t.Fatal(err)
		}
		for i := range 20 { // the first entries are deleted with their segment
			leader.propose(t, longPolicy(i))
		}
		if err := leader.Snapshot(); err != nil {
			t.Fatal(err)
		}
		leader.propose(t, longPolicy(20))
		c.join("b")
		if err := b.WaitApplied(t.Context(), leader.Applied()); err != nil {
			t.Fatal(err)
		}
		c.stop("b")
		remove(t, filepath.Join(c.dirs["b"], "raft", "wal"))
		b = c.open("b")
		c.eventually("b has all entries", func() bool { return b.has(t, 0) && b.has(t, 20) })
	})
}
