package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"google.golang.org/grpc"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// An idle task of this release sends less than one of the published consul-ecs. A thousand real ones would need more CPU
// than two cores have, so simulated tasks imitate them, with these intervals.
const (
	currentRootsWait  = 8 * time.Minute  // task.directOutageWait
	currentCheckWait  = time.Minute      // task.recheckInterval
	currentStatusWait = 5 * time.Minute  // callstats.heartbeat
	currentPingWait   = 30 * time.Second // dataplane.pingInterval
)

// forcedGCInterval is how often Go collects the garbage of an idle process.
const forcedGCInterval = 2 * time.Minute

// measureCurrentIdle compares servers with idle tasks of this release to servers without tasks. Both run at the same time,
// since the cost of a wake-up varies with the machine's other load.
func (f *fleet) measureCurrentIdle() error {
	f.builtin, f.current, f.started = true, true, make(chan struct{})
	empty := &fleet{options: f.options, build: f.build, dir: f.dir + "/empty", logf: f.logf}
	empty.ctx, empty.fail = context.WithCancelCause(f.ctx)
	defer empty.close()
	if err := inOrder(func() error { return f.startAll(nil) }, empty.startServers); err != nil {
		return err
	}
	f.logf("idle")
	close(f.started)
	if err := f.sleep(currentPingWait); err != nil { // pings begin
		return err
	}
	with, without := f.servers.cpuTime(), empty.servers.cpuTime()
	if err := f.sleep(max(f.idle, forcedGCInterval)); err != nil {
		return err
	}
	f.record("current.ratio", float64(f.servers.cpuTime()-with)/float64(empty.servers.cpuTime()-without))
	return nil
}

// pollChecks is health-sync's check of its registration. It first probes the server's port.
func (t *task) pollChecks() {
	t.pollUntilError(currentCheckWait, func() error {
		ip := serverIPs[int(t.healthSync.server.Load())%len(serverIPs)]
		if conn, err := t.dial(t.ctx, fmt.Sprintf("%s:%d", ip, t.servers.httpsPort)); err == nil {
			_ = conn.Close()
		}
		return t.failOn(t.readChecks())
	})
}

// reportStatus is the heartbeat of the built-in proxy, until ctx is done. An early report spreads the pings of the proxies, as the
// heartbeats do in a fleet that has run for long.
func (t *task) reportStatus(ctx context.Context, conn *grpc.ClientConn) {
	report := callstats.Report{Service: t.service.name, Proxy: &callstats.Status{ID: t.proxyID(), Node: node, Proxy: callstats.BuiltInProxy}}
	send := func() error {
		err := conn.Invoke(ctx, "/lictor.mesh.ProxyService/Report", report, new(int), grpc.ForceCodec(sizeCodec{}))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return t.failOn(err)
	}
	select {
	case <-t.started:
	case <-ctx.Done():
	}
	if backoff.For(ctx, rand.N(currentPingWait)) && send() == nil {
		t.pollUntilError(currentStatusWait, send)
	}
}
