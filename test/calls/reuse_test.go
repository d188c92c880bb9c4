//go:build linux && release

package calls

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// Both tasks have a quarter of a core, and no link yet. With a handshake for each call, the burst takes longer than the deadline.
func TestReuse_ColdBurst(t *testing.T) {
	tier.In(t, "release:reuse")
	system := newSystem(t, harness.Config{QuarterCore: true})
	targets := []*target{{name: "small", protocol: "tcp"}}
	publish(t, system, targets)
	startEmptyApp(t, system, "small", nil)
	caller := launchCaller(t, system, proxy{name: "small"}, round{upstreams: true, limitCallers: true}, targets)
	call := newConnectionCall(t, []*harness.Task{caller}, 0)

	const calls, deadline = 1000, 5 * time.Second
	var failed atomic.Int64
	var clients sync.WaitGroup
	began := time.Now()
	for range calls {
		clients.Go(func() {
			if call(deadline) != nil {
				failed.Add(1)
			}
		})
	}
	clients.Wait()
	t.Logf("REPORT: %d of %d calls have failed, in %v", failed.Load(), calls, time.Since(began).Round(time.Millisecond))
	if failed.Load() > 0 {
		t.Error("want none")
	}
}

// The rule is like a security group's: it drops new connections, and lets open ones continue.
func TestReuse_ClosedFirewall(t *testing.T) {
	tier.In(t, "release:reuse")
	harness.Need(t, "iptables")
	system := newSystem(t, harness.Config{})
	targets := []*target{{name: "api", protocol: "tcp"}}
	publish(t, system, targets)
	called := startEmptyApp(t, system, "api", nil)
	caller := launchCaller(t, system, proxy{name: "web"}, round{upstreams: true}, targets)
	call := newConnectionCall(t, []*harness.Task{caller}, 0)
	call.capacity() // for new links

	iptables(t, called, "-A INPUT -p tcp --dport 20000 --syn -j DROP")
	const limit, observed = 35 * time.Second, 45 * time.Second
	closed := time.Now()
	var lastPassed time.Duration
	for tick := time.Tick(100 * time.Millisecond); time.Since(closed) < observed; <-tick {
		if call(time.Second) == nil {
			lastPassed = time.Since(closed)
		}
	}
	t.Logf("REPORT: the last call has passed %v after the firewall was closed", lastPassed.Round(time.Millisecond))
	if lastPassed == 0 || lastPassed > limit {
		t.Errorf("want calls on the open links, and none after %v", limit)
	}
}

// Large bodies in both directions make each link's TLS buffer grow.
func TestReuse_MemoryAfterBurst(t *testing.T) {
	tier.In(t, "release:reuse")
	const calls, limitKiB, after = 1000, 5 << 10, time.Minute
	system := newSystem(t, harness.Config{})
	targets := []*target{{name: "api", protocol: "tcp"}}
	publish(t, system, targets)
	body := make([]byte, 32<<10)
	var together sync.WaitGroup
	together.Add(calls)
	called := startApp(t, system, "api", nil, func(w http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n > 0 {
			together.Done()
			together.Wait()
			_, _ = w.Write(body)
		}
	})
	caller := launchCaller(t, system, proxy{name: "web"}, round{upstreams: true, limitCallers: true}, targets)
	newConnectionCall(t, []*harness.Task{caller}, 0).capacity()
	memory := func() (kib [2]int) {
		for i, task := range []*harness.Task{caller, called} {
			pids, err := task.PIDs(t.Context(), harness.SidecarContainer)
			harness.Must(t, err)
			kib[i] = processFigure(t, slices.Min(pids), "RssAnon")
		}
		return kib
	}
	<-time.After(after) // their rest is that after ordinary calls, without links or garbage
	rest := memory()

	client := http.Client{Transport: &http.Transport{DialContext: caller.DialContext, DisableKeepAlives: true}, Timeout: hangTimeout}
	var clients sync.WaitGroup
	for range calls {
		clients.Go(func() {
			response, err := client.Post(fmt.Sprint("http://127.0.0.1:", firstUpstream), "", bytes.NewReader(body))
			if err == nil {
				defer response.Body.Close()
				_, err = io.Copy(io.Discard, response.Body)
			}
			if err != nil {
				t.Errorf("a call has failed: %v", err)
			}
		})
	}
	clients.Wait()
	peak := memory()
	<-time.After(after / 6)
	withLinks := memory()
	<-time.After(after - after/6)
	last := memory()

	for i, side := range []string{"caller", "called sidecar"} {
		t.Logf("REPORT: the %s has %d KiB at rest, %d after the burst, %d with idle links, and %d after %v",
			side, rest[i], peak[i], withLinks[i], last[i], after)
		if last[i] > rest[i]+limitKiB {
			t.Errorf("the %s: want at most %d KiB above its rest", side, limitKiB)
		}
	}
}

// stallPair is a caller and a service of one task each.
type stallPair struct {
	name   string
	pool   bool
	direct bool
}

func (p stallPair) pair() workload.Pair {
	return workload.Pair{From: "web-" + p.name, To: "api-" + p.name}
}

func (p stallPair) start(t *testing.T, system *harness.System) {
	load := workload.Load{To: p.pair().To, Rate: 1, Pool: p.pool, NewConnections: !p.pool, Timeout: time.Second}
	system.Start(t,
		harness.ServiceSpec{Name: load.To, Port: appPort, NoSidecar: p.direct},
		harness.ServiceSpec{Name: p.pair().From, Calls: []workload.Load{load}, NoSidecar: p.direct},
	)
}

// stall pauses the application under load, and counts the calls from then until the pair has had time to recover.
func (p stallPair) stall(t *testing.T, system *harness.System) workload.Count {
	const warmUp, stall, recovery = 4 * time.Second, 5 * time.Second, 10 * time.Second
	caller, called := system.Service(p.pair().From).Tasks()[0], system.Service(p.pair().To).Tasks()[0]
	rate, file := 100, workload.RateFile(p.pair().To)
	if p.pool {
		rate = 200
	}
	caller.Shell(t, harness.ClientContainer, fmt.Sprint("echo ", rate, " >", file))
	<-time.After(warmUp)

	began := time.Now()
	resume := called.Pause(t, harness.AppContainer)
	<-time.After(stall)
	resume()
	<-time.After(recovery)
	ended := time.Now()
	caller.Shell(t, harness.ClientContainer, "rm "+file)

	harness.Await(t, "later calls succeed", func() error {
		later := system.Calls().Of(p.pair()).Between(ended.Add(time.Second), time.Now()).Count()
		if later.Failed == later.Calls {
			return fmt.Errorf("%v have failed", later)
		}
		return nil
	})
	return system.Calls().Of(p.pair()).Between(began, ended).Count()
}

// The called application pauses for five times the callers' deadline. The pairs take turns, and each task has a quarter of a core.
func TestReuse_Stall(t *testing.T) {
	tier.In(t, "release:reuse")
	released, pooled := stallPair{name: "released", pool: true}, stallPair{name: "pooled", pool: true}
	direct, unpooled := stallPair{name: "direct", direct: true}, stallPair{name: "unpooled"}
	system := newSystem(t, harness.Config{QuarterCore: true, Commit: programs.LastRelease, Upgradable: true})
	released.start(t, system)
	system.Upgrade(t)
	for _, p := range []stallPair{pooled, direct, unpooled} {
		p.start(t, system)
	}

	failed := map[stallPair]int{}
	for round := range 3 {
		for _, p := range []stallPair{released, pooled, direct, unpooled} {
			count := p.stall(t, system)
			t.Logf("REPORT: round %d, %s: %v calls have failed", round+1, p.name, count)
			failed[p] += count.Failed
		}
	}
	if failed[unpooled] > failed[direct]*5/4 {
		t.Errorf("without a pool %d calls have failed, and %d directly; want at most a quarter more", failed[unpooled], failed[direct])
	}
	// Reuse does not help a pool, so the margin is for the differences between runs.
	if failed[pooled] > failed[released]*11/10 {
		t.Errorf("with a pool %d calls have failed, and %d with the last release; want no more", failed[pooled], failed[released])
	}
}
