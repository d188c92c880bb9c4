package grpcserver

import (
	"cmp"
	"context"
	"net/http"

	"github.com/lictor/lictor/internal/api/proxystream"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ProxyRequest identifies a proxy in the catalog without an agent.
type ProxyRequest struct {
	ID        string
	Node      string // node of the registration
	Namespace string // "" means default
	Partition string // "" means default
	// CSR is a certificate signing request in PEM, for an EC P-256 key of the proxy. Names in it are ignored: the
	// server sets the service in the leaf.
	CSR string
	// Differences allows messages with changes only.
	Differences bool
	// Acks announces a proxycfg.Ack, as a further message of the call, for each Snapshot.ConfigIndex.
	Acks bool
}

// ProxyMethod returns the method that sends configurations to a proxy without an agent. The client sends a ProxyRequest,
// and receives a proxycfg.Update immediately and after each change, both as JSON. When the call ends, the proxy keeps
// its configuration and calls the same or another server again. A single proxycfg.Retention has to process the
// snapshots of all these calls.
func ProxyMethod() Method {
	var encoders proxystream.Encoders
	return Stream("/lictor.mesh.ProxyService/Follow", "service:write on the service that the proxy represents", "proxy.follow",
		func(c *Call, r *ProxyRequest) error { return followProxy(c, r, &encoders) })
}

// ReportMethod returns the method for the call counts of such a proxy. It is handled by the route for proxies with an
// agent.
func ReportMethod() Method {
	return Unary("/lictor.mesh.ProxyService/Report",
		"token: with service:write on the reporting service, as for PUT /v1/agent/connect/calls", "proxy.report",
		func(c *Call, r *callstats.Report) (*any, error) {
			result := new(any)
			return result, c.ViaHTTP(http.MethodPut, "/v1/agent/connect/calls", c.Token, r, result)
		})
}

// followProxy sends configurations to a proxy in the catalog until the call ends or the token loses its permission.
func followProxy(c *Call, r *ProxyRequest, encoders *proxystream.Encoders) error {
	r.setAuditFields(c)
	if r.ID == "" || r.Node == "" || r.CSR == "" {
		return errs.New(errs.Invalid, "the request must set ID (the proxy's service ID), Node (its catalog node) and CSR (for its certificate)")
	}
	ctx, cancel := c.UntilStopping()
	defer cancel(nil)
	p, authorize, err := r.proxy(ctx, c)
	if err != nil {
		return err
	}
	if r.Acks {
		p.Acks = &proxycfg.Acks{}
		go receiveAcks(c, p.Acks)
	}
	encoder := encoders.Open(r.Differences)
	defer encoder.Close()
	err = c.Follow(ctx, p, authorize, func(s *proxycfg.Snapshot) {
		if err := c.SendMsg(encoder.Encode(s)); err != nil {
			cancel(err)
		}
	})
	if err == nil {
		err = context.Cause(ctx)
	}
	return err
}

func (r *ProxyRequest) setAuditFields(c *Call) {
	c.SetAuditFields(map[string]string{
		"proxy_id": r.ID, "node": r.Node,
		"partition": cmp.Or(r.Partition, tenancy.DefaultName), "namespace": cmp.Or(r.Namespace, tenancy.DefaultName),
	})
}

// proxy returns the requested proxy, and the check of the caller's permission for its registration.
func (r *ProxyRequest) proxy(ctx context.Context, c *Call) (proxycfg.Proxy, func(catalog.Service) error, error) {
	scope, err := tenancy.Parse(r.Partition, r.Namespace)
	authorize := func(s catalog.Service) error {
		caller, err := c.LookUp(ctx) // looked up again, since the token may have received the permission while the registration was awaited
		if err != nil {
			return err
		}
		return caller.Require(scope, acl.ServiceWrite, s.Identity())
	}
	return proxycfg.Proxy{ID: r.ID, Node: r.Node, Scope: scope, Token: c.Token, CSR: r.CSR}, authorize, err
}

// receiveAcks records the acknowledgements of a built-in proxy until the call ends.
func receiveAcks(c *Call, acks *proxycfg.Acks) {
	var ack proxycfg.Ack
	for c.RecvMsg(&ack) == nil {
		acks.Record(&ack)
	}
}
