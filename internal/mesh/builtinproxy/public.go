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
	"github.com/lictor/lictor/internal/mesh/builtinproxy/appport"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/pacing"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/proxymetrics"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/reuse"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// public is the listener for connections to the local service.
type public struct {
	settings   atomic.Pointer[Public]
	limit      connectionLimit
	proxy      *Proxy
	tls        *tls.Config
	handshakes *pacing.HandshakeQueue
	links      reuse.Listener
	backlogs   appport.Backlogs
	closed     appport.ClosedPorts
	watchPort  func(Address) // adds to closed
	log        *slog.Logger
	logLimit   logLimiter

	traffic *proxymetrics.Traffic
}

func (p *Proxy) listenPublic(ctx context.Context, s Public) (*listener, error) {
	in := &public{proxy: p, tls: p.identity.ServerTLS(), handshakes: pacing.NewHandshakeQueue(), log: p.cfg.Log}
	in.settings.Store(&s)
	in.tls.GetConfigForClient = in.configForClient
	in.watchPort = func(at Address) {
		in.closed.Watch(ctx, &p.tasks, at.appPort(), func() bool { return in.forwardsTo(at) })
	}
	about := p.authorizer.destination()
	in.traffic = p.metrics.Get(proxymetrics.InboundKey(about.Name, about.Scope))
	l, err := p.listen(s.Bind, func(conn net.Conn) {
		remote := reuse.NewConn(relay.NewConn(conn))
		if !in.serve(ctx, remote) {
			p.monitor.Rejected(callstats.Overload, 1)
			return
		}
		// If a later connection is rejected, its caller dials, and it is counted then.
		for remote = in.links.Next(remote); remote != nil && in.serve(ctx, remote); {
			remote = in.links.Next(remote)
		}
	})
	if err != nil {
		return nil, listenError(PublicListener, err)
	}
	l.links = &in.links
	l.update = func(next any) {
		s := next.(Public)
		in.settings.Store(&s)
	}
	p.logListener(PublicListener, l)
	return l, nil
}

// serve handles a connection until the end. At the limit of connections, it closes the socket and returns false.
func (in *public) serve(ctx context.Context, remote *reuse.Conn) (admitted bool) {
	if !in.limit.admit(in.settings.Load().MaxConnections, remote.Socket.Raw()) {
		return false
	}
	defer in.limit.release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn := &connection{abort: func() {
		cancel()
		remote.Abort()
	}}
	defer in.proxy.connections.add(conn)()
	var opened *openConn
	// The TLS handshake needs several times the stack of the relay, which lasts as long as the connection.
	ownstack.Run(func() { opened = in.open(ctx, remote, conn) })
	in.proxy.relayOpened(ctx, opened)
	return true
}

// open authenticates and authorizes a client, and connects to the local service. If that fails, it closes the connection
// and returns nil.
func (in *public) open(ctx context.Context, remote *reuse.Conn, conn *connection) *openConn {
	ownstack.Grow()
	raw := remote.Socket.Raw()
	source, err := in.authenticate(ctx, remote)
	if err != nil {
		_ = raw.Close()
		return nil
	}
	// This precedes the decisions, so that a change during them closes the connection.
	in.proxy.connections.setSource(conn, source, meshtls.PeerMark(remote.Socket))
	if source.Revoked(in.proxy.identity.Revocations(), conn.mark) {
		remote.Abort()
		return nil
	}
	local, err := in.connect(ctx, source, remote.Socket)
	if err != nil {
		in.log.Info("connection refused", "source", source.URI(), "address", raw.RemoteAddr(), logging.Err, err)
		if errors.Is(err, errNotDelivered) {
			meshtls.Refuse(remote.Socket)
		} else {
			_ = remote.Close()
		}
		return nil
	}
	remote.ResetAtExit() // Envoy takes a close without close_notify for the end of the data
	remote.Socket.EndsTCP = true
	in.proxy.peers.Watch(raw, func() {})
	c := &openConn{client: remote, server: local, traffic: in.traffic, describe: func() []any {
		return []any{"direction", "inbound", "source", conn.source.URI(), "address", raw.RemoteAddr()}
	}}
	if in.proxy.monitor != nil || in.proxy.metricsServed.Load() {
		caller := in.proxy.pair(source).Source
		c.countRequests(in.proxy.cfg.Now, in.proxy.cfg.Now(), func(r *callmeter.Result) { in.proxy.countInbound(caller, r) })
		c.meter.FollowRequestLines(in.proxy.cfg.Requests.Paths(), in.limit.open.Load())
	}
	return c
}

// authenticate returns the client of a new socket, or of the next connection on a link.
func (in *public) authenticate(ctx context.Context, remote *reuse.Conn) (meshtls.Source, error) {
	if remote.Socket.TLS != nil {
		return in.reopen(ctx, remote)
	}
	remaining := in.proxy.identity.BeginHandshake()
	source, err := in.handshake(ctx, remote.Socket)
	if err != nil {
		in.logHandshakeError(remote.Socket.Raw(), err)
	} else if meshtls.IsLink(remote.Socket) {
		in.links.Adopt(remote, remaining)
	}
	return source, err
}

// reopen decides about the next connection on a link as a handshake would. After an error the caller makes one, which counts and logs it.
func (in *public) reopen(ctx context.Context, remote *reuse.Conn) (meshtls.Source, error) {
	state := remote.Socket.TLS.ConnectionState()
	s := in.settings.Load()
	if to, err := in.localAddress(s, state.ServerName); err == nil {
		if in.closed.IsClosed(to.appPort()) {
			return meshtls.Source{}, errNotDelivered
		}
		in.backlogs.At(to.appPort()).Hold(ctx, s.HandshakeTimeout/2)
	}
	source, err := in.proxy.identity.Client(state)
	if err == nil {
		err = remote.Ready()
	}
	if err == nil {
		in.traffic.Reused.Add(1)
	}
	return source, err
}

// handshake performs the TLS handshake within limits of time and bytes, and returns the client.
func (in *public) handshake(ctx context.Context, conn *relay.Conn) (meshtls.Source, error) {
	timeout := in.settings.Load().HandshakeTimeout
	leave, err := in.handshakes.Enter(ctx, conn, timeout)
	if err != nil {
		return meshtls.Source{}, err
	}
	defer leave()
	if sockets.PeerClosed(conn.Raw()) { // it has given up, and its retry needs the CPU time
		return meshtls.Source{}, errHandshakeAbandoned
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return in.proxy.identity.Accept(ctx, conn, in.tls)
}

// connect checks the intentions for source and connects to the local service.
func (in *public) connect(ctx context.Context, source meshtls.Source, remote *relay.Conn) (*relay.Conn, error) {
	d := in.proxy.authorizer.authorize(source)
	in.proxy.countConnection(source, d)
	if !d.Allowed {
		in.traffic.Denied.Add(1)
		in.proxy.monitor.Rejected(callstats.Denied, 1)
		return nil, errors.New(d.Reason())
	}
	if d.WouldDeny {
		in.log.Warn("audit mode: connection would be denied", "source", source.URI(), "reason", d.Reason())
	}
	local, err := in.dial(ctx, remote)
	if err != nil {
		in.traffic.Failed.Add(1)
		in.traffic.Unreachable.Add(1)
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
		local, err := in.backlogs.Dial(ctx, s.Source, to.appPort(), s.ConnectTimeout, func() { in.logFullBacklog(to) })
		switch {
		case ctx.Err() != nil: // denied during the dial: the service must not receive data of the client
			if err == nil {
				local.Abort()
			}
			return nil, errClosedEarly
		case err == nil || in.settings.Load().Local == s.Local:
			if err != nil && !sockets.IsTimeout(err) && exhaustedResource(err) == "" {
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
	return in.proxy.identity.ResumingTLS(hello), nil
}

// checkPort returns an error if a client should try another instance, since the local service does not listen or accept.
func (in *public) checkPort(hello *tls.ClientHelloInfo) error {
	s := in.settings.Load()
	to, err := in.localAddress(s, hello.ServerName)
	if err != nil {
		return nil //nolint:nilerr // only an authenticated client learns which ports there are
	}
	if in.closed.IsClosed(to.appPort()) {
		in.traffic.Unreachable.Add(1)
		in.proxy.monitor.Inbound(callstats.Traffic{Connections: 1, Errors: 1}, callstats.AppRefused)
		return fmt.Errorf("the application does not listen at %s", to.Addr)
	}
	return in.backlogs.At(to.appPort()).Admit(hello.Context(), hello, s.HandshakeTimeout/2)
}

var errHandshakeAbandoned = errors.New("the client has closed the connection before the handshake began")

var errClosedEarly = errors.New("the connection was closed before the service responded")

// logHandshakeError logs a failed handshake, rate limited because any client can cause such errors. A connection closed
// without data, as by a TCP health check, is not an error.
func (in *public) logHandshakeError(conn net.Conn, err error) {
	if errors.Is(err, io.EOF) {
		return
	}
	in.traffic.Failed.Add(1)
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

var errNotDelivered = errors.New("no connection to the application")
