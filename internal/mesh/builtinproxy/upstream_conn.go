package builtinproxy

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/reuse"
	"github.com/lictor/lictor/internal/model/ca"
)

// upstreamConn is the side of a relayed connection that leads to an upstream. It continues with another instance when no
// call can be lost or repeated: before any data, after a refusal, and between two HTTP/1 requests. One goroutine reads and
// another writes.
type upstreamConn struct {
	connect  func(*balancer.Conn, connectMode) (*link, error)
	latest   func() *upstream // returns the upstream with the instances of the latest snapshot
	moved    func(*link)      // is called for each link after the first
	freeSlot func()           // lets the client replace the connection despite Upstream.MaxConnections
	meter    *callmeter.Meter // is set before the first read or write
	place    *balancer.Conn
	proxy    *Proxy
	reading  *link       // used only by the reader
	counted  atomic.Bool // the last call has been counted as a failure to connect

	mu          sync.Mutex // guards the fields below, and those of link
	changed     sync.Cond  // signals changes of state, link and writeClosed
	state       connState
	link        *link // nil while there is no connection to an instance
	writeClosed bool  // the client has no more data, in any state
	replay      replay
	lastData    time.Time // from the instance, or when the link began
	lastClosed  *link     // see forwardCloseLater
	readErr     error     // the end of lastClosed, once the client gets it
	goAway      goAway
}

// connState says what may become of the client's data. Data is sent a second time only from stateResendable or stateResending, and
// only if it cannot have caused a call.
type connState int

const (
	// stateUnused: there was no data in either direction, so the link can be replaced.
	stateUnused connState = iota
	// stateResendable: the link has carried only data of the client, and replay has all of it.
	stateResendable
	// stateResending: replay is on its way to another instance. The client's next data waits for that.
	stateResending
	// stateCommitted: the data stays with this instance, which has responded, or has got more than replay can keep. Once an HTTP/1
	// exchange is complete, the next one can begin elsewhere.
	stateCommitted
	// stateMoving: the writer is connecting to another instance for the next request. The old link may end meanwhile.
	stateMoving
	// stateDetached: the link has ended between two requests. The next request gets a new one.
	stateDetached
	// stateDrained: an HTTP/2 client is getting its last GOAWAY, which tells it that no further data has reached the instance.
	stateDrained
	// stateEnding: the connection ends with its link.
	stateEnding
	stateClosed
)

// link is a connection to an instance.
type link struct {
	*reuse.Conn
	candidate
	established time.Time // the end of the TLS handshake, and then the first data of the instance
	answered    bool      // the instance has sent data
	unreached   bool      // the last request has reached no application
	writeErr    error     // is left to the reader, which may find a refusal

	mark       ca.Mark // in the instance's leaf
	generation uint64  // of the proxy's own leaf before the handshake
}

// hasProof reports whether the instance has ended the link with a proof that it has delivered nothing.
func (l *link) hasProof() bool {
	return !l.answered && !l.to.fallback && !l.Ended() && meshtls.IsRefused(l.Socket)
}

func (c *upstreamConn) instances() *instanceSet { return c.latest().instances }

// enter changes the state. Like most unexported methods, it needs c.mu.
func (c *upstreamConn) enter(next connState) {
	switch next {
	case stateResendable:
		c.replay.expireLater(c.expireReplay)
	case stateUnused, stateResending:
	default:
		c.replay.drop()
	}
	c.state = next
	c.changed.Broadcast()
}

// ended reports whether the state is one that no link follows.
func (c *upstreamConn) ended() bool { return c.state >= stateDrained }

// open connects to the first instance.
func (c *upstreamConn) open() (l *link, err error) {
	c.changed.L = &c.mu
	c.replay.total = &c.proxy.replayed
	c.place, l = c.instances().open()
	if l != nil && c.proxy.identity.Revoked() { // since the handshake
		l.Abort()
		l = nil
	}
	if l == nil {
		l, err = c.connect(c.place, connectMode{})
	}
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.attach(l)
	return l, nil
}

// attach continues with a new link.
func (c *upstreamConn) attach(l *link) {
	c.link = l
	c.lastData = c.proxy.cfg.Now()
	l.established = c.lastData
	c.abortRevoked() // since the handshake
	c.changed.Broadcast()
}

// Write implements relay.Side.
func (c *upstreamConn) Write(data []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.state == stateResending {
		c.changed.Wait()
	}
	if c.state == stateDrained {
		return len(data), nil
	}
	if c.state == stateUnused || c.betweenRequests() {
		if err := c.beforeRequest(); err != nil {
			c.enter(stateClosed) // the reader has no link to wait for
			return 0, err
		}
	}
	sent := c.meter.ClientData(data)
	l := c.link
	if l == nil {
		return 0, net.ErrClosed
	}

	if c.state == stateUnused {
		c.enter(stateResendable)
		c.awaitSettings(l)
	}
	if c.state == stateResendable && !c.replay.add(data) {
		c.enter(stateCommitted)
	}
	if sent.Requests > 0 {
		c.latest().countRequests(c.place, sent.Requests)
	}
	if sent.Requests > 0 && sent.Framed {
		c.reviewChannel()
	}

	forwarded := data
	if c.goAway.filter != nil {
		forwarded = c.goAway.filter.Apply(data)
	}
	return len(data), c.send(l, func() error {
		_, err := l.Write(forwarded)
		return err
	})
}

// CloseWrite implements relay.Side.
func (c *upstreamConn) CloseWrite() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeClosed = true
	c.changed.Broadcast()
	if c.link == nil || c.state == stateResending {
		return nil
	}
	return c.send(c.link, c.link.CloseWrite)
}

// send calls write without c.mu. An error does not count while another instance may get the data.
func (c *upstreamConn) send(l *link, write func() error) error {
	c.mu.Unlock()
	err := write()
	c.mu.Lock()
	switch {
	case err == nil, c.state == stateClosed:
		return err
	case c.link != l, c.hasAllData():
		l.writeErr = err
		return nil
	}
	c.enter(stateEnding)
	return err
}

// Release implements relay.Side.
func (c *upstreamConn) Release() {
	if c.reading != nil {
		c.reading.Release()
		c.reading = nil
	}
}

// Next implements relay.Side.
func (c *upstreamConn) Next() ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		c.Release()
		if frames := c.dueGoAway(); frames != nil {
			return frames, nil
		}
		l, err := c.awaitLink()
		if err != nil {
			return nil, err
		}

		c.reading = l
		c.mu.Unlock()
		data, err := l.Next()
		c.mu.Lock()
		if c.link != l {
			continue
		}

		if len(data) > 0 {
			c.received(l, data)
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			c.readInterrupted(l)
			err = nil
		}
		if err != nil {
			err = c.linkEnded(l, err)
		}
		if len(data) > 0 || err != nil {
			return data, err
		}
	}
}

// awaitLink returns the link to read from, or the end of the connection.
func (c *upstreamConn) awaitLink() (*link, error) {
	for c.link == nil && !c.writeClosed && !c.ended() {
		c.changed.Wait()
	}
	if c.state == stateClosed {
		return nil, net.ErrClosed
	}
	if c.link == nil {
		return nil, cmp.Or(c.readErr, io.EOF)
	}
	return c.link, nil
}

// received handles data of the instance.
func (c *upstreamConn) received(l *link, data []byte) {
	first := !l.answered
	l.answered = true
	c.lastData = c.proxy.cfg.Now()
	if c.state == stateUnused || c.state == stateResendable || c.state == stateMoving {
		c.enter(stateCommitted)
	}

	seen := c.meter.ServerData(data)
	unreached := seen.Unreached != "" && c.observeUnreached(l, seen.Unreached)
	if seen.Responded && !unreached {
		c.instances().observe(l.Key, balancer.Responded)
	}
	if first && c.meter.Channel().Movable {
		l.established = c.lastData
		l.interruptRead(balancer.MinAge) // for a change of the instances until then
	}
	if unreached {
		c.reviewChannel()
	}
}

// linkEnded handles the error of a read. It returns nil if the connection continues.
func (c *upstreamConn) linkEnded(l *link, err error) error {
	closed := errors.Is(err, io.EOF)
	switch {
	case c.state == stateClosed:
		return err
	case c.endedBetweenRequests(l, closed):
		c.detach(l, err)
		return nil
	case closed && l.hasProof():
		c.instances().observe(l.Key, balancer.Failed)
		l.to.traffic.Unreachable.Add(1)
		if c.hasAllData() && c.resend(l) {
			return nil
		}
		err = errNotDelivered // after a normal close, a client that expects no response would take its data for delivered
	case c.state == stateUnused && c.withdrawn(l): // at once, since the client may wait for the server to speak first
		c.replay.refusals = nil
		if c.resend(l) {
			return nil
		}
	}

	c.meter.Truncate()
	if !c.ended() {
		c.enter(stateEnding)
	}
	switch {
	case closed && l.Socket.Truncated(): // the other proxy has died, with data in it
		return io.ErrUnexpectedEOF
	case closed && !l.answered && l.writeErr != nil:
		return l.writeErr
	}
	return err
}

// withdrawn reports whether the instance of a link has failed or gets no new connections, or a leaf is revoked.
func (c *upstreamConn) withdrawn(l *link) bool { return c.instances().withdrawn(l.Key) || c.revoked(l) }

// Queues implements relay.Side.
func (c *upstreamConn) Queues() relay.Queues {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == nil {
		return relay.Queues{}
	}
	return c.link.Queues()
}

// Abort implements relay.Side.
func (c *upstreamConn) Abort() { c.end((*reuse.Conn).Abort) }

// Close implements relay.Side.
func (c *upstreamConn) Close() (err error) {
	c.end(func(conn *reuse.Conn) { err = conn.Close() })
	return err
}

func (c *upstreamConn) end(closeLink func(*reuse.Conn)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enter(stateClosed)
	c.goAway.end()
	if c.link != nil {
		closeLink(c.link.Conn)
	}
}
