package builtinproxy

import (
	"time"

	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
)

// successorWait is how long a link waits for the client's new connection. A quiet client opens that only with its next call.
const successorWait = 2 * time.Second

// successor is what an upstream keeps ready for the connection that a client opens after a GOAWAY. Any new connection may get it.
type successor struct {
	place  *balancer.Conn
	link   *link
	expiry *time.Timer // closes link
}

// expect keeps a place and its link for the next new connection.
func (s *instanceSet) expect(place *balancer.Conn, l *link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	expiry := time.AfterFunc(successorWait, func() { _ = l.Close() })
	s.successors = append(s.successors, successor{place: place, link: l, expiry: expiry})
}

// open returns the place of a new connection, and its link if one is ready.
func (s *instanceSet) open() (*balancer.Conn, *link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.successors) == 0 {
		return s.balancer.Open(s.now()), nil
	}

	next := s.successors[0]
	s.successors[0] = successor{}
	s.successors = s.successors[1:]
	if s.balancer.Withdrawn(next.link.Key) || sockets.PeerClosed(next.link.Socket.Raw()) || !next.expiry.Stop() {
		return next.place, nil
	}
	return next.place, next.link
}

// prepareGoAway connects to the new instance while the calls continue with the old one. A GOAWAY cannot be taken back, so a client gets
// it only once its next connection is certain: the instance may be frozen, gone, or at its limit of connections. It takes c.mu itself.
func (c *upstreamConn) prepareGoAway(instances *instanceSet, place *balancer.Conn) {
	next, err := c.connect(place, connectMode{optional: true})
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && c.inUse() && next.Key != c.link.Key {
		instances.expect(place, next)
		c.goAway.step = goAwayDue
		c.freeSlot()
		c.link.interruptRead(0) // only the reader can put a frame between those of the instance
		return
	}

	if err == nil {
		_ = next.Close()
	}
	instances.stay(c.place, place)
	c.goAway.end()
}
