package proxyapi

import (
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// agentProxy handles GET /v1/agent/connect/proxy, the configuration stream for proxies without gRPC: a snapshot per
// line, one after each change. The response starts after the proxy is registered. It ends when the token loses its
// permission: the next request then gets the error.
func (a *API) agentProxy(r *httpserver.Request) (any, error) {
	request := proxycfg.ReadRequest(r.Query)
	if request.ID == "" && request.Service == "" {
		return nil, errs.New(errs.Invalid, `the query parameter "id" or "service" is required`)
	}
	// A server serves unregistered proxies of all partitions, but its own registrations are in the default one.
	onServer := a.Proxies != nil
	if onServer && request.ID != "" && r.Scope.Partition != tenancy.DefaultName {
		return nil, errs.Errorf(errs.Invalid, "request targets partition %q which does not match agent partition %q",
			r.Scope.Partition, tenancy.DefaultName)
	}
	ctx := limit.WithSource(r.Context(), r.Source()) // ends with the answer
	snapshots, ended := make(chan *proxycfg.Snapshot), make(chan struct{})
	proxy := request.Proxy(r.Scope, r.Token)
	proxy.Acks = acksOf(r)
	var followErr error
	go func() {
		defer close(ended)
		followErr = a.Agent.Follow(ctx, proxy, func(s catalog.Service) error {
			if err := operation.RequireProxy(r.Caller, &s); err != nil {
				return err
			}
			a.acceptAcks(r, &s, proxy.Acks)
			_, err := (ca.ServiceID{}).ReadCSR([]byte(request.CSR))
			return err
		}, func(s *proxycfg.Snapshot) {
			select {
			case snapshots <- s.Encodable():
			case <-ctx.Done():
			}
		})
	}()
	select {
	case <-ended:
		return nil, followErr
	case first := <-snapshots:
		return httpserver.Lines(first, func() (*proxycfg.Snapshot, error) {
			select {
			case next := <-snapshots:
				return next, nil
			case <-ended:
				return nil, errEnded
			}
		}), nil
	}
}

// errEnded ends a stream whose proxy lost its registration or permission.
var errEnded = errs.New(errs.Unavailable,
	"the agent stopped sending this proxy's configuration: reconnect, and check the proxy's registration and token")
