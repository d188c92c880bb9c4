package builtinproxy

import (
	"bytes"
	"context"
	"math"
	"time"

	"golang.org/x/net/http2"

	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
)

// drainCheck is how often a connection is checked for open streams after its GOAWAY.
const drainCheck = time.Second

// goAway is the move of an HTTP/2 connection, which only its client can make. It has the two steps of a server's graceful shutdown
// (RFC 9113, section 6.8). The first GOAWAY has the highest stream ID, so it ends no request. The second follows once no stream is
// open, and the proxy then closes the connection, which gRPC for Java never would. In the zero value there is no move.
type goAway struct {
	step      goAwayStep
	decidedBy *instanceSet
	// filter is set with the first frame. Node responds to that with a GOAWAY of its own, at which some servers cancel the open calls.
	filter *callmeter.GoAwayFilter
}

type goAwayStep int

const (
	goAwayNone      goAwayStep = iota
	goAwayPreparing            // see prepareGoAway
	goAwayDue                  // the client has yet to get the first frame
	goAwaySent                 // until the next check
	goAwayChecking             // the reader is to look for open streams
)

func (g *goAway) end() {
	if g.decidedBy != nil {
		g.decidedBy.drained()
	}
	*g = goAway{}
}

// reviewChannel asks the balancer whether an HTTP/2 connection should move. It does nothing for other connections.
func (c *upstreamConn) reviewChannel() {
	if !c.inUse() {
		return
	}
	channel := c.meter.Channel()
	if !channel.Movable {
		return
	}
	// Before the server's first frame, the client would acknowledge settings that the server has not sent, for which some close the
	// connection. That is worth it only once the client gives up calls.
	if !c.link.answered && !channel.Cancelled {
		return
	}

	instances := c.instances()
	if place := instances.goAway(c.place, c.link, channel.Reconnects || !c.link.answered); place != nil {
		c.goAway = goAway{step: goAwayPreparing, decidedBy: instances}
		go c.prepareGoAway(instances, place)
	}
}

// inUse reports whether the connection has a link that carries data.
func (c *upstreamConn) inUse() bool { return c.state == stateResendable || c.state == stateCommitted }

// reviewChannels reviews all connections after each snapshot, until ctx ends. An idle one would otherwise stay until its instance
// stops, and lose the call that it sends at that moment.
func (p *Proxy) reviewChannels(ctx context.Context) {
	for {
		_, changed := p.state.currentSettings()
		for _, c := range p.connections.outbound() {
			c.mu.Lock()
			c.reviewChannel()
			c.mu.Unlock()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// dueGoAway returns the frames that the client is to get now, or nil.
func (c *upstreamConn) dueGoAway() []byte {
	step := c.goAway.step
	if step != goAwayDue && step != goAwayChecking {
		return nil
	}
	channel := c.meter.Channel()
	if !channel.Movable || !channel.BetweenFrames {
		return nil
	}

	l := c.link
	c.goAway.step = goAwaySent
	l.interruptRead(drainCheck)
	if step == goAwayDue {
		c.goAway.filter = c.meter.NewGoAwayFilter()
		return goAwayFrames(math.MaxInt32, !l.answered)
	}
	if !channel.Idle {
		return nil
	}
	c.link = nil
	c.enter(stateDrained)
	_ = l.Close()
	return goAwayFrames(channel.LastStream, false)
}

// goAwayFrames returns a GOAWAY. As the first frame of a connection, a client accepts only settings.
func goAwayFrames(lastStream uint32, first bool) []byte {
	var frames bytes.Buffer // its writes cannot fail
	framer := http2.NewFramer(&frames, nil)
	if first {
		_ = framer.WriteSettings()
	}
	_ = framer.WriteGoAway(lastStream, http2.ErrCodeNo, nil)
	return frames.Bytes()
}

// interruptRead makes the reader call readInterrupted after a delay, in place of an earlier request. TLS stays usable after a deadline.
func (l *link) interruptRead(after time.Duration) {
	l.SetReadDeadline(time.Now().Add(after))
}

// readInterrupted does what an HTTP/2 connection was waiting for.
func (c *upstreamConn) readInterrupted(l *link) {
	l.SetReadDeadline(time.Time{})
	switch {
	case c.goAway.step == goAwaySent:
		c.goAway.step = goAwayChecking
	case c.goAway.step != goAwayNone:
	case l.answered:
		c.reviewChannel()
	case c.hasAllData() && !c.writeClosed:
		c.settingsOverdue(l)
	}
}

// awaitSettings limits the wait for the first frame of an HTTP/2 server. The kernel accepts connections for a frozen application, and a
// gRPC client fails all its calls while it waits for that frame, which it does for 20 s.
func (c *upstreamConn) awaitSettings(l *link) {
	if !l.to.remote && c.meter.Channel().Movable {
		l.interruptRead(briefWait(c.latest().ConnectTimeout))
	}
}

// settingsOverdue leaves an instance that has not sent its first frame, if there is a better one. Before the first stream, the
// client's data has caused no call.
func (c *upstreamConn) settingsOverdue(l *link) {
	c.awaitSettings(l)
	if l.Socket.Readable() { // it is this proxy that is late
		return
	}

	instances := c.instances()
	instances.observe(l.Key, balancer.ApplicationSlow)
	c.latest().countRequests(c.place, 0) // for the probes of the others, since this client sends no request meanwhile
	channel := c.meter.Channel()
	if c.state != stateResendable || !channel.Movable || channel.LastStream > 0 {
		c.reviewChannel()
		return
	}
	if instances.move(c.place) == balancer.Leave {
		c.latest().countFailedAttempt(l.candidate)
		c.replay.refusals = nil // an instance that was left for this one may only have been busy
		c.resend(l)
	}
}
