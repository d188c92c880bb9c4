package main

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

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

// measureCurrentIdle compares servers with idle tasks of this release to servers without tasks. Both run at the same time,
// since the cost of a wake-up varies with the machine's other load.
func (f *fleet) measureCurrentIdle() error {
	f.builtin, f.current = true, true
	empty := &fleet{options: f.options, build: f.build, dir: f.dir + "/empty", logf: f.logf}
	empty.ctx, empty.fail = context.WithCancelCause(f.ctx)
	defer empty.close()
	if err := inOrder(func() error { return f.startAll(nil) }, empty.startServers); err != nil {
		return err
	}
	f.logf("idle")
	if err := f.sleep(currentPingWait); err != nil { // pings begin
		return err
	}
	with, without := f.servers.cpuTime(), empty.servers.cpuTime()
	if err := f.sleep(max(f.idle, currentPingWait)); err != nil {
		return err
	}
	f.record("current.ratio", float64(f.servers.cpuTime()-with)/float64(empty.servers.cpuTime()-without))
	return nil
}

// pollChecks is health-sync's check of its registration. It first probes the server's port.
func (t *task) pollChecks() {
	t.every(currentCheckWait, func() error {
		ip := serverIPs[int(t.healthSync.server.Load())%len(serverIPs)]
		if conn, err := t.dial(t.ctx, fmt.Sprintf("%s:%d", ip, t.servers.httpsPort)); err == nil {
			_ = conn.Close()
		}
		return t.failOn(t.readChecks())
	})
}

// reportStatus is the heartbeat of the built-in proxy.
func (t *task) reportStatus() {
	conn, ctx := t.proxy.conn, metadata.AppendToOutgoingContext(t.ctx, "x-consul-token", t.proxy.token)
	report := callstats.Report{Service: t.service.name, Proxy: &callstats.Status{ID: t.proxyID(), Node: node, Proxy: callstats.BuiltInProxy}}
	t.every(currentStatusWait, func() error {
		return t.failOn(conn.Invoke(ctx, "/lictor.mesh.ProxyService/Report", report, new(int), grpc.ForceCodec(sizeCodec{})))
	})
}
