//go:build ci || release

package faults

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	diskSize = 48 << 20 // smaller than a log segment
	isFull   = "the disk of the data directory is full"
)

// disk is the directory of a small file system.
type disk string

// mount mounts a disk for the data of an agent.
func mount(t *testing.T, dir, agent string) disk {
	t.Helper()
	d := disk(filepath.Join(dir, agent, "data"))
	must(t, os.MkdirAll(string(d), 0o700))
	if said, err := exec.Command("mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%d,mode=700", diskSize), "tmpfs", string(d)).CombinedOutput(); err != nil {
		t.Skipf("only who may mount a small file system can fill it: %v: %s", err, said)
	}
	t.Cleanup(func() {
		if said, err := exec.Command("umount", string(d)).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, said)
		}
	})
	return d
}

func (d disk) ballast() string { return filepath.Join(string(d), "ballast") }

// fill fills the disk completely.
func (d disk) fill(t *testing.T) {
	t.Helper()
	f, err := os.Create(d.ballast())
	must(t, err)
	defer f.Close()
	for written, part := 0, make([]byte, 4096); err == nil; written += len(part) {
		if written > diskSize {
			t.Fatalf("%s is no small disk", d)
		}
		_, err = f.Write(part)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

func (d disk) clear(t *testing.T) {
	t.Helper()
	must(t, os.Remove(d.ballast()))
}

// reportFirstWrite reports the time from since until a server acknowledges a write.
func (r *registerTest) reportFirstWrite(what string, since time.Time, asked *cluster.Agent) {
	r.t.Helper()
	c := newCaller(asked.HTTP, answerTime)
	defer c.close()
	again(r.t, func() error { return r.create(c, fmt.Sprint("after-", r.history.now())) })
	r.t.Logf("%s: writes go on after %v", what, time.Since(since).Round(time.Millisecond))
}

// report logs the results of the run.
func (r *registerTest) report() {
	r.t.Helper()
	c := r.verify()
	r.t.Logf("%d writes and %d creations acknowledged, %d reads; %d writes open", c.writes, len(r.created), c.reads, c.open)
	if c.writes < 20 || c.reads < 100 {
		r.t.Errorf("too little load to say anything: %+v", c)
	}
}

// The test fills the disk of the leader, and then those of all servers. Without disk space writes are rejected with the
// reason, reads succeed, and no restart is necessary. The same applies to a client agent.
func TestDiskSpace_Full(t *testing.T) {
	tier.In(t, "ci:faults")
	t.Parallel()
	dir := t.TempDir()
	disks := map[string]disk{}
	for _, name := range []string{"srv1", "srv2", "srv3", "task1"} {
		disks[name] = mount(t, dir, name)
	}
	r := newRun(t, start(t, dir, 1, 0))
	servers := r.cluster.Servers
	r.load(func() {
		leader := r.leader()
		began := time.Now()
		disks[leader.Name].fill(t)
		r.reportFirstWrite("the leader has a full disk", began, leader)
		r.awaitFullDisks(1)
		for _, s := range servers {
			if s != leader {
				disks[s.Name].fill(t)
			}
		}
		for _, s := range servers {
			r.awaitDiskFull(s)
			reader := newCaller(s.HTTP, answerTime)
			again(t, func() error {
				_, err := r.read(reader, callers, r.probe, byConsistent)
				return err
			})
			reader.close()
		}
		must(t, r.kill(servers[0])) // a server also starts with a full disk
		r.awaitDiskFull(servers[0])
		r.awaitFullDisks(len(servers))
		began = time.Now()
		for _, s := range servers {
			disks[s.Name].clear(t)
		}
		r.reportFirstWrite("all disks have space again", began, leader)
		r.healthy("full disks", nil)
	})
	r.awaitFullDisks(0)
	r.report()

	agent := newCaller(r.cluster.Clients[0].HTTP, answerTime)
	defer agent.close()
	register := func() error {
		return agent.do(t.Context(), "PUT", "/v1/agent/service/register", map[string]string{"Name": "web"}, nil)
	}
	disks["task1"].fill(t)
	if err := register(); err == nil || !strings.Contains(err.Error(), isFull) {
		t.Errorf("a registration with an agent whose disk is full: %v", err)
	}
	r.cluster.Clients[0].Kill()
	must(t, r.cluster.Clients[0].Start())
	disks["task1"].clear(t)
	must(t, register())
}

// awaitDiskFull waits until a server responds that the disk is full.
func (r *registerTest) awaitDiskFull(asked *cluster.Agent) {
	r.t.Helper()
	c := newCaller(asked.HTTP, answerTime)
	defer c.close()
	await(r.t, func() error {
		err := r.create(c, fmt.Sprint("full-", r.history.now()))
		if err != nil && strings.Contains(err.Error(), isFull) {
			return nil
		}
		return fmt.Errorf("%s has a full disk and answers %v", asked.Name, err)
	})
}

// awaitFullDisks waits until autopilot reports full disks on this number of servers.
func (r *registerTest) awaitFullDisks(servers int) {
	r.t.Helper()
	c := newCaller(r.cluster.Servers[0].HTTP, answerTime)
	defer c.close()
	await(r.t, func() error {
		var health any
		err := c.do(r.t.Context(), "GET", "/v1/operator/autopilot/health", nil, &health)
		if said := fmt.Sprint(health, err); strings.Count(said, isFull) != servers {
			return fmt.Errorf("%d disks are full, and autopilot says %s", servers, said)
		}
		return nil
	})
}

// The test corrupts the log of each server while the server is stopped. The server logs the name of the file and
// recovers all data automatically.
func TestLog_Corrupted(t *testing.T) {
	tier.In(t, "ci:faults")
	t.Parallel()
	r := newRun(t, startCluster(t, 0))
	servers := r.cluster.Servers
	r.load(func() {
		for i, damage := range []struct {
			name, file string
			do         func(path string) error
		}{
			{"a flipped bit", "*.wal", func(path string) error { return change(path, func(b []byte) { b[0] ^= 1 }) }},
			{"4 KiB of zeros", "*.wal", func(path string) error { return change(path, func(b []byte) { clear(b[:min(4096, len(b))]) }) }},
			{"a missing last segment", "*.wal", os.Remove},
			{"an empty wal-meta.db", "wal-meta.db", func(path string) error { return os.Truncate(path, 0) }},
		} {
			s, other := servers[i%len(servers)], servers[(i+1)%len(servers)]
			began := time.Now()
			s.Kill()
			r.reportFirstWrite("a server is down", began, other)
			files, err := filepath.Glob(filepath.Join(s.Dir, "data", "raft", "wal", damage.file))
			if err != nil || len(files) == 0 {
				t.Fatal(files, err)
			}
			path := files[len(files)-1]
			must(t, damage.do(path))
			began = time.Now()
			must(t, s.Launch())
			must(t, s.Await(path+" is damaged", 1))
			must(t, s.Await("the log is restored: this server votes again", 1))
			t.Logf("%s: the log was restored after %v", damage.name, time.Since(began).Round(time.Millisecond))
			r.reportFirstWrite(damage.name, began, s)
			r.healthy(damage.name, nil)
		}
	})
	r.report()
}

// change modifies the second half of the written part of a file.
func change(path string, do func(rest []byte)) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	written := bytes.TrimRight(data, "\x00")
	do(written[len(written)/2:])
	return os.WriteFile(path, data, 0o600)
}
