package appport

import (
	"context"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/notify"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
)

// portPollInterval is the pause between attempts to connect to an application that does not listen.
const portPollInterval = 25 * time.Millisecond

// portPollTimeout limits such an attempt. A timeout counts as a full listen queue, so it has to outlast a stall of the proxy.
const portPollTimeout = 2 * time.Second

// ClosedPorts are the addresses at which the application has refused a connection and does not listen yet. Handshakes for
// them are rejected, so that callers of any kind try another instance before they send data.
type ClosedPorts struct {
	mu    sync.Mutex                 // guards polls
	polls map[Address]*notify.Signal // notified after each poll
}

// Watch polls an address until the application listens, inUse is false or ctx ends. It returns at once if the address is
// being polled.
func (c *ClosedPorts) Watch(ctx context.Context, tasks *sync.WaitGroup, at Address, inUse func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.polls[at] != nil {
		return
	}
	if c.polls == nil {
		c.polls = map[Address]*notify.Signal{}
	}
	polled := &notify.Signal{}
	c.polls[at] = polled
	tasks.Go(func() {
		for closed := true; closed; {
			backoff.For(ctx, portPollInterval)
			c.mu.Lock()
			waiting := polled // only handshakes from before the poll get its result
			polled = &notify.Signal{}
			c.polls[at] = polled
			c.mu.Unlock()
			closed = ctx.Err() == nil && inUse() && refusesConnections(ctx, at)
			if !closed {
				c.mu.Lock()
				delete(c.polls, at)
				c.mu.Unlock()
				polled.Notify()
			}
			waiting.Notify()
		}
	})
}

// IsClosed reports whether the application does not listen at an address. After a refusal it waits for the next poll: a
// call succeeds as soon as the application listens, and a client without authentication causes no connection to it.
func (c *ClosedPorts) IsClosed(at Address) bool {
	c.mu.Lock()
	polled := c.polls[at]
	if polled == nil {
		c.mu.Unlock()
		return false
	}
	done := polled.Next()
	c.mu.Unlock()
	<-done
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.polls[at] != nil
}

func refusesConnections(ctx context.Context, at Address) bool {
	conn, err := sockets.Dial(ctx, at.Network, at.Addr, portPollTimeout)
	if err == nil {
		_ = conn.Close()
	}
	return err != nil && !sockets.IsTimeout(err)
}
