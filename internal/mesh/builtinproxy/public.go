package builtinproxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/ownstack"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// public is the listener for connections to the local service.
type public struct {
	settings   atomic.Pointer[Public]
	limit      connectionLimit
	proxy      *Proxy
	tls        *tls.Config
	handshakes *handshakeQueue
	backlogs   backlogs
	closed     closedPorts
	watchPort  func(Address) // adds to closed
	log        *slog.Logger
	logLimit   logLimiter

	traffic *traffic
}

func (p *Proxy) listenPublic(ctx context.Context, s Public) (*listener, error) {
	in := &public{proxy: p, tls: p.identity.serverTLS(), handshakes: newHandshakeQueue(maxWaiting, maxHandshakes), log: p.cfg.Log}
	in.settings.Store(&s)
	in.tls.GetConfigForClient = in.configForClient
	in.watchPort = func(at Address) { in.closed.watch(ctx, &p.tasks, at, func() bool { return in.forwardsTo(at) }) }
	about := p.authorizer.destination()
	in.traffic = p.metrics.get(inboundKey(about.Name, about.Scope))
	l, err := p.listen(s.Bind, func(conn net.Conn) {
		if !in.limit.admit(in.settings.Load().MaxConnections, conn) {
			p.monitor.Rejected(callstats.Overload, 1)
			return
		}
		defer in.limit.release()
		in.serve(ctx, conn)
	})
	if err != nil {
		return nil, listenError(PublicListener, err)
	}
	l.update = func(next any) {
		s := next.(Public)
		in.settings.Store(&s)
	}
	p.logListener(PublicListener, l)
	return l, nil
}

// serve handles a connection until the end.
func (in *public) serve(ctx context.Context, raw net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	remote := relay.NewConn(raw)
	conn := &connection{abort: func() {
		cancel()
		remote.Abort()
	}}
	defer in.proxy.connections.add(conn)()
	in.proxy.relayOpened(ctx, func() *openConn { return in.open(ctx, remote, conn) })
}

// open authenticates and authorizes a client, and connects to the local service. If that fails, it closes the connection
// and returns nil.
func (in *public) open(ctx context.Context, remote *relay.Conn, conn *connection) *openConn {
	ownstack.Grow()
	raw := remote.Raw()
	source, err := in.handshake(ctx, remote)
	if err != nil {
		_ = raw.Close()
		in.logHandshakeError(raw, err)
		return nil
	}
	in.proxy.connections.setSource(conn, source, peerMark(remote)) // before the decisions, so that a change during them closes the connection
	if source.revoked(in.proxy.identity.revocations.Load(), conn.mark) {
		remote.Abort()
		return nil
	}
	local, err := in.connect(ctx, source, remote)
	if err != nil {
		in.log.Info("connection refused", "source", source.URI(), "address", raw.RemoteAddr(), logging.Err, err)
		if errors.Is(err, errNotDelivered) {
			refuse(remote, refusalLabel)
		} else {
			_ = remote.Close()
		}
		return nil
	}
	remote.ResetAtExit() // Envoy takes a close without close_notify for the end of the data
	in.proxy.peers.watch(raw, func() {})
	c := &openConn{client: remote, server: local, traffic: in.traffic, describe: func() []any {
		return []any{"direction", "inbound", "source", conn.source.URI(), "address", raw.RemoteAddr()}
	}}
	if in.proxy.monitor != nil || in.proxy.metrics.served.Load() {
		c.countRequests(in.proxy.cfg.Now, in.proxy.cfg.Now(), in.proxy.countInbound)
	}
	return c
}

// handshake performs the TLS handshake within limits of time and bytes, and returns the client.
func (in *public) handshake(ctx context.Context, conn *relay.Conn) (source, error) {
	timeout := in.settings.Load().HandshakeTimeout
	leave, err := in.handshakes.enter(ctx, conn, timeout)
	if err != nil {
		return source{}, err
	}
	defer leave()
	if peerClosed(conn.Raw()) { // it has given up, and its retry needs the CPU time
		return source{}, errHandshakeAbandoned
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := handshake(ctx, conn, asServer, restrictTLS(in.tls, in.proxy.identity.tlsSettings.Load().incoming)); err != nil {
		return source{}, err
	}
	return in.proxy.identity.client(conn.TLS.ConnectionState()) // again, and cached: VerifyConnection returns only an error
}

// connect checks the intentions for source and connects to the local service.
func (in *public) connect(ctx context.Context, source source, remote *relay.Conn) (*relay.Conn, error) {
	d := in.proxy.authorizer.authorize(source)
	in.proxy.countConnection(source, d)
	if !d.Allowed {
		in.traffic.denied.Add(1)
		in.proxy.monitor.Rejected(callstats.Denied, 1)
		return nil, errors.New(d.Reason())
	}
	if d.WouldDeny {
		in.log.Warn("audit mode: connection would be denied", "source", source.URI(), "reason", d.Reason())
	}
	local, err := in.dial(ctx, remote)
	if err != nil {
		in.traffic.failed.Add(1)
		in.traffic.unreachable.Add(1)
		if !errors.Is(err, errClosedEarly) {
			in.proxy.monitor.Inbound(callstats.Traffic{Connections: 1, Errors: 1}, cmp.Or(exhaustedResource(err), callstats.AppRefused))
			err = fmt.Errorf("%w: %w", errNotDelivered, err)
		}
	}
	return local, err
}

// dial connects to the port of the local service that the client has selected. After a failure, dial
// tries the new address if the settings have changed.
func (in *public) dial(ctx context.Context, remote *relay.Conn) (*relay.Conn, error) {
	for {
		s := in.settings.Load()
		to, err := in.localAddress(s, remote.TLS.ConnectionState().ServerName)
		if err != nil {
			return nil, err
		}
		local, err := in.backlogs.dial(ctx, s, to, func() { in.logFullBacklog(to) })
		switch {
		case ctx.Err() != nil: // denied during the dial: the service must not receive data of the client
			if err == nil {
				local.Abort()
			}
			return nil, errClosedEarly
		case err == nil || in.settings.Load().Local == s.Local:
			if err != nil && !isTimeout(err) && exhaustedResource(err) == "" {
				in.watchPort(to)
			}
			return local, err
		}
	}
}

// localAddress returns the address of the local service's port that a client has selected.
func (in *public) localAddress(s *Public, serverName string) (Address, error) {
	port, named := proxycfg.PortOf(serverName)
	if !named {
		return s.Local, nil
	}
	all, _ := in.proxy.state.currentSettings()
	if to, known := all.Ports[port]; known {
		return to, nil
	}
	return Address{}, fmt.Errorf("the service has no port %q", port)
}

// forwardsTo reports whether an address is that of a port of the local service.
func (in *public) forwardsTo(at Address) bool {
	all, _ := in.proxy.state.currentSettings()
	return at == in.settings.Load().Local || slices.Contains(slices.Collect(maps.Values(all.Ports)), at)
}

// configForClient chooses the TLS configuration at the start of a handshake, or ends it.
func (in *public) configForClient(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if err := in.checkPort(hello); err != nil {
		_ = hello.Conn.Close() // callers would count an alert as a problem with certificates
		return nil, err
	}
	return in.proxy.identity.resumingTLS(hello), nil
}

// checkPort returns an error if a client should try another instance, since the local service does not listen or accept.
func (in *public) checkPort(hello *tls.ClientHelloInfo) error {
	s := in.settings.Load()
	to, err := in.localAddress(s, hello.ServerName)
	if err != nil {
		return nil //nolint:nilerr // only an authenticated client learns which ports there are
	}
	if in.closed.isClosed(to) {
		in.traffic.unreachable.Add(1)
		in.proxy.monitor.Inbound(callstats.Traffic{Connections: 1, Errors: 1}, callstats.AppRefused)
		return fmt.Errorf("the application does not listen at %s", to.Addr)
	}
	return in.backlogs.at(to).admit(hello.Context(), hello, s.HandshakeTimeout/2)
}

var errHandshakeAbandoned = errors.New("the client has closed the connection before the handshake began")

var errClosedEarly = errors.New("the connection was closed before the service responded")

// logHandshakeError logs a failed handshake, rate limited because any client can cause such errors. A connection closed
// without data, as by a TCP health check, is not an error.
func (in *public) logHandshakeError(conn net.Conn, err error) {
	if errors.Is(err, io.EOF) {
		return
	}
	in.traffic.failed.Add(1)
	if in.logLimit.allow(in.proxy.cfg.Now()) {
		in.log.Warn("handshake failed", "address", conn.RemoteAddr(), logging.Err, err)
	}
}

func (in *public) logFullBacklog(at Address) {
	if in.logLimit.allow(in.proxy.cfg.Now()) {
		in.log.Warn("connections wait for the application to accept them; its backlog may be full", "address", at.Addr)
	}
}

// logLimiter allows one log line a second.
type logLimiter struct{ next atomic.Int64 }

func (q *logLimiter) allow(now time.Time) bool {
	next := q.next.Load()
	return now.UnixNano() >= next && q.next.CompareAndSwap(next, now.Add(time.Second).UnixNano())
}
