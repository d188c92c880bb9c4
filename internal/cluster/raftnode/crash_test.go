package raftnode

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/test/support/tier"
)

// crashDir makes a re-executed test binary act as the server to kill.
const (
	crashDir  = "RAFTNODE_CRASH_DIR"
	crashFrom = "RAFTNODE_CRASH_FROM"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(crashDir); dir != "" {
		fmt.Fprintln(os.Stderr, writeForever(dir, os.Getenv(crashFrom)))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// writeForever runs in the child process: it proposes numbered commands from eight goroutines, prints each acknowledged
// number, and takes snapshots.
func writeForever(dir, from string) error {
	next, err := strconv.Atoi(from)
	if err != nil {
		return err
	}
	s, err := tryStart(Config{DataDir: dir, TrailingLogs: 16})
	if err != nil {
		return err
	}
	if lead := <-s.LeaderCh(); !lead {
		return fmt.Errorf("no leader")
	}
	var mu sync.Mutex
	number := func() int {
		mu.Lock()
		defer mu.Unlock()
		next++
		return next
	}
	failed := make(chan error)
	for range 8 {
		go func() {
			for {
				i := number()
				if _, err := s.Propose(context.Background(), numbered(i)); err != nil {
					failed <- err
					return
				}
				fmt.Printf("%d\n", i)
			}
		}()
	}
	go func() {
		for {
			if err := s.Snapshot(); err != nil {
				failed <- err
				return
			}
		}
	}()
	return <-failed
}

// TestOpen_AfterKill repeatedly kills a server during writes and snapshots. All acknowledged writes must be present
// after each restart.
func TestOpen_AfterKill(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	dir, last := t.TempDir(), 0
	acked := map[int]bool{}
	random := rand.New(rand.NewPCG(15, 2))
	for round := range 10 {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), crashDir+"="+dir, crashFrom+"="+strconv.Itoa(last))
		cmd.Stderr = os.Stderr
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		enough := 1 + random.IntN(200)
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			i, err := strconv.Atoi(lines.Text())
			if err != nil {
				break // killed while writing a line
			}
			acked[i], last = true, max(last, i)
			if enough--; enough == 0 {
				if err := cmd.Process.Kill(); err != nil {
					t.Fatal(err)
				}
			}
		}
		if err := cmd.Wait(); err == nil || enough > 0 {
			t.Fatalf("round %d: the server ended by itself: %v", round, err)
		}
		last += 8 // proposed without acknowledgement
		s := start(t, Config{DataDir: dir})
		for i := range acked {
			if !s.has(t, i) {
				t.Fatalf("SAFETY: round %d: write %d was acknowledged and is lost", round, i)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOpen_TornRecord damages the end of the log like a crash during a write.
func TestOpen_TornRecord(t *testing.T) {
	tier.In(t, "ci:long")
	t.Parallel()
	tests := []struct {
		name string
		tear func(f *os.File, end int64) error // end is the offset after the last written byte
	}{
		{"half a record after the last one", func(f *os.File, end int64) error {
			_, err := f.WriteAt([]byte{1, 0, 0, 0, 200, 0, 0, 0, 'h', 'a', 'l', 'f'}, (end+7)/8*8)
			return err
		}},
		{"a record and the index of a full segment after the last one", func(f *os.File, end int64) error {
			_, err := f.WriteAt([]byte("\x01\x00\x00\x00\x08\x00\x00\x00whatever\x02\x00\x00\x00\x08\x00\x00\x00an index"), (end+7)/8*8)
			return err
		}},
		{"a last record whose end did not reach the disk", func(f *os.File, end int64) error {
			_, err := f.WriteAt(make([]byte, 40), end-40)
			return err
		}},
	}
	for i, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			s := start(t, Config{DataDir: dir})
			for i := range 5 {
				s.propose(t, numbered(i))
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			forget(t, dir, 1)
			damage(t, dir, tc.tear)
			s = start(t, Config{DataDir: dir})
			for n := range 5 {
				// Only the incomplete record may be missing.
				if torn := n == 4 && i == 2; !s.has(t, n) && !torn {
					t.Errorf("SAFETY: write %d is lost", n)
				}
			}
			s.propose(t, numbered(10))
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			if s = start(t, Config{DataDir: dir}); !s.has(t, 10) || !s.has(t, 3) {
				t.Error("SAFETY: what was written after the recovery is lost")
			}
		})
	}
}

// forget makes the last entries in the log of a stopped server unacknowledged.
func forget(t *testing.T, dir string, entries uint64) {
	t.Helper()
	w, known, err := openMarker(filepath.Join(dir, "raft", markerFile))
	if err != nil || !known {
		t.Fatal(known, err)
	}
	if err := errors.Join(w.update(true, func(p *markerState) { p.index -= entries }), w.close()); err != nil {
		t.Fatal(err)
	}
}

// damage calls tear with the only segment of the log.
func damage(t *testing.T, dir string, tear func(f *os.File, end int64) error) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "raft", "wal", "*.wal"))
	if err != nil || len(files) != 1 {
		t.Fatalf("segments: %v, %v", files, err)
	}
	f, err := os.OpenFile(files[0], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	end := len(data)
	for end > 0 && data[end-1] == 0 {
		end--
	}
	if err := tear(f, int64(end)); err != nil {
		t.Fatal(err)
	}
}

// TestOpen_DamagedSnapshot falls back to the previous snapshot and the log.
func TestOpen_DamagedSnapshot(t *testing.T) {
	dir := t.TempDir()
	s := start(t, Config{DataDir: dir})
	for i := range 2 {
		s.propose(t, numbered(i))
		if err := s.Snapshot(); err != nil {
			t.Fatal(err)
		}
	}
	index := s.store.Read().LastIndex(state.TablePolicies)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	var newest string
	err := filepath.WalkDir(filepath.Join(dir, "raft", "snapshots"), func(path string, d fs.DirEntry, err error) error {
		if d != nil && d.Name() == "state.bin" {
			newest = max(newest, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(newest)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := os.WriteFile(newest, data, 0o600); err != nil {
		t.Fatal(err)
	}
	s = start(t, Config{DataDir: dir})
	if !s.has(t, 0) || !s.has(t, 1) || s.store.Read().LastIndex(state.TablePolicies) != index {
		t.Error("SAFETY: something is lost")
	}
}
