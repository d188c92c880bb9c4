package builtinproxy

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/balancer"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
)

// upstream is a listener for the local service with the instances of its destination.
type upstream struct {
	Upstream
	proxy       *Proxy
	destination ca.ServiceID
	log         *slog.Logger
	instances   *instanceSet
	queues      sync.Map      // see queueFor
	established atomic.Uint64 // counts the connections to instances
	logLimit    logLimiter

	routesWarning sync.Once   // for the warning that routes have no effect
	isHTTP        atomic.Bool // the last connection had HTTP/1 requests
	knownHTTP     atomic.Bool // is like isHTTP, but a connection that fails before its first data leaves it as it is
	idleTimeout   idleTimeout
}

func (p *Proxy) newUpstream(s Upstream) *upstream {
	want := ca.ServiceID{Datacenter: cmp.Or(s.Datacenter, p.identity.ID().Datacenter), Service: s.Service, Scope: s.Scope}
	log := p.cfg.Log.With("upstream", s.Name())
	if s.Datacenter != "" {
		log = log.With("datacenter", s.Datacenter)
	}
	if s.Port != "" {
		log = log.With("port_name", s.Port)
	}
	return &upstream{Upstream: s, proxy: p, destination: want, log: log, instances: p.newInstanceSet()}
}

// listenUpstream opens the listener of an upstream, with ipv6 also at ::1 if that is possible.
func (p *Proxy) listenUpstream(work context.Context, s Upstream, ipv6 bool) (*listener, error) {
	var current atomic.Pointer[upstream]
	var limit connectionLimit
	current.Store(p.newUpstream(s)) // clients may connect as soon as the address is open
	serve := func(conn net.Conn) { current.Load().serveWithin(work, &limit, conn) }
	l, err := p.listen(s.Bind, serve)
	if err != nil {
		return nil, listenError("upstream "+s.Name(), err)
	}
	if ipv6 {
		l.ipv6, err = p.listen(TCP("::1", l.Addr().(*net.TCPAddr).Port), serve)
		if err != nil && !lacksIPv6(err) {
			p.cfg.Log.Warn("the upstream listens only on IPv4", "upstream", s.Name(), logging.Err, err)
		}
	}
	l.update = func(next any) { current.Store(p.newUpstream(next.(Upstream))) }
	p.logListener(s.Name(), l)
	return l, nil
}

// serveWithin is serve with the instances of the latest snapshot.
func (u *upstream) serveWithin(ctx context.Context, limit *connectionLimit, conn net.Conn) {
	u.refresh().serve(ctx, limit, conn, u.refresh)
}

// serve handles a connection until the end. latest returns u or its successor, with the instances of the latest snapshot.
func (u *upstream) serve(ctx context.Context, limit *connectionLimit, conn net.Conn, latest func() *upstream) {
	if !limit.admit(u.MaxConnections, conn) {
		u.countFailure(u.destination, callstats.Overload)
		return
	}
	freeSlot := sync.OnceFunc(limit.release)
	defer freeSlot()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	local := relay.NewConn(conn).ResetAtExit()
	local.LimitUnsent() // Envoy discards the end of a response if this proxy pauses for long
	remote := &upstreamConn{proxy: u.proxy, latest: latest, freeSlot: freeSlot}
	remote.connect = func(place *balancer.Conn, mode connectMode) (*link, error) {
		current := latest()
		if !mode.optional {
			defer current.watchClient(conn, &remote.counted)()
			mode.client = conn
		}
		return current.connect(ctx, place, mode, &remote.counted)
	}
	defer u.proxy.connections.add(&connection{upstream: remote, abort: func() {
		cancel()
		local.Abort()
	}})()
	u.proxy.relayOpened(ctx, u.open(local, remote))
}

// open connects to an instance. If that fails, it resets the local connection and returns nil.
func (u *upstream) open(local *relay.Conn, remote *upstreamConn) *openConn {
	opened := u.proxy.cfg.Now()
	first, err := remote.open()
	if err != nil {
		local.Abort()
		return nil
	}
	var last atomic.Pointer[candidate]
	last.Store(new(first.candidate))
	c := &openConn{client: local, server: remote, traffic: first.to.traffic, describe: func() []any {
		return []any{"direction", "outbound", "destination", last.Load().to.service.Service, "address", last.Load().Address}
	}}
	remote.moved = func(l *link) {
		last.Store(new(l.candidate))
		l.to.traffic.Forwarded.Add(1)
		c.count(func() { c.traffic = l.to.traffic })
		u.countConnection(l.to.service)
	}
	c.upstream = func() configentry.Service { return u.pairTo(last.Load().to.service).Destination }
	u.countConnection(first.to.service)
	c.countRequests(u.proxy.cfg.Now, opened, func(r *callmeter.Result) {
		if !remote.counted.Load() {
			u.countCall(last.Load(), r)
		}
	})
	remote.meter = c.meter
	return c
}

// ErrNoInstance is the error for an upstream without an instance that accepts calls.
var ErrNoInstance = errors.New("no healthy instance")

var errQueueFull = errors.New("other connections are waiting for their handshakes")

// connectMode describes a connection that replaces another one.
type connectMode struct {
	optional bool           // a failure is not that of a call, or is counted with the other connection
	brief    bool           // see connectBriefly
	refusals []balancer.Key // the instances that have refused the call
	client   net.Conn       // see awaitTurn
}

// order returns the instances in the order in which they are tried. It changes all.
func (m *connectMode) order(all []candidate) []candidate {
	if m.optional && m.refusals == nil { // an open connection is better than a failed instance
		return slices.DeleteFunc(all, func(c candidate) bool { return c.Failed })
	}
	all = slices.DeleteFunc(all, func(c candidate) bool { return !c.to.remote && slices.Contains(m.refusals, c.Key) })
	if len(m.refusals) < balancer.MaxAttempts-1 {
		return all
	}
	if at := slices.IndexFunc(all, candidate.Standby); at > 0 { // another refusal fails the call
		return slices.Concat(all[at:], all[:at])
	}
	return all
}

// connect connects to the instance of a place, and after a failure to the following instances, other zones and the
// failover targets. No data of the local service is sent before connect returns. counted is as for watchClient.
func (u *upstream) connect(ctx context.Context, place *balancer.Conn, mode connectMode, counted *atomic.Bool) (*link, error) {
	meant := u.instances.target(place)
	if mode.brief && u.queueFor(meant.name).full() { // the request would wait, and the handshake would add to the overload
		return nil, errQueueFull
	}
	ctx, leave := u.awaitTurn(ctx, meant.name, mode.client)
	defer leave()

	d := u.dialer()
	connect := d.connect
	if mode.brief {
		connect = d.connectBriefly
	}
	all := mode.order(d.candidates(place))
	err := ErrNoInstance
	if len(all) > 0 {
		l := link{generation: u.proxy.identity.Generation()}
		if l.Conn, l.candidate, err = connect(ctx, all); err == nil {
			u.instances.settle(place, l.Key)
			u.established.Add(1)
			l.mark = meshtls.PeerMark(l.Socket)
			l.ResetAtExit()
			return &l, nil
		}
	}
	u.proxy.countExhaustion(err)
	if mode.optional {
		return nil, err
	}
	traffic, service := meant.traffic, u.destination
	if len(all) > 0 {
		traffic, service = all[0].to.traffic, all[0].to.service
	} else {
		traffic.NoInstance.Add(1)
	}
	if traffic.Failed.Add(1); u.isHTTP.Load() {
		traffic.Requests.Add(new(callmeter.FailedResult(callstats.CodeNoConnection)))
	}
	if !counted.Swap(true) {
		u.countFailure(service, connectCause(err))
	}
	switch {
	case !u.logLimit.allow(u.proxy.cfg.Now()):
	case errors.Is(context.Cause(ctx), errClientGaveUp):
		u.log.Warn("clients time out before they are connected; this task or the called ones may be short of CPU, or unreachable")
	default:
		u.log.Error("failed to connect to any instance of the upstream", logging.Err, err)
	}
	return nil, err
}

// countRequests tells the balancer of requests, and starts the probes that are due.
func (u *upstream) countRequests(place *balancer.Conn, requests int) {
	for _, c := range u.instances.count(place, requests) {
		go u.dialer().probe(c)
	}
}

func (u *upstream) dialer() *dialer {
	return &dialer{proxy: u.proxy, instances: u.instances, timeout: u.ConnectTimeout, handshake: u.handshake, failed: u.countFailedAttempt}
}

// handshake verifies the identity of an instance.
func (u *upstream) handshake(ctx context.Context, to *target, conn *relay.Conn) error {
	// A link through a mesh gateway would tie all calls to one instance. A server's relay would count an idle link against its limit of
	// connections, and could not authorize those that follow.
	if to.remote || u.proxy.cfg.Dial != nil {
		return u.proxy.identity.Connect(ctx, conn, to.tls)
	}
	return u.proxy.identity.ConnectLink(ctx, conn, to.tls)
}
