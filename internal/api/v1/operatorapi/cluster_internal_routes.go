package operatorapi

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/raftnode"
	"github.com/lictor/lictor/internal/lib/limit"
)

// Raft is this server's part in replication.
type Raft interface {
	Commitment(ctx context.Context, verify bool) (raftnode.Commitment, error)
	Leader() (addr, id string)
	Configuration() (servers []raftnode.Server, index uint64)
	LogStats() autopilot.Stats
}

func (a *API) internalRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/internal/read-index", httpserver.Local, "none: no ACL permission is needed; the response is only a Raft index",
			"internal.read_index", a.readIndex,
			httpserver.FromAgent),
		httpserver.Get("/internal/raft-log", httpserver.Local, "none: no ACL permission is needed; the response has only Raft log statistics",
			"internal.raft_log", a.raftLog,
			httpserver.FromAgent),
		httpserver.Get("/internal/room", httpserver.Local, "none: only reports whether this server is busy", "internal.room", a.room,
			httpserver.FromAgent),
		httpserver.Get("/internal/proxy-streams", httpserver.Local, "none: only returns the number of connected proxies",
			"internal.proxy_streams", a.proxyStreams, httpserver.FromAgent),
		httpserver.Get("/internal/servers", httpserver.Local, "none: no ACL permission is needed; agents use this route to discover servers",
			"internal.servers", a.servers,
			httpserver.FromAgent),
		httpserver.Post("/internal/acl/resolve", httpserver.Local,
			"none: no ACL permission is needed; the caller must already know the token secret that it looks up", "internal.acl.resolve",
			a.aclResolve, httpserver.FromAgent),
		httpserver.Get("/internal/acl/changes", httpserver.Local, "none: accessor IDs are not secret", "internal.acl.changes", a.aclChanges,
			httpserver.FromAgent),
	}
}

// readIndex handles GET /internal/read-index: the log index that a consistent read has to wait for, based on the
// leader's lease, or with ?verify on a quorum.
func (a *API) readIndex(r *httpserver.Request) (any, error) {
	return a.Raft.Commitment(r.Context(), r.Query.Has("verify"))
}

// raftLog handles GET /internal/raft-log: how far this server's log is.
func (a *API) raftLog(*httpserver.Request) (any, error) { return a.Raft.LogStats(), nil }

// room handles GET /internal/room: whether this server accepts gRPC clients of an overloaded server.
func (a *API) room(*httpserver.Request) (any, error) {
	return a.HasCapacity != nil && a.HasCapacity(), nil
}

// proxyStreams handles GET /internal/proxy-streams: the number of proxies that this server configures, null if it does not
// serve proxies.
func (a *API) proxyStreams(*httpserver.Request) (any, error) {
	if a.ProxyStreams == nil {
		return nil, nil
	}
	return a.ProxyStreams(), nil
}

// peerServer is a server in the answer of /internal/servers.
type peerServer struct {
	ID      string
	Address string // address of the server port
	Voter   bool
	Leader  bool
}

// servers handles GET /internal/servers.
func (a *API) servers(*httpserver.Request) (any, error) {
	_, leader := a.Raft.Leader()
	known, _ := a.Raft.Configuration()
	list := make([]peerServer, len(known))
	for i, s := range known {
		list[i] = peerServer{ID: s.ID, Address: s.Address, Voter: s.Voter, Leader: s.ID == leader}
	}
	return list, nil
}

// aclResolve handles POST /internal/acl/resolve.
func (a *API) aclResolve(r *httpserver.Request) (any, error) {
	var req operation.ResolveRequest
	if err := r.Decode("Request decode failed", &req); err != nil {
		return nil, err
	}
	if r.API.OnToken != nil { // the client agent may respond without forwarding the request
		r.API.OnToken(req.Secret, r.RemoteAddr, "internal.acl.resolve")
	}
	return a.Resolver.Describe(r.Context(), req)
}

// aclChanges handles GET /internal/acl/changes. The stream ends with the request, and if the client reads too slowly.
// Agents that support call counters send their name in ?calls.
func (a *API) aclChanges(r *httpserver.Request) (any, error) {
	return httpserver.Stream(func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		control, lines := http.NewResponseController(w), json.NewEncoder(w)
		feed, node := a.Changes.Feed(), r.Query.Get("calls")
		defer feed.Close()
		if node != "" {
			defer a.CallCollector.Register(node)()
		}
		for {
			changes, err := feed.Next(r.Context())
			if err != nil {
				return
			}
			limit.StartResponse(w)
			for _, c := range changes {
				if c.Kind == operation.ChangeCalls && node == "" {
					continue
				}
				if err := lines.Encode(c); err != nil {
					return
				}
			}
			if err := control.Flush(); err != nil {
				return
			}
		}
	}), nil
}
