package builtinproxy

import (
	"strings"

	"github.com/lictor/lictor/internal/mesh/balancer"
)

// observeUnreached reports whether the value of UnreachedHeader is for this call, and then sends the next request elsewhere. This
// request is not retried, since an application can relay the header: see decision 93. c.mu must be held.
func (c *upstreamConn) observeUnreached(l *link, mark string) bool {
	caller, callee := c.proxy.identity.ID(), l.to.service
	callee.TrustDomain = caller.TrustDomain
	l.unreached = strings.EqualFold(mark, caller.URI().String()+" "+callee.URI().String())
	if l.unreached && !l.to.remote { // a mesh gateway's other connections can lead to working instances
		c.instances().observe(l.Key, balancer.ApplicationFailed)
	}
	return l.unreached
}
