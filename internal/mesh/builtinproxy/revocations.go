package builtinproxy

import (
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/model/ca"
)

// setRevocations replaces the revocations, and closes the connections of revoked clients and those to revoked tasks. Connections
// to a revoked service stay: its instances keep running, and their callers must lose no call.
func (p *Proxy) setRevocations(r *ca.Revocations) {
	if !p.identity.SetRevocations(r) {
		return
	}
	n := p.connections.closeIf(func(c *connection) bool { return c.source.Revoked(r, c.mark) })
	if n > 0 {
		p.cfg.Log.Warn("connections closed: their certificates are revoked", "connections", n)
	}
	for _, c := range p.connections.outbound() {
		c.mu.Lock()
		c.abortRevoked()
		c.mu.Unlock()
	}
	p.links.CloseIf(func(idle *relay.Conn) bool { return r.CoversTask(meshtls.PeerMark(idle)) })
}

// abortRevoked resets the link if it leads to a revoked task. c.mu must be held.
func (c *upstreamConn) abortRevoked() {
	if c.link != nil && c.proxy.identity.Revocations().CoversTask(c.link.mark) {
		c.link.Abort()
	}
}

// revoked reports whether a link should be replaced: it leads to a revoked task, or has a revoked leaf that is renewed by now.
func (c *upstreamConn) revoked(l *link) bool {
	own := c.proxy.identity
	r := own.Revocations()
	return r.CoversTask(l.mark) || l.generation < own.Generation() && l.generation < r.Generation(own.ID())
}
