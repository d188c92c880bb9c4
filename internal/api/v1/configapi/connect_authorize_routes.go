package configapi

import (
	"context"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
)

// ConnectionAuthorizer authorizes connections for this agent: a server from its state, a client agent through a server.
type ConnectionAuthorizer interface {
	// Authorize authorizes a connection. token is the caller's token.
	Authorize(ctx context.Context, caller acl.Caller, token logging.Secret, c ConnectAuthorize) (*ConnectDecision, error)
}

func (a *API) authorizeRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Post("/v1/agent/connect/authorize", httpserver.Local, "service:write", "agent.connect.authorize", a.agentAuthorize, httpserver.LocalNamespace),
	}
}

func (a *API) internalRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Post("/internal/connect/authorize", httpserver.Local, "service:write", "internal.connect.authorize", a.connectAuthorize, httpserver.AnyPartition|httpserver.FromAgent),
	}
}

// agentAuthorize handles POST /v1/agent/connect/authorize.
func (a *API) agentAuthorize(r *httpserver.Request) (any, error) {
	var body ConnectAuthorize
	if err := r.Decode("Request decode failed", &body); err != nil {
		return nil, err
	}
	if err := r.LocalScope(&body.Scope); err != nil {
		return nil, err
	}
	return a.Agent.Authorize(r.Context(), r.Caller, r.Token, body)
}

// connectAuthorize handles POST /internal/connect/authorize.
func (a *API) connectAuthorize(r *httpserver.Request) (any, error) {
	var req ConnectAuthorize
	if err := r.DecodeScoped("Request decode failed", &req, &req.Scope); err != nil {
		return nil, err
	}
	return a.Authorizes.Authorize(r.Context(), r.Caller, req)
}
