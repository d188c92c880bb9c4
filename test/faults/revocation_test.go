//go:build ci || release

package faults

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/tier"
)

// holdAll opens a connection with a leaf to each task, for gRPC with a stream.
func holdAll(t *testing.T, callees []*meshTask, leaf *tls.Config) (all []*heldConn) {
	t.Helper()
	for _, to := range callees {
		c := awaitConn(t, to.Name, to.public, leaf)
		must(t, c.watch())
		all = append(all, c)
	}
	return all
}

// keepCalling calls on connections until stop is called. A failed call fails the test.
func keepCalling(t *testing.T, conns []*heldConn) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var calls atomic.Int64
	for n, c := range conns {
		running.Go(func() {
			for tick, last := time.Tick(2*pace), false; !last; <-tick {
				last = ctx.Err() != nil
				if err := c.callInTime(); err != nil {
					t.Errorf("%s: connection %d to %s: %v", failedCall(err), n, c.service, err)
					return
				}
				calls.Add(1)
			}
		})
	}
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
		t.Logf("other tasks have made %d calls", calls.Load())
	}
}

// revoke runs lictor revoke, and waits for the end of idle connections.
func (m *revocationMesh) revoke(lictor string, conns []*heldConn, args ...string) {
	cmd := exec.CommandContext(m.t.Context(), lictor, append([]string{"revoke", "-yes"}, args...)...)
	cmd.Env = []string{"CONSUL_HTTP_ADDR=" + m.server.HTTP, "CONSUL_HTTP_TOKEN=" + cluster.Management}
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	start := time.Now()
	must(m.t, cmd.Start())
	ctx, cancel := context.WithTimeout(m.t.Context(), requestTimeout/2)
	defer cancel()
	for _, c := range conns {
		select {
		case <-c.ended:
		case <-ctx.Done():
			m.t.Errorf("SAFETY: %s keeps the connection of a revoked leaf", c.service)
		}
	}
	m.t.Logf("connections are closed %v after the start of lictor revoke %s", time.Since(start).Round(time.Millisecond), args[0])
	if err := cmd.Wait(); err != nil {
		m.t.Fatalf("lictor revoke: %v\n%s", err, &out)
	}
}

// awaitEnforced waits until all proxies have acknowledged the records.
func (m *revocationMesh) awaitEnforced() {
	m.t.Helper()
	await(m.t, func() error {
		var list revocation.List
		_, err := m.client.Raw().Query(revocation.Path, &list, nil)
		if err == nil && len(list.Proxies) > 0 {
			err = fmt.Errorf("proxies do not enforce the revocations: %+v", list.Proxies)
		}
		return err
	})
}

func TestRevocation_CopiedLeaf(t *testing.T) {
	tier.In(t, "ci:faults")
	t.Parallel()
	envoy, lictor := realenvoy.Path(t), programs.Path("cmd/lictor")
	m := startRevocationMesh(t, 3)
	services := []ecstask.Service{
		{Name: "web", Upstream: "envoy-tcp", Envoy: envoy},
		{Name: "web", Upstream: "envoy-grpc", Envoy: envoy}, {Name: "web", Upstream: "builtin-http", Envoy: envoy},
		{Name: "web", Upstream: "envoy-http"},
	}
	for _, name := range calleeNames {
		s := ecstask.Service{Name: name, Upstream: "web"}
		if strings.HasPrefix(name, "envoy") {
			s.Envoy = envoy
		}
		services = append(services, s)
	}
	tasks := m.run(services...)
	revoked, callers, callees := tasks[0], tasks[1:4], tasks[4:]
	pooled := func() (all []*heldConn) {
		for _, from := range callers {
			all = append(all, awaitConn(t, from.Upstream, from.upstream, nil))
		}
		return all
	}
	refused := func(when string, leaf *tls.Config) {
		for _, to := range callees {
			if _, err := holdConn(t, to.Name, to.public, leaf); err == nil {
				t.Errorf("SAFETY: %s accepts a revoked leaf after %s", to.Name, when)
			}
		}
	}
	copied, other := m.copyLeaf(revoked), m.copyLeaf(callers[0])

	stop := keepCalling(t, append(pooled(), holdAll(t, callees, other)...))
	m.revoke(lictor, holdAll(t, callees, copied), "-task", revoked.ID)
	refused("the revocation", copied)
	stop()

	held := holdAll(t, callees, other)
	for n, to := range callees {
		to.KillContainer(ecstask.Sidecar)
		<-held[n].ended
	}
	held = holdAll(t, callees, other)
	refused("a restart", copied)

	for _, to := range callees {
		await(t, func() error {
			if passing, _, err := m.client.Health().Connect(to.Name, "", true, nil); err != nil || len(passing) == 0 {
				return fmt.Errorf("%s does not pass: %w", to.Name, err)
			}
			return nil
		})
	}
	stop, idle := keepCalling(t, pooled()), pooled()
	since, leader := m.Elections(), leaderOf(t, m.Cluster)
	must(t, leader.Stop())
	_, err := m.AwaitLeader(since, leader)
	must(t, err)
	if leader == m.server {
		must(t, leader.Start())
	}
	m.awaitEnforced()
	refused("a change of the leader", copied)
	keepCalling(t, held)()

	m.revoke(lictor, held, "-service", "web")
	refused("the revocation of its service", other)
	keepCalling(t, idle)()
	stop()
}

// cpu returns the time for which the proxy of a task has run.
func (k *meshTask) cpu(t *testing.T) (sum time.Duration) {
	for _, pid := range k.Processes(ecstask.Sidecar) {
		if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); len(args) == 0 || bytes.HasSuffix(args, []byte("health\x00")) {
			continue
		}
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
		must(t, err)
		for _, file := range threads {
			var ran time.Duration
			text, _ := os.ReadFile(file) // the thread may have ended
			_, _ = fmt.Sscan(string(text), &ran)
			sum += ran
		}
	}
	return sum
}

// Two clusters, one with 1,000 revocations, get the same calls in turns.
func TestRevocation_Cost(t *testing.T) {
	tier.In(t, "release:benchmarks")
	var tasks [2][]*meshTask
	var leaves [2]*tls.Config
	for side := range 2 {
		m := startRevocationMesh(t, 1)
		for n := range side * 1000 {
			path := fmt.Sprintf("%s/%s/%032x", revocation.Path, []string{"task", "service"}[n%2], n)
			_, err := m.client.Raw().Write(path, revocation.Options{Now: true, Force: true}, nil, nil)
			must(t, err)
		}
		tasks[side] = m.run(ecstask.Service{Name: "builtin-http", Upstream: "web"},
			ecstask.Service{Name: "envoy-http", Upstream: "web", Envoy: realenvoy.Path(t)}, ecstask.Service{Name: "web", Upstream: "api"})
		leaves[side] = m.copyLeaf(tasks[side][2])
		m.awaitEnforced()
	}
	for callee := range 2 {
		for _, load := range []struct{ conns, calls int }{{1, 200}, {15, 1}} {
			var ratios []float64
			for round := range 41 {
				var used [2]time.Duration
				for _, side := range []int{round % 2, 1 - round%2} {
					to := tasks[side][callee]
					before := to.cpu(t)
					for range load.conns {
						c := awaitConn(t, to.Name, to.public, leaves[side])
						for range load.calls - 1 {
							must(t, c.callInTime())
						}
						_ = c.Close()
					}
					used[side] = to.cpu(t) - before
				}
				ratios = append(ratios, float64(used[1])/float64(used[0]))
			}
			slices.Sort(ratios)
			median := ratios[len(ratios)/2]
			t.Logf("%s, %d calls for each connection: CPU with revocations / without = %.3f", tasks[0][callee].Name, load.calls, median)
			if !(median > 0 && median <= 1.1) {
				t.Error("want a ratio of at most 1.1")
			}
		}
	}
}
