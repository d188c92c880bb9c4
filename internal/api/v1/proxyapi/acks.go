package proxyapi

import (
	"context"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// streamKey identifies an HTTP stream whose acknowledgements arrive in requests of their own.
type streamKey struct {
	scope       tenancy.Scope
	service, id string
}

// acksOf returns where the acknowledgements of the stream that r opens are recorded, nil if its client sends none.
func acksOf(r *httpserver.Request) *proxycfg.Acks {
	if r.Query.Get(proxycfg.AcksParameter) == "" {
		return nil
	}
	return &proxycfg.Acks{}
}

// acceptAcks passes the acknowledgements for the stream of r, that of the proxy s, to acks until the stream ends.
func (a *API) acceptAcks(r *httpserver.Request, s *catalog.Service, acks *proxycfg.Acks) {
	key := streamKey{s.Scope, tenancy.Fold(s.Identity()), r.Query.Get(proxycfg.AcksParameter)}
	if acks == nil {
		return
	}
	if before, _ := a.streams.Swap(key, acks); before != acks {
		context.AfterFunc(r.Context(), func() { a.streams.CompareAndDelete(key, acks) })
	}
}

// acknowledge handles PUT /v1/agent/connect/proxy/ack, and the same from client agents. It responds false if the stream has ended.
func (a *API) acknowledge(r *httpserver.Request) (any, error) {
	var ack proxycfg.Ack
	if err := r.DecodeReport(&ack); err != nil {
		return nil, err
	}
	if err := r.BodyScope(&ack.Scope); err != nil {
		return nil, err
	}
	if err := r.Caller.Require(ack.Scope, acl.ServiceWrite, ack.Service); err != nil {
		return nil, err
	}
	acks, open := a.streams.Load(streamKey{ack.Scope, tenancy.Fold(ack.Service), ack.Stream})
	if open {
		acks.(*proxycfg.Acks).Record(&ack)
		if ack.Rejection != nil {
			acks.(*proxycfg.Acks).SetRejection(*ack.Rejection)
		}
	}
	return open, nil
}

// unsyncedProxies handles GET /v1/connect/proxies/unsynced.
func (a *API) unsyncedProxies(r *httpserver.Request) (any, error) {
	r.Caller.SkipCheck() // the list may be empty
	return a.Proxies.Unsynced(r.Context(), r.Caller)
}

// localStreams handles GET /internal/connect/proxies, a request from another server.
func (a *API) localStreams(r *httpserver.Request) (any, error) { return a.Proxies.Streams(r.Context()) }
