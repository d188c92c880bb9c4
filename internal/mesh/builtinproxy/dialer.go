package builtinproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/reuse"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
)

// attemptDelay is how long an instance may take to accept a connection before the next one is tried too (RFC 8305). A longer timeout
// is set for instances that are far away or slow.
func attemptDelay(timeout time.Duration) time.Duration { return max(250*time.Millisecond, timeout/40) }

// handshakeDelay is the same for the handshake, which waits for a busy proxy, unlike the kernel's response.
func handshakeDelay(timeout time.Duration) time.Duration { return 4 * attemptDelay(timeout) }

// briefWait is how long the calls of a connection may wait for an instance to which it moves.
func briefWait(timeout time.Duration) time.Duration { return 2 * attemptDelay(timeout) }

// dialer connects to one of the instances of several targets, and tells their balancer the results.
type dialer struct {
	proxy     *Proxy
	instances *instanceSet
	timeout   time.Duration // for one instance, with handshake
	// handshake verifies that the instance works. It must send no data of a call: it can run for several instances.
	handshake func(ctx context.Context, to *target, conn *relay.Conn) error
	failed    func(candidate) // is called for an attempt that fails or is overdue; may be nil
}

// addFault records that an attempt has failed or is overdue.
func (d *dialer) addFault(c candidate, event balancer.Event) {
	d.instances.observe(c.Key, event)
	if d.failed != nil {
		d.failed(c)
	}
}

// candidates returns the instances to try for a connection, and starts the probes that are due.
func (d *dialer) candidates(place *balancer.Conn) []candidate {
	all, probes := d.instances.candidates(place)
	for _, c := range probes {
		go d.probe(c)
	}
	return all
}

// probe connects to an avoided instance, so that no call has to wait for the result.
func (d *dialer) probe(c candidate) {
	defer d.instances.endProbe(c.Key)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-d.proxy.stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	unaccepted := time.AfterFunc(balancer.MaxProbeWait, cancel) // the kernel repeats a SYN ever more rarely
	defer unaccepted.Stop()

	began := time.Now()
	conn, err := d.attempt(ctx, c, new(sockets.DialSocket), func() { unaccepted.Stop() })
	if err != nil {
		d.addFault(c, balancer.Failed)
		return
	}
	_ = conn.Close()
	d.addSuccess(c, began)
}

// addSuccess records that an attempt has succeeded.
func (d *dialer) addSuccess(c candidate, began time.Time) {
	event := balancer.Connected
	if time.Since(began) > attemptDelay(d.timeout)+handshakeDelay(d.timeout) {
		event = balancer.ConnectedLate
	}
	d.instances.observe(c.Key, event)
}

// attemptResult is the end of an attempt to connect, or with pending the start of its handshake.
type attemptResult struct {
	index   int // of the candidate
	pending bool
	began   time.Time
	conn    *reuse.Conn
	err     error
}

// progress is how far the attempt at a candidate has come.
type progress int

const (
	untried progress = iota
	connecting
	handshaking
	givenUp
)

// nextCandidate returns the index of the first untried candidate that may relieve those that are in their handshakes, or -1.
func nextCandidate(all []candidate, attempts []progress) int {
	for i, c := range all {
		eligible := attempts[i] == untried
		for j, other := range all {
			if attempts[j] == handshaking && !other.Failed && !c.MayRelieve(other.Attempt) {
				eligible = false
			}
		}
		if eligible {
			return i
		}
	}
	return -1
}

// connect returns the first connection that is established. It tries the next candidate when an attempt has failed or is
// overdue; an overdue attempt continues. There must be a candidate.
func (d *dialer) connect(ctx context.Context, all []candidate) (*reuse.Conn, candidate, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attemptResult)
	overdue := time.NewTimer(attemptDelay(d.timeout))
	defer overdue.Stop()
	attempts := make([]progress, len(all))
	dials := make([]sockets.DialSocket, len(all))
	awaited := -1 // the index of the attempt that is not overdue yet

	var errs []error
	for len(errs) < len(all) {
		if awaited < 0 {
			overdue.Stop()
			awaited = nextCandidate(all, attempts)
			if awaited >= 0 {
				attempts[awaited] = connecting
				overdue.Reset(attemptDelay(d.timeout))
				go d.report(ctx, awaited, all[awaited], &dials[awaited], results)
			}
		}

		select {
		case <-ctx.Done():
			return nil, candidate{}, ctx.Err()
		case <-overdue.C:
			if attempts[awaited] == connecting && dials[awaited].Connected() { // it is this proxy that is late
				attempts[awaited] = handshaking
				overdue.Reset(handshakeDelay(d.timeout))
				continue
			}
			event := balancer.Failed
			if attempts[awaited] == handshaking {
				event = balancer.Slow
			}
			d.addFault(all[awaited], event)
			awaited = -1
		case r := <-results:
			c := all[r.index]
			switch {
			case r.pending:
				attempts[r.index] = handshaking
				if r.index == awaited {
					overdue.Reset(handshakeDelay(d.timeout))
				}
			case r.err == nil:
				d.addSuccess(c, r.began)
				d.proxy.peers.Watch(r.conn.Socket.Raw(), func() { d.instances.observe(c.Key, balancer.Failed) })
				return r.conn, c, nil
			case ctx.Err() == nil:
				attempts[r.index] = givenUp
				d.addFault(c, balancer.Failed)
				c.to.traffic.Unreachable.Add(1)
				errs = append(errs, fmt.Errorf("%s: %w", c.Address, r.err))
				if r.index == awaited {
					awaited = -1
				}
			}
		}
	}
	return nil, candidate{}, errors.Join(errs...)
}

// connectBriefly is connect for a connection that has a working link. It tries one candidate, for briefWait unless that is far away.
func (d *dialer) connectBriefly(ctx context.Context, all []candidate) (*reuse.Conn, candidate, error) {
	if all[0].to.far {
		return d.connect(ctx, all)
	}
	ctx, cancel := context.WithTimeout(ctx, briefWait(d.timeout))
	defer cancel()
	conn, c, err := d.connect(ctx, all[:1])
	if errors.Is(err, context.DeadlineExceeded) {
		d.addFault(all[0], balancer.Slow)
	}
	return conn, c, err
}

// report makes an attempt and sends its results, unless ctx ends.
func (d *dialer) report(ctx context.Context, index int, c candidate, socket *sockets.DialSocket, results chan<- attemptResult) {
	ownstack.Grow()
	send := func(r attemptResult) bool {
		select {
		case results <- r:
			return true
		case <-ctx.Done():
			return false
		}
	}
	began := time.Now()
	conn, err := d.attempt(ctx, c, socket, func() { send(attemptResult{index: index, pending: true}) })
	if !send(attemptResult{index: index, began: began, conn: conn, err: err}) && err == nil {
		_ = conn.Close()
	}
}

// attempt connects to a candidate. It calls accepted before each handshake. Envoy as a mesh gateway does not retry a handshake
// that an instance closes, but chooses again for the next connection.
func (d *dialer) attempt(ctx context.Context, c candidate, socket *sockets.DialSocket, accepted func()) (*reuse.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	if conn := d.reopen(ctx, c, socket, accepted); conn != nil {
		return conn, nil
	}
	for n := 1; ; n++ {
		conn, err := d.dial(ctx, c, socket, accepted)
		closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
		retry := closed && c.to.remote || errors.Is(err, meshtls.ErrLinkRejected)
		if !retry || n == balancer.MaxAttempts {
			return conn, err
		}
	}
}

// reopen returns a connection on an idle link, or nil. The cause of a failure is left to the dial that follows.
func (d *dialer) reopen(ctx context.Context, c candidate, socket *sockets.DialSocket, accepted func()) *reuse.Conn {
	if c.to.tls == nil || ctx.Err() != nil {
		return nil
	}
	conn := d.proxy.links.Take(c.linkKey(), c.to.tls.VerifyConnection)
	if conn == nil {
		return nil
	}
	socket.SetReused(conn.Socket.Raw())
	if d.proxy.links.Open(ctx, conn, attemptDelay(d.timeout), accepted) != nil {
		return nil
	}
	c.to.traffic.Reused.Add(1)
	return conn
}

// dial opens one connection, with its handshake.
func (d *dialer) dial(ctx context.Context, c candidate, socket *sockets.DialSocket, accepted func()) (*reuse.Conn, error) {
	if c.to.fallback {
		conn, err := sockets.Dial(ctx, "unix", c.Address, d.timeout)
		if err != nil {
			return nil, err
		}
		return reuse.NewConn(conn), nil
	}
	raw, err := d.open(ctx, c, socket)
	if err != nil {
		return nil, err
	}
	accepted()
	conn := reuse.NewConn(relay.NewConn(raw))
	remaining := d.proxy.identity.BeginHandshake()
	if err := d.handshake(ctx, c.to, conn.Socket); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("%w: %w", errHandshake, err)
	}
	if meshtls.IsLink(conn.Socket) {
		d.proxy.links.Adopt(conn, c.linkKey(), remaining)
	}
	return conn, nil
}

func (d *dialer) open(ctx context.Context, c candidate, socket *sockets.DialSocket) (net.Conn, error) {
	if dial := d.proxy.cfg.Dial; dial != nil {
		return dial(ctx, c.to.service, c.Address)
	}
	tcp := net.Dialer{Control: socket.Set, KeepAlive: -1} // peers.Watch sets the keepalive
	return tcp.DialContext(ctx, "tcp", c.Address)
}
