//go:build linux && (ci || release)

package calls

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/lictor/lictor/test/support/harness"
)

// hangTimeout ends a call that would otherwise never end.
const hangTimeout = 90 * time.Second

// batch is the calls of a shape on one route.
type batch struct {
	route   route
	began   time.Time
	call    func(*shapedCall) result
	calls   []*shapedCall
	results []result
	held    sync.WaitGroup
}

// runShape makes the calls on all routes at once, and returns the results by route.
func (g *target) runShape(t *testing.T, s shape, plans []plan) (results [][]result) {
	var server *grpc.Server
	if s.grpc {
		server = g.app.startGRPC(s.maxStreams)
		defer server.GracefulStop()
	}
	if s.busy > 0 {
		defer g.app.pause(t, s.busy)()
	}
	released := newLatch()
	defer released.set()

	var batches []*batch
	var running sync.WaitGroup
	for _, r := range g.routes {
		b := &batch{route: r, began: time.Now(), call: r.callHTTP, results: make([]result, len(plans))}
		if s.grpc {
			channel := r.openChannel()
			defer channel.Close()
			b.call = func(c *shapedCall) result { return callGRPC(channel, c) }
		}
		for _, p := range plans {
			b.calls = append(b.calls, newShapedCall(p, released.done))
		}
		batches = append(batches, b)
		running.Go(b.run)
	}
	running.Wait()

	if s.drains && g.task != nil {
		g.terminate(t)
	}
	if s.drains {
		running.Go(func() { g.exitAfter(batches, server) })
	}
	released.set()
	for _, b := range batches {
		b.held.Wait()
		for i, c := range b.calls {
			c.addApplication(&b.results[i])
		}
		results = append(results, b.results)
	}
	running.Wait()
	return results
}

// run begins the held calls, and then makes all others.
func (b *batch) run() {
	waves := map[int][]int{}
	for i, c := range b.calls {
		if c.Held != "" {
			b.held.Go(func() { b.runCall(i) })
		} else {
			waves[c.Wave] = append(waves[c.Wave], i)
		}
	}
	for _, c := range b.calls {
		if c.Held != "" {
			<-c.arrived.done
		}
	}
	for _, wave := range slices.Sorted(maps.Keys(waves)) {
		var running sync.WaitGroup
		for _, i := range waves[wave] {
			running.Go(func() { b.runCall(i) })
		}
		running.Wait()
	}
}

func (b *batch) runCall(i int) {
	c := b.calls[i]
	<-time.After(c.After)
	b.results[i] = b.call(c)
	b.results[i].envoyGaveUp = c.Burst && b.route.from.envoy && c.runs.Load() == 0 && time.Since(b.began) >= envoyConnectTime
	c.arrived.set()
	c.downloaded.set()
}

// terminate stops the task as ECS does, and waits until the application has its SIGTERM.
func (g *target) terminate(t *testing.T) {
	g.task.Stop("the deployment replaces it")
	harness.Await(t, "the application gets SIGTERM", func() error {
		if !strings.Contains(g.task.Log(harness.AppContainer), "terminated") {
			return errors.New("it has reported none")
		}
		return nil
	})
}

// exitAfter is a graceful shutdown: the application exits once it has written its responses, which the callers have yet to read.
func (g *target) exitAfter(batches []*batch, server *grpc.Server) {
	_ = g.app.listener.Close()
	if server != nil {
		server.GracefulStop()
	}
	for _, b := range batches {
		for _, c := range b.calls {
			if c.runs.Load() > 0 {
				<-c.served.done
			}
		}
	}
	g.app.exit()
	if g.task != nil {
		g.task.KillContainer(harness.AppContainer)
	}
}
