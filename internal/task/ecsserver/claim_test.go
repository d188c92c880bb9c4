package ecsserver

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// takeClaim takes the owner's lock and the claim of dir.
func takeClaim(t *testing.T, dir string, timeout time.Duration) *claim {
	t.Helper()
	h := newHandover(dir, dir)
	if ok, err := h.owner.try(); !ok {
		t.Fatalf("the lock is not free: %v", err)
	}
	t.Cleanup(h.owner.release)
	c := newClaim(h.owner.file, dir)
	c.timeout = timeout
	if err := c.take(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// loseLock releases the lock without the knowledge of its owner, as an NFS server does.
func loseLock(t *testing.T, c *claim) {
	t.Helper()
	if err := syscall.Flock(int(c.lock.Fd()), syscall.LOCK_UN); err != nil {
		t.Fatal(err)
	}
}

func TestClaim_LostLockKillsTheAgent(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, *claim){
		"writes through the lock fail": func(_ *testing.T, c *claim) { _ = c.lock.Close() },
		"another task has the lock": func(t *testing.T, c *claim) {
			loseLock(t, c)
			takeClaim(t, c.dataDir, time.Millisecond)
		},
		"the file system hangs": func(t *testing.T, c *claim) {
			fifo := c.path() + ".fifo" // an open blocks until there is a writer
			if err := errors.Join(syscall.Mkfifo(fifo, 0o600), os.Rename(fifo, c.path())); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := takeClaim(t, t.TempDir(), time.Hour)
			if name == "the file system hangs" {
				c.timeout = 4 * pollInterval
			}
			agent := exec.CommandContext(t.Context(), "sh", "-c", `trap "" TERM; echo started; exec sleep 3600`)
			out, err := agent.StdoutPipe()
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			go func() { done <- c.run(t.Context(), agent); _ = out.Close() }()
			if _, err := bufio.NewReader(out).ReadString('\n'); err == nil { // else the real file system has hung
				lose(t, c)
			}
			if err := <-done; !errors.Is(err, errLockLost) {
				t.Errorf("SAFETY: run() = %v, want %v", err, errLockLost)
			}
		})
	}
}

func TestClaim_NoAgentWithoutTheLock(t *testing.T) {
	old := takeClaim(t, t.TempDir(), time.Hour)
	loseLock(t, old)
	successor := takeClaim(t, old.dataDir, time.Millisecond)
	agent := exec.CommandContext(t.Context(), "true")
	if err := old.run(t.Context(), agent); !errors.Is(err, errLockLost) || agent.Process != nil {
		t.Errorf("SAFETY: run() = %v, started: %t; want %v and no agent", err, agent.Process != nil, errLockLost)
	}
	if err := successor.verify(); err != nil {
		t.Errorf("the old task has ended the claim of its successor: %v", err)
	}
}

func TestClaim_LateWriteMissesTheLog(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "raft", "wal", "1.wal")
	if err := errors.Join(os.MkdirAll(filepath.Dir(log), 0o700), os.WriteFile(log, []byte("entries"), 0o600)); err != nil {
		t.Fatal(err)
	}
	old := takeClaim(t, dir, time.Hour)
	pending, err := os.OpenFile(log, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer pending.Close()
	loseLock(t, old)
	takeClaim(t, dir, time.Millisecond)
	if _, err := pending.WriteString("late"); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(log); string(got) != "entries" {
		t.Errorf("SAFETY: the log is %q, %v after a write of the old owner, want it unchanged", got, err)
	}
}

func TestClaim_NoWaitAfterAnOrderlyStop(t *testing.T) {
	old := takeClaim(t, t.TempDir(), time.Hour)
	if err := old.run(t.Context(), exec.CommandContext(t.Context(), "true")); err != nil {
		t.Fatal(err)
	}
	loseLock(t, old)
	takeClaim(t, old.dataDir, time.Hour) // a wait would outlast the test
}
