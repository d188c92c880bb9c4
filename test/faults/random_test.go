//go:build ci || release

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	recoveryTime = 20 * time.Second // from the end of the last fault to a successful write
	writeTimeout = 2 * time.Second
	stallTime    = 7 * time.Second // longer than a leader waits for a commit
)

// Servers with unequal timeouts accept writes during overlapping faults in a seeded order. Afterwards writes succeed within
// 20 s, all states are equal without a repair, and no acknowledged write is missing. A release run has further seeds.
func TestServers_RandomFaults(t *testing.T) {
	tier.In(t, "ci:faults", "release:long-faults")
	t.Parallel()
	seeds := uint64(2)
	if tier.Release.Enabled() {
		seeds = 16
	}
	for seed := range seeds {
		servers := 3 + 2*int(seed%2)
		t.Run(fmt.Sprintf("seed %d, %d servers", seed, servers), func(t *testing.T) {
			t.Parallel()
			r := &randomRun{t: t, random: rand.New(rand.NewPCG(seed, 0))}
			r.Cluster = startWith(t, cluster.Config{
				Dir: t.TempDir(), Binary: consulBinary(), Servers: servers, RaftMultipliers: []int{5, 0, 0, 1},
				Settings: "raft_snapshot_threshold = 20\nraft_snapshot_interval = \"1s\"\nraft_trailing_logs = 5\n",
			})
			leaderOf(t, r.Cluster)
			ctx, stop := context.WithCancel(t.Context())
			var writers sync.WaitGroup
			defer writers.Wait()
			defer stop()
			for _, s := range r.Servers {
				writers.Go(func() { r.write(ctx, s) })
			}
			faults := slices.Repeat(r.faults(), 2)
			r.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
			for _, f := range faults {
				r.inject(f)
			}
			r.Net.Heal()
			recovered := r.awaitWrite()
			stop()
			writers.Wait()
			r.checkStates()
			t.Logf("%d faults, %d acknowledged writes, a write %v after the last fault; %d elections, %d snapshots installed, %d stalled leaders",
				len(faults), len(r.acknowledged), recovered.Round(time.Millisecond),
				r.count("cluster leadership acquired"), r.count("Installed remote snapshot"), r.count("the leader cannot commit"))
		})
	}
}

// randomRun is one run of TestServers_RandomFaults.
type randomRun struct {
	*cluster.Cluster
	t      *testing.T
	random *rand.Rand

	mu           sync.Mutex
	acknowledged []string // keys
}

// serverFault is a fault of one server. Faults of links outlast their function.
type serverFault struct {
	name string
	run  func(s *cluster.Agent)
}

func (r *randomRun) faults() []serverFault {
	return []serverFault{
		{"cut the outgoing links", func(s *cluster.Agent) {
			r.toOthers(s, r.Net.Cut)
			r.hold()
		}},
		{"cut the incoming links", func(s *cluster.Agent) {
			r.fromOthers(s, r.Net.Cut)
			r.hold()
		}},
		{"send only heartbeats", func(s *cluster.Agent) {
			r.toOthers(s, r.Net.OnlyHeartbeats)
			backoff.For(r.t.Context(), stallTime)
		}},
		{"replace the leader with the longest timeouts, which receives only heartbeats", func(*cluster.Agent) {
			slow := r.Servers[0]
			r.Net.Heal()
			r.transfer(slow)
			r.toOthers(slow, r.Net.Cut)
			r.fromOthers(slow, r.Net.OnlyHeartbeats)
			backoff.For(r.t.Context(), outageTime)
			r.hold()
		}},
		{"pause", func(s *cluster.Agent) {
			must(r.t, s.Pause())
			r.hold()
			must(r.t, s.Resume())
		}},
		{"transfer leadership", r.transfer},
		{"kill, and transfer leadership to it twice", func(s *cluster.Agent) {
			s.Kill()
			r.hold()
			r.transfer(s)
			r.transfer(s)
			must(r.t, s.Launch())
		}},
		{"restart", func(s *cluster.Agent) {
			r.Net.Heal() // a graceful stop waits for blocked requests
			must(r.t, s.Stop())
			must(r.t, s.Launch())
		}},
	}
}

// inject applies a fault to the leader or a random server, and after two of three faults restores the links.
func (r *randomRun) inject(f serverFault) {
	target, ofLeader, heal := r.Servers[r.random.IntN(len(r.Servers))], r.random.IntN(2) == 0, r.random.IntN(3) > 0
	if leader := r.leader(); ofLeader && leader != nil {
		target = leader
	}
	r.t.Logf("%s %s: %s", time.Now().Format("15:04:05.000"), target.Name, f.name)
	f.run(target)
	if heal {
		r.Net.Heal()
		backoff.For(r.t.Context(), outageTime/2)
	}
	for _, s := range r.Servers {
		if s.PID() == 0 {
			r.t.Fatalf("%s has exited", s.Name)
		}
	}
}

// hold waits for the random duration of a fault.
func (r *randomRun) hold() {
	backoff.For(r.t.Context(), time.Duration(300+r.random.IntN(2700))*time.Millisecond)
}

func (r *randomRun) toOthers(s *cluster.Agent, change func(from, to *cluster.Agent)) {
	for _, other := range r.Servers {
		if other != s {
			change(s, other)
		}
	}
}

func (r *randomRun) fromOthers(s *cluster.Agent, change func(from, to *cluster.Agent)) {
	r.toOthers(s, func(s, other *cluster.Agent) { change(other, s) })
}

// request sends one request to a server.
func (r *randomRun) request(s *cluster.Agent, timeout time.Duration, method, path string, out any) error {
	c := newCaller(s.HTTP, timeout)
	defer c.close()
	return c.do(r.t.Context(), method, path, nil, out)
}

// leader returns a server that regards itself as the leader, or nil.
func (r *randomRun) leader() *cluster.Agent {
	for _, s := range r.Servers {
		var addr string
		if s.PID() != 0 && r.request(s, time.Second/4, http.MethodGet, "/v1/status/leader", &addr) == nil && addr == s.Advertised() {
			return s
		}
	}
	return nil
}

// transfer requests a leadership transfer, which may fail.
func (r *randomRun) transfer(target *cluster.Agent) {
	id, err := target.ID()
	must(r.t, err)
	if leader := r.leader(); leader != nil && leader != target {
		_ = r.request(leader, writeTimeout, http.MethodPost, "/v1/operator/raft/transfer-leader?id="+id, nil)
	}
}

// write creates keys through one server until ctx ends.
func (r *randomRun) write(ctx context.Context, s *cluster.Agent) {
	c := newCaller(s.HTTP, writeTimeout)
	defer c.close()
	for i := 0; backoff.For(ctx, 3*pace); i++ {
		key := fmt.Sprintf("random/%s/%d", s.Name, i)
		if c.do(ctx, http.MethodPut, "/v1/kv/"+key, key, nil) == nil {
			r.mu.Lock()
			r.acknowledged = append(r.acknowledged, key)
			r.mu.Unlock()
		}
	}
}

// awaitWrite returns the time until a new write has succeeded.
func (r *randomRun) awaitWrite() time.Duration {
	start := time.Now()
	for i := 0; ; i++ {
		err := r.request(r.Servers[i%len(r.Servers)], time.Second, http.MethodPut, "/v1/kv/recovered", nil)
		if took := time.Since(start); took > recoveryTime {
			r.t.Errorf("no write succeeded within %v of the last fault: %v", recoveryTime, err)
			return took
		} else if err == nil {
			return took
		}
		backoff.For(r.t.Context(), pace)
	}
}

// checkStates compares the servers' states with the acknowledged writes and with each other.
func (r *randomRun) checkStates() {
	defer func() { // servers compare periodically too, and a repair would hide the difference
		if n := r.count("differs from that of the majority") + r.count("the states of the servers differ"); n > 0 {
			r.t.Errorf("SAFETY: the servers logged different states %d times", n)
		}
	}()
	for _, s := range r.Servers {
		var keys []string
		await(r.t, func() error { return r.request(s, answerTime, http.MethodGet, "/v1/kv/?keys&consistent", &keys) }) // from its own state
		slices.Sort(keys)
		for _, key := range r.acknowledged {
			if _, found := slices.BinarySearch(keys, key); !found {
				r.t.Fatalf("SAFETY: %s lacks the acknowledged key %s", s.Name, key)
			}
		}
	}
	await(r.t, func() error {
		var report statecheck.Report
		if err := r.request(r.Servers[0], answerTime, http.MethodPost, "/v1/operator/raft/verify", &report); err != nil {
			return err
		}
		if report.Has(statecheck.Different, statecheck.Inherited, statecheck.Conflict, statecheck.Repairing) {
			r.t.Fatalf("SAFETY: the states differ: %+v", report)
		}
		if !report.Equal || len(report.Servers) < len(r.Servers) {
			return fmt.Errorf("not all servers were compared: %+v", report)
		}
		return nil
	})
	if len(r.acknowledged) < 100 {
		r.t.Errorf("only %d writes were acknowledged", len(r.acknowledged))
	}
}

// count returns how often the servers have logged text.
func (r *randomRun) count(text string) (n int) {
	for _, s := range r.Servers {
		n += strings.Count(s.Log(), text)
	}
	return n
}
