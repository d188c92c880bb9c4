package configapi

import (
	"net/netip"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/lib/limit"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

func (a *API) internalRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Post(serverport.SignPath, httpserver.Local, "node:write", "internal.auto_encrypt.sign", a.signAgent, httpserver.AnyPartition),
		httpserver.Post("/internal/connect/sign", httpserver.Local, "service:write", "internal.connect.sign", a.signLeaf, httpserver.AnyPartition|httpserver.FromAgent),
		httpserver.Post("/internal/connect/authorize", httpserver.Local, "service:write", "internal.connect.authorize", a.connectAuthorize, httpserver.AnyPartition|httpserver.FromAgent),
		httpserver.Post("/internal/connect/proxy", httpserver.Local, "service:write", "internal.connect.proxy", a.followProxy, httpserver.AnyPartition|httpserver.FromAgent|httpserver.EntryBody),
		httpserver.Get("/internal/connect/calls", httpserver.Local, "none: whoever asks shows of it what its callers may see", "internal.connect.calls", a.localCalls, httpserver.FromAgent),
		httpserver.Post("/internal/connect/calls", httpserver.Local, "none: an agent says what it was asked for", "internal.connect.calls.answer", a.takeCalls, httpserver.FromAgent|httpserver.EntryBody),
	}
}

// signAgent handles POST /internal/auto-encrypt/sign.
func (a *API) signAgent(r *httpserver.Request) (any, error) {
	var req SignRequest
	if err := r.DecodeScoped("Request decode failed", &req, &req.Scope); err != nil {
		return nil, err
	}
	if from, err := netip.ParseAddrPort(httpserver.ConnectionOf(r.Request)); err == nil {
		req.From = from.Addr()
	}
	return a.AutoEncrypts.Sign(r.Context(), r.Caller, req)
}

// signLeaf handles POST /internal/connect/sign.
func (a *API) signLeaf(r *httpserver.Request) (any, error) {
	var req LeafRequest
	if err := r.Decode("Request decode failed", &req); err != nil {
		return nil, err
	}
	return a.Leafs.Sign(limit.WithSource(r.Context(), r.Source()), r.Caller, req)
}

// connectAuthorize handles POST /internal/connect/authorize.
func (a *API) connectAuthorize(r *httpserver.Request) (any, error) {
	var req ConnectAuthorize
	if err := r.DecodeScoped("Request decode failed", &req, &req.Scope); err != nil {
		return nil, err
	}
	return a.Authorizes.Authorize(r.Context(), r.Caller, req)
}

// ProxyRequest requests the configuration of a proxy that is registered with the requesting agent.
type ProxyRequest struct{ Service catalog.Service }

// followProxy handles POST /internal/connect/proxy. The response has a configuration snapshot per line, without a leaf:
// the current one, then one after each change. It ends when this server may be out of date, or when the token loses its
// permission: the next request then gets the error.
func (a *API) followProxy(r *httpserver.Request) (any, error) {
	var req ProxyRequest
	if err := r.DecodeScoped("Request decode failed", &req, &req.Service.Scope); err != nil {
		return nil, err
	}
	feed := a.Proxies.Feed(r.Caller, req.Service)
	first, err := feed.Next(r.Context())
	if err != nil {
		return nil, err
	}
	return httpserver.Lines(first, func() (*proxycfg.Snapshot, error) { return feed.Next(r.Context()) }), nil
}
