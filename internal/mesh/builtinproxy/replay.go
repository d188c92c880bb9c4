package builtinproxy

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/mesh/balancer"
)

// Limits of the data that is kept for another instance. A refusal takes one round trip, or the timeout of the other proxy
// for its application.
const (
	minReplay      = 16 << 10 // of a connection, regardless of the total
	maxReplay      = 1 << 20  // of a connection
	maxReplayTotal = 8 << 20  // of a proxy
	replayTimeout  = 10 * time.Second
)

// replay is a copy of all that was sent on a connection whose instance may still refuse it.
type replay struct {
	total    *atomic.Int64 // size of all copies of the proxy
	data     []byte
	refusals []balancer.Key // the instances that have not taken it
	expiry   *time.Timer    // may be nil
}

// expireLater calls expire after replayTimeout, unless the copy is dropped before.
func (r *replay) expireLater(expire func()) {
	if r.expiry == nil {
		r.expiry = time.AfterFunc(replayTimeout, expire)
	} else {
		r.expiry.Reset(replayTimeout)
	}
}

// add adds data. It returns false at a limit.
func (r *replay) add(data []byte) bool {
	size := len(r.data) + len(data)
	if size > maxReplay || size > minReplay && r.total.Load() > maxReplayTotal {
		return false
	}
	r.data = append(r.data, data...)
	r.total.Add(int64(len(data)))
	return true
}

func (r *replay) drop() {
	if r.expiry != nil {
		r.expiry.Stop()
	}
	r.total.Add(-int64(len(r.data)))
	*r = replay{total: r.total}
}

// expireReplay takes c.mu itself.
func (c *upstreamConn) expireReplay() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state == stateResendable {
		c.enter(stateCommitted)
	}
}

// hasAllData reports whether replay has all that the client has sent on the link.
func (c *upstreamConn) hasAllData() bool {
	return c.state == stateUnused || c.state == stateResendable || c.state == stateResending
}

// resend sends the data of a link to another instance, and reports whether there is one. Otherwise the link stays. The caller knows that
// the data has caused no call.
func (c *upstreamConn) resend(refused *link) bool {
	c.replay.refusals = append(c.replay.refusals, refused.Key)
	if len(c.replay.refusals) >= balancer.MaxAttempts {
		c.instances().settle(c.place, refused.Key)
		return false
	}

	c.link = nil
	c.enter(stateResending)
	next, err := c.reconnect(connectMode{optional: true, refusals: slices.Clone(c.replay.refusals)})
	if err != nil {
		c.link = refused
		c.instances().settle(c.place, refused.Key)
		c.endResending(refused)
		return false
	}
	refused.Abort()
	c.attach(next)
	c.moved(next)
	c.awaitSettings(next)

	data := c.replay.data
	go func() { // the instance may respond before it reads all
		_, err := next.Write(data)
		c.mu.Lock()
		defer c.mu.Unlock()
		next.writeErr = err
		if c.link != next { // refused too
			return
		}
		c.endResending(next)
		if c.writeClosed {
			_ = c.send(next, next.CloseWrite) // the reader gets an error too
		}
	}()
	return true
}

// endResending lets the client's next data follow on a link.
func (c *upstreamConn) endResending(l *link) {
	switch {
	case c.state != stateResending:
	case l.answered:
		c.enter(stateCommitted)
	case len(c.replay.data) > 0:
		c.enter(stateResendable)
	default:
		c.enter(stateUnused)
	}
}
