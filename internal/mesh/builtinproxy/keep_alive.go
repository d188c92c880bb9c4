package builtinproxy

import (
	"errors"
	"io"
	"net"
	"time"

	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/mesh/balancer"
)

// closeDelay is how much later than the proxy a client sees the close of an idle HTTP/1 connection. Idle timeouts and the
// intervals of requests are mostly whole seconds, so a close after this delay is unlikely to cross a request.
const closeDelay = 2500 * time.Millisecond

// betweenRequests reports whether the client's next data begins an HTTP/1 request that can go to any instance.
func (c *upstreamConn) betweenRequests() bool { return !c.ended() && c.meter.Idle() }

// beforeRequest replaces a link that is closed or should not get the next request.
func (c *upstreamConn) beforeRequest() error {
	u := c.latest()
	reason := u.instances.move(c.place)
	switch l := c.link; {
	case l == nil:
		return c.move(connectMode{})
	case l.unreached:
		l.unreached = false
		return c.move(connectMode{optional: true, refusals: []balancer.Key{l.Key}})
	case reason == balancer.Leave, c.revoked(l), u.idleTimeout.isNear(c.proxy.cfg.Now(), c.lastData):
		return c.move(connectMode{optional: true})
	case reason == balancer.EvenOut:
		return c.move(connectMode{optional: true, brief: true})
	}
	return nil
}

// move replaces the link before a request. The reader goes on meanwhile: if the old instance sends anything, that belongs to the
// client's conversation with it and the connection stays. If it closes the link, there is nothing to fall back on.
func (c *upstreamConn) move(mode connectMode) error {
	before := c.state
	c.enter(stateMoving)
	next, err := c.reconnect(mode)
	old := c.link

	switch {
	case c.state != stateMoving:
		if err == nil {
			_ = next.Close()
		}
	case err == nil:
		if old != nil {
			_ = old.Close() // the write buffer is empty, so the alert does not block
		}
		c.attach(next)
		c.enter(stateUnused)
		c.moved(next)
		return nil
	case old != nil: // its instance is the best there is
		c.enter(before)
	case mode.optional:
		return c.move(connectMode{})
	}

	if old == nil {
		return err
	}
	c.instances().settle(c.place, old.Key)
	return nil
}

// reconnect is connect without c.mu.
func (c *upstreamConn) reconnect(mode connectMode) (l *link, err error) {
	c.mu.Unlock()
	ownstack.Run(func() { l, err = c.connect(c.place, mode) })
	c.mu.Lock()
	if err == nil && c.state == stateClosed {
		l.Abort()
		return nil, net.ErrClosed
	}
	return l, err
}

// endedBetweenRequests reports whether the end of a link is kept from the client, whose next request it could cross.
func (c *upstreamConn) endedBetweenRequests(l *link, closed bool) bool {
	switch {
	case c.state == stateMoving: // that request has arrived
		return true
	case !c.betweenRequests():
		return false
	case c.writeClosed && !closed: // no request follows, so a reset is forwarded, unless it is part of a deployment
		return c.withdrawn(l)
	}
	return true
}

// detach gives up a link that has ended between requests.
func (c *upstreamConn) detach(l *link, end error) {
	c.link = nil
	c.lastClosed = l
	_ = l.Close()
	if c.state == stateMoving {
		return
	}
	c.enter(stateDetached)
	if !c.writeClosed && !c.withdrawn(l) {
		c.forwardCloseLater(l, end)
	}
}

// forwardCloseLater closes or resets the connection for a client that sends no further request, since it may read until the end.
// The close of an instance that is withdrawn by then is part of a deployment, and stays hidden.
func (c *upstreamConn) forwardCloseLater(l *link, end error) {
	if errors.Is(end, io.EOF) { // a reset is more often a denial or a crash
		c.latest().idleTimeout.observe(c.proxy.cfg.Now(), c.lastData)
	}
	time.AfterFunc(closeDelay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.state == stateDetached && c.lastClosed == l && !c.withdrawn(l) {
			c.readErr = end
			c.enter(stateEnding)
		}
	})
}
