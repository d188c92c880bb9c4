package builtinproxy

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/lictor/lictor/internal/mesh/builtinproxy/callmeter"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// reportStatus sends the status to Config.ReportStatus from the first snapshot on, until ctx ends.
func (p *Proxy) reportStatus(ctx context.Context) {
	select {
	case <-p.identity.Ready():
		p.monitor.Run(ctx, func() {
			for c := range p.metered.Range {
				p.countActivity(c.(*openConn))
			}
			p.monitor.SetStaying(p.staying())
		}, p.cfg.ReportStatus)
	case <-ctx.Done():
	}
}

// trackActivity includes a connection in the status until stop is called.
func (p *Proxy) trackActivity(c *openConn) (stop func()) {
	if p.monitor == nil || c.meter == nil {
		return func() {}
	}
	p.metered.Store(c, nil)
	return func() {
		p.metered.Delete(c)
		p.countActivity(c)
	}
}

func (p *Proxy) countActivity(c *openConn) {
	var upstream configentry.Service
	if c.upstream != nil {
		upstream = c.upstream()
	}
	p.monitor.Observe(upstream, c.meter.Activity())
}

// countInbound counts a call to the application.
func (p *Proxy) countInbound(caller configentry.Service, r *callmeter.Result) {
	p.monitor.Inbound(r.Traffic, callmeter.InboundCause(r))
	p.cfg.Requests.CountInbound(r.Exact, r.Requests)
	if r.Failed() {
		p.cfg.Requests.AddFailureBytes(p.cfg.Now(), requeststats.Caller{Service: caller}, r.Request.Method, r.Request.Target, r.Exact)
	}
}

// connectCause returns the cause of an error of upstream.connect.
func connectCause(err error) callstats.Cause {
	var op *net.OpError
	switch {
	case exhaustedResource(err) != "": // not the fault of the instance
		return callstats.Errors
	case errors.Is(err, ErrNoInstance):
		return callstats.NoInstance
	case errors.As(err, &op) && op.Op == "dial", errors.Is(err, context.DeadlineExceeded):
		return callstats.Unreachable
	case errors.Is(err, errHandshake) && !errors.Is(err, io.EOF): // a proxy closes the connection if its application does not listen
		return callstats.Handshake
	}
	return callstats.Errors
}

// exhaustedResource returns the resource that the proxy lacked for a connection, or "" for other errors.
func exhaustedResource(err error) callstats.Cause {
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return callstats.ProxyFiles
	}
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "dial" {
		return ""
	}
	// EADDRNOTAVAIL is also the error for an IPv6 address on a system without one.
	if to, ok := op.Addr.(*net.TCPAddr); ok && to.IP.To4() != nil && errors.Is(err, syscall.EADDRNOTAVAIL) {
		return callstats.ProxyPorts
	}
	return ""
}

// countExhaustion records an error for the status if the proxy itself is its cause.
func (p *Proxy) countExhaustion(err error) {
	if resource := exhaustedResource(err); resource != "" {
		p.monitor.Exhausted(resource)
	}
}

var errHandshake = errors.New("TLS handshake")
