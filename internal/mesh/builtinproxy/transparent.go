package builtinproxy

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// transparentListener serves connections of the local service redirected by iptables. Connections to a virtual IP or
// the address of a mesh instance go through the mesh; all others are passed through to the original destination.
type transparentListener struct {
	proxy    *Proxy
	logLimit logLimiter

	mu        sync.Mutex                          // guards the fields below
	version   uint64                              // of the snapshot with upstreams
	upstreams map[netip.AddrPort]*virtualUpstream // by virtual IP with port 0, or by the address of an instance
}

// virtualUpstream is a service called by virtual IP, or an instance called by address.
type virtualUpstream struct {
	*upstream
	limit connectionLimit
}

func (p *Proxy) listenTransparent(work context.Context, at Address) (*listener, error) {
	l, err := p.listen(at, func(conn net.Conn) { p.transparent.serve(work, conn) })
	if lacksIPv6(err) {
		return nil, nil // without IPv6 there are no IPv6 connections to redirect
	}
	if err != nil {
		return nil, listenError("outbound listener", err)
	}
	p.logListener("outbound listener", l)
	return l, nil
}

// serve handles a connection until the end.
func (c *transparentListener) serve(work context.Context, conn net.Conn) {
	at, err := sockets.OriginalDestination(conn)
	if err != nil || at.String() == conn.LocalAddr().String() { // a direct connection, not a redirected one
		relay.Reset(conn)
		return
	}
	to, meshOnly := c.find(at)
	switch {
	case to != nil:
		latest := func() *upstream {
			next, _ := c.find(at)
			return cmp.Or(next, to).upstream
		}
		to.serve(work, &to.limit, conn, latest)
	case meshOnly || proxycfg.VirtualIPs.Contains(at.Addr()):
		relay.Reset(conn)
		if c.logLimit.allow(c.proxy.cfg.Now()) {
			c.proxy.cfg.Log.Warn("refused the application's outbound connection: its destination is not a reachable mesh service",
				"destination", at)
		}
	default:
		c.passThrough(work, conn, at)
	}
}

// passThrough connects to the original destination outside the mesh.
func (c *transparentListener) passThrough(work context.Context, conn net.Conn, at netip.AddrPort) {
	local := relay.NewConn(conn).ResetAtExit()
	defer c.proxy.connections.add(&connection{abort: local.Abort})()
	remote, err := sockets.Dial(work, "tcp", at.String(), defaultConnect)
	if err != nil {
		local.Abort()
		return
	}
	relay.Run(work, local, remote, nil)
}

// find returns the upstream for an original destination, nil if there is none, and whether only mesh destinations are
// allowed.
func (c *transparentListener) find(at netip.AddrPort) (to *virtualUpstream, meshOnly bool) {
	last, version := c.proxy.state.current()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version < version {
		c.update(last, version)
	}
	return cmp.Or(c.upstreams[netip.AddrPortFrom(at.Addr(), 0)], c.upstreams[at]), last.MeshOnly()
}

// update builds the destinations from a snapshot. c.mu must be held.
func (c *transparentListener) update(s *proxycfg.Snapshot, version uint64) {
	before := c.upstreams
	c.version, c.upstreams = version, make(map[netip.AddrPort]*virtualUpstream, len(s.Virtual))
	add := func(at netip.AddrPort, u *proxycfg.Upstream) {
		settings, err := parseUpstream(&api.Upstream{DestinationName: u.DestinationName, DestinationPeer: u.DestinationPeer, Config: u.Config}, u.Scope)
		if err != nil {
			c.proxy.cfg.Log.Error("invalid upstream settings; the transparent proxy skips this upstream",
				"service", u.DestinationName, logging.Err, err)
			return
		}
		to := before[at]
		if to == nil || to.Upstream != settings {
			to = &virtualUpstream{upstream: c.proxy.newUpstream(settings)}
		}
		to.instances.update(version, func() routing { return to.routing(u, s.Rebalance()) })
		c.upstreams[at] = to
	}
	for i := range s.Virtual {
		if ip, err := netip.ParseAddr(s.Virtual[i].VirtualIP); err == nil {
			add(netip.AddrPortFrom(ip, 0), &s.Virtual[i])
		}
	}
	for _, d := range s.DirectInstances() {
		d.Endpoints[0].Healthy, d.Endpoints[0].Weight = true, 1 // a client that calls an instance directly has chosen it, whatever its checks say
		add(d.At, &d.Upstream)
	}
}
