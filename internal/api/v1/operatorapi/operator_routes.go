package operatorapi

import (
	"net/http"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/autopilot"
)

func (a *API) operatorRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/operator/raft/configuration", httpserver.OnServer, "operator:read", "operator.raft.configuration", a.raftConfiguration),
		httpserver.Delete("/v1/operator/raft/peer", httpserver.OnLeader, "operator:write", "operator.raft.remove_peer",
			a.raftRemovePeer, httpserver.NoWait),
		httpserver.Post("/v1/operator/raft/transfer-leader", httpserver.OnLeader, "operator:write", "operator.raft.transfer_leader",
			a.raftTransferLeader, httpserver.NoWait),
		httpserver.Post("/v1/operator/raft/verify", httpserver.OnLeader, "operator:write", "operator.raft.verify",
			a.raftVerify, httpserver.NoWait),
		httpserver.Get("/v1/operator/autopilot/configuration", httpserver.OnServer, "operator:read", "operator.autopilot.read", a.autopilotRead),
		httpserver.Put("/v1/operator/autopilot/configuration", httpserver.OnLeader, "operator:write", "operator.autopilot.set", a.autopilotSet).
			Ignoring(httpserver.Indexes("")),
		httpserver.Get("/v1/operator/autopilot/health", httpserver.OnLeader, "operator:read", "operator.autopilot.health", a.autopilotHealth),
		httpserver.Get("/v1/operator/autopilot/state", httpserver.OnLeader, "operator:read", "operator.autopilot.state", a.autopilotState),
	}
}

// raftConfiguration handles GET /v1/operator/raft/configuration.
func (a *API) raftConfiguration(r *httpserver.Request) (any, error) {
	return r.Answer(a.RaftServers.Configuration(r.Context(), r.Caller, r.Read))
}

// raftRemovePeer handles DELETE /v1/operator/raft/peer.
func (a *API) raftRemovePeer(r *httpserver.Request) (any, error) {
	return httpserver.Empty{}, a.RaftServers.Remove(r.Context(), r.Caller, r.Query.Get("id"), r.Query.Get("address"))
}

// raftTransferLeader handles POST /v1/operator/raft/transfer-leader.
func (a *API) raftTransferLeader(r *httpserver.Request) (any, error) {
	return struct{ Success bool }{true}, a.RaftServers.Transfer(r.Context(), r.Caller, r.Query.Get("id"))
}

// autopilotRead handles GET /v1/operator/autopilot/configuration.
func (a *API) autopilotRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.Autopilots.Read(r.Context(), r.Caller, r.Read))
}

// autopilotSet handles PUT /v1/operator/autopilot/configuration. Missing fields get their defaults.
func (a *API) autopilotSet(r *httpserver.Request) (any, error) {
	config := autopilot.Default()
	if err := r.Decode("Error parsing autopilot config", &config); err != nil {
		return nil, err
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return a.Autopilots.Set(r.Context(), r.Caller, config, cas)
}

// autopilotHealth handles GET /v1/operator/autopilot/health. The status is 429 if a server is unhealthy, so load
// balancers can use it as a check.
func (a *API) autopilotHealth(r *httpserver.Request) (any, error) {
	health, err := a.Autopilots.Health(r.Caller)
	if err != nil || health.Healthy {
		return health, err
	}
	return httpserver.WithStatus{Code: http.StatusTooManyRequests, Body: health}, nil
}

// autopilotState handles GET /v1/operator/autopilot/state.
func (a *API) autopilotState(r *httpserver.Request) (any, error) { return a.Autopilots.State(r.Caller) }
