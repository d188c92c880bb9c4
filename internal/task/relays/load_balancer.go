package relays

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/callstats"
)

// maxConnections of a load balancer leave the mesh 8,000 of Linux's 28,000 ports for outgoing connections.
const maxConnections = 20000

// loadBalancer is what the relays for a load balancer share.
type loadBalancer struct {
	meter *callmeter.LoadBalancerMeter
	limit int64
	log   *slog.Logger

	open atomic.Int64
	warn sync.Once
}

// connectionLimit leaves the mesh a third of the process's file descriptors. A connection needs two.
func connectionLimit() int64 {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return maxConnections
	}
	return int64(min(files.Cur/3, maxConnections)) //nolint:gosec // at most maxConnections
}

// serve relays and measures a connection, unless there are too many. dial returns nil if it cannot connect to the application.
func (b *loadBalancer) serve(ctx context.Context, client net.Conn, dial func() net.Conn) {
	defer b.open.Add(-1)
	if b.open.Add(1) > b.limit {
		b.warn.Do(func() {
			b.log.Warn("resetting connections of the load balancer above the limit; add tasks", "limit", b.limit)
		})
		b.meter.CountFailure(callstats.Overload)
		relay.Reset(client)
		return
	}

	app := dial()
	if app == nil {
		b.meter.CountFailure(callstats.AppRefused)
		relay.Reset(client)
		return
	}
	calls := b.meter.Open()
	defer calls.Close()
	copyObserved(ctx, client, app, calls.Observe)
}
