package builtinproxy

import (
	"context"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/model/configentry"
)

// openConn is a connection whose sides are both established.
type openConn struct {
	client, server relay.Side                 // client is the side that opened the connection
	describe       func() []any               // returns the fields for the access log
	meter          *callmeter.Meter           // may be nil
	upstream       func() configentry.Service // returns the called service; nil for inbound connections

	mu      sync.Mutex // guards the fields below
	traffic *proxymetrics.Traffic
	isOpen  bool // the connection counts as open in traffic
	isHTTP  bool // there was a request; see countRequests
}

// count changes the fields under c.mu, and keeps the gauges of open connections right.
func (c *openConn) count(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	add := func(n int64) {
		if c.isOpen {
			c.traffic.Open.Add(n)
			if c.isHTTP {
				c.traffic.Requests.Open.Add(n)
			}
		}
	}
	add(-1)
	change()
	add(1)
}

// counters returns those of the current destination.
func (c *openConn) counters() *proxymetrics.Traffic {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.traffic
}

// relayOpened relays a connection, unless that is nil.
func (p *Proxy) relayOpened(ctx context.Context, c *openConn) {
	if c == nil {
		return
	}
	defer p.trackActivity(c)()
	start := p.cfg.Now()
	if size := c.relay(ctx); p.logConnections.Load() {
		p.logConnection(start, size, c.describe()...)
	}
}

// relay copies data between both sides until the streams end, a side fails or ctx ends, and then closes both connections.
func (c *openConn) relay(ctx context.Context) (size transferred) {
	c.counters().Forwarded.Add(1)
	c.count(func() { c.isOpen = true })
	defer c.count(func() { c.isOpen = false })
	relay.Run(ctx, c.client, c.server, func(client bool, data []byte, err error) {
		if client {
			size.received += int64(len(data))
			c.counters().Received.Add(int64(len(data)))
		} else {
			size.sent += int64(len(data))
			c.counters().Sent.Add(int64(len(data)))
		}
		if c.meter != nil {
			c.measure(client, data, err)
		}
	})
	if c.meter != nil {
		c.meter.Close()
	}
	return size
}

// measure passes the result of a read to the meter.
func (c *openConn) measure(client bool, data []byte, err error) {
	if c.upstream != nil {
		data = nil // an upstreamConn passes it itself, once it has chosen the instance
	}
	c.meter.Observe(client, data, err)
}

// countRequests adds metrics of the requests, before the relay starts. The client has connected at opened. report receives the calls.
func (c *openConn) countRequests(now func() time.Time, opened time.Time, report func(*callmeter.Result)) {
	c.meter = callmeter.New(now, opened, func(r *callmeter.Result) {
		if r.Requests > 0 {
			c.count(func() {
				c.isHTTP = true
				c.traffic.Requests.Add(r)
			})
		}
		report(r)
	})
}

// transferred has the bytes from and to the caller of a connection.
type transferred struct{ received, sent int64 }

// logConnection writes the access log's line for a connection that has ended. Denied and failed connections are always logged.
func (p *Proxy) logConnection(start time.Time, size transferred, peer ...any) {
	duration := p.cfg.Now().Sub(start).Milliseconds()
	p.cfg.Log.Info("connection closed", append(peer, "duration_ms", duration, "bytes_received", size.received, "bytes_sent", size.sent)...)
}
