package relayapi

import (
	"cmp"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/relay"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/model/configentry"
)

// SidecarPath is the route at which a server asks the leader for the address of a task.
const SidecarPath = "/internal/connect/sidecar"

var errClientAgent = errs.New(errs.Invalid, "only servers relay calls, and this is a client agent: set the address of the servers")

// Subject returns the routes of the relay.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{Missing: map[string]string{"caller": "Missing name of the caller"}, Routes: []httpserver.Route{
		httpserver.Connect("/v1/connect/relay/{caller}", httpserver.Local, "caller:write", "connect.relay", a.connect,
			httpserver.LocalNamespace|httpserver.AnyPartition|httpserver.NoDefaultToken|httpserver.NoWait),
	}, Internal: []httpserver.Route{
		httpserver.Post(SidecarPath, httpserver.Local, "none: only servers can call it", "internal.connect.sidecar", a.sidecar,
			httpserver.FromServer),
	}}
}

// connect handles CONNECT /v1/connect/relay/:caller.
func (a *API) connect(r *httpserver.Request) (any, error) {
	req := Request{
		Source: configentry.Service{Name: r.PathValue("caller"), Scope: r.Scope},
		Node:   r.Query.Get("node"), ID: r.Query.Get("id"), Namespace: cmp.Or(r.Query.Get("instance-ns"), r.Scope.Namespace),
	}
	switch {
	case a.Backend == nil:
		return nil, errClientAgent
	case r.ProtoMajor != 1:
		return nil, errs.New(errs.Invalid, "CONNECT needs HTTP/1.1")
	}
	c, err := a.Open(r.Context(), r.Caller, req)
	if err != nil {
		return nil, err
	}
	return httpserver.Tunnel(func(client relay.Side) { c.Relay(r.Context(), client) }, c.Close), nil
}

// sidecar handles POST of SidecarPath.
func (a *API) sidecar(r *httpserver.Request) (any, error) {
	var q taskaddress.Query
	if err := r.DecodeReport(&q); err != nil {
		return nil, err
	}
	return a.Sidecars.Find(q, a.Time()), nil
}
