package builtinproxy

import (
	"cmp"
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/meshtls"
	"github.com/lictor/lictor/internal/mesh/builtinproxy/sockets"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
)

// openReportInterval is how often open connections are counted as recent use.
const openReportInterval = callstats.Retention / 4

// countConnection counts an allowed or denied connection for Config.Report.
func (p *Proxy) countConnection(source meshtls.Source, d intention.Decision) {
	if p.counter == nil {
		return
	}
	f := callstats.Counts{Pair: p.pair(source), Last: p.cfg.Now().UTC()}
	if d.Allowed {
		f.Allowed = 1
	} else {
		f.Denied, f.LastDenied, f.Reason = 1, f.Last, d.Reason()
	}
	p.counter.Add(f)
}

func (p *Proxy) pair(source meshtls.Source) callstats.Pair {
	to := p.authorizer.destination()
	return callstats.Pair{Source: source.NamedIn(to.Scope), Destination: to}
}

// countConnection counts a connection to a service for Config.Report.
func (u *upstream) countConnection(to ca.ServiceID) {
	if u.proxy.counter != nil {
		u.proxy.counter.Add(callstats.Counts{Pair: u.pairTo(to), Made: 1, Last: u.proxy.cfg.Now().UTC()})
	}
}

// countCall counts a call to an instance for Config.Report.
func (u *upstream) countCall(c *candidate, r *callmeter.Result) {
	t := r.Traffic
	u.isHTTP.Store(t.Connections == 0 && !r.Framed)
	if t.Codes[callstats.CodeAbandoned]+t.Codes[callstats.CodeNoResponse]+t.Codes[callstats.CodeTruncated] > 0 {
		u.countFailedAttempt(*c)
	}
	if r.Succeeded {
		u.instances.measure(c.Key, r.Took)
	}
	u.countTraffic(c.to.service, t, callstats.Errors)
	u.countStatus(c.to.service, r)
}

// countStatus counts the result that the application has got for Config.Requests.
func (u *upstream) countStatus(to ca.ServiceID, r *callmeter.Result) {
	switch {
	case r.Requests > 0:
		u.knownHTTP.Store(!r.Framed)
		u.proxy.cfg.Requests.CountOutbound(u.pairTo(to).Destination, r.Exact, r.Requests)
	case r.Codes[callstats.CodeNoConnection] > 0: // The close of a proxy that denies the call can overtake the request.
		u.countUnreadRequest(to, requeststats.NoResponse)
	case r.Connections > 0:
		u.knownHTTP.Store(false)
	}
}

// countUnreadRequest counts a connection that has failed before its first data. Only for HTTP/1 does that stand for one request.
func (u *upstream) countUnreadRequest(to ca.ServiceID, status requeststats.Status) {
	if u.knownHTTP.Load() {
		u.proxy.cfg.Requests.CountOutbound(u.pairTo(to).Destination, status, 1)
	}
}

// countFailedAttempt counts a connection or request to which an instance has not responded.
func (u *upstream) countFailedAttempt(c candidate) {
	u.proxy.monitor.FailedAttempts(u.pairTo(c.to.service).Destination, c.Address, 1)
}

// countFailure counts a connection to a service that could not be established. Its protocol is unknown, so it counts like
// the last one.
func (u *upstream) countFailure(to ca.ServiceID, cause callstats.Cause) {
	r := callmeter.FailedConnection()
	if u.isHTTP.Load() {
		r = callmeter.FailedResult(callstats.CodeNoConnection)
	}
	u.countTraffic(to, r.Traffic, cause)
	u.countUnreadRequest(to, requeststats.NoConnection)
}

// abandonInterval is how often a client is checked while the proxy connects for it.
const abandonInterval = 500 * time.Millisecond

// watchClient counts a failure as soon as a client gives up, which can be long before the timeout for connecting. It sets counted
// then, and ends with stop.
func (u *upstream) watchClient(client net.Conn, counted *atomic.Bool) (stop func()) {
	var stopped atomic.Bool
	established := u.established.Load()
	var check func() // does not wait, since Go keeps half a kilobyte for each goroutine that a burst has had
	check = func() {
		if stopped.Load() {
			return
		}
		if !sockets.PeerClosed(client) {
			time.AfterFunc(abandonInterval, check)
			return
		}
		cause := callstats.Unreachable
		if u.established.Load() != established { // a proxy is short of CPU, and the network works
			cause = callstats.Errors
		}
		if !counted.Swap(true) {
			u.countFailure(u.destination, cause)
		}
	}
	timer := time.AfterFunc(abandonInterval, check)
	return func() {
		timer.Stop()
		stopped.Store(true)
	}
}

func (u *upstream) countTraffic(to ca.ServiceID, t callstats.Traffic, cause callstats.Cause) {
	u.proxy.cfg.Tally.AddOutbound(u.target(to), &t)
	pair := u.pairTo(to)
	if u.proxy.monitor.Outbound(pair.Destination, t, cause); u.proxy.counter != nil {
		u.proxy.counter.AddTraffic(pair, u.proxy.cfg.Now().UTC(), t)
	}
}

// pairTo returns the pair of the proxy's own service and a called service.
func (u *upstream) pairTo(to ca.ServiceID) callstats.Pair {
	own := u.proxy.identity.ID()
	called := configentry.Service{Name: to.Service, Scope: to.Scope}
	if to == u.destination {
		called.Peer = u.Peer
	}
	return callstats.Pair{Source: configentry.Service{Name: own.Service, Scope: own.Scope}, Destination: called}
}

// countOpenConnections reports connections that stay open as recent use, until ctx ends.
func (p *Proxy) countOpenConnections(ctx context.Context) {
	tick := time.NewTicker(openReportInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		for source := range p.connections.sources() {
			p.counter.Add(callstats.Counts{Pair: p.pair(source), Last: p.cfg.Now().UTC()})
		}
	}
}

// target returns a called service for Config.Tally: the zero value for that of a peer, whose datacenter may have any name.
func (u *upstream) target(to ca.ServiceID) callstats.Target {
	own := u.proxy.identity.ID()
	if to == u.destination && u.Peer != "" || cmp.Or(to.TrustDomain, own.TrustDomain) != own.TrustDomain {
		return callstats.Target{}
	}
	return callstats.Target{Name: to.Service, Scope: to.Scope, Datacenter: cmp.Or(to.Datacenter, own.Datacenter)}
}
