// Package reviewapi compares the cluster with the requirements of a security review, and records the last uses of tokens for it.
package reviewapi

import (
	"context"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The routes between servers.
const (
	ServerPath = "/internal/security"
	UsesPath   = "/internal/acl/last-uses"
)

// API has the operations of a review. All fields are required.
type API struct {
	*operation.Backend
	Recorder *Recorder
	Settings func() Settings // of this server
	// Others requests ServerPath from all other servers, also from those that have failed.
	Others  func(ctx context.Context) []Server
	Members func() []gossip.Member
	// NotEnforcing returns the proxies that are not known to enforce the revocations.
	NotEnforcing func(ctx context.Context) ([]proxycfg.SyncStatus, error)
	// RunningTasks predicts the next logins of the registered tasks.
	RunningTasks func(context.Context, acl.Caller, tenancy.Scope) ([]taskrole.RunningTask, error)
	// Controllers returns those that have reported a round lately, and maintain a list of task roles.
	Controllers func() []access.Controller
}

// Subject returns the routes of a review.
func (a *API) Subject() httpserver.Subject {
	const servers = "none: only servers can call it"
	return httpserver.Subject{Routes: []httpserver.Route{
		httpserver.Get(review.Path, httpserver.OnLeader, "operator:read", "operator.security", a.review),
	}, Internal: []httpserver.Route{
		httpserver.Get(ServerPath, httpserver.Local, servers, "internal.security", a.server, httpserver.FromServer),
		httpserver.Post(UsesPath, httpserver.Local, servers, "internal.acl.last_uses", a.record, httpserver.FromServer),
	}}
}

// review handles GET /v1/operator/security.
func (a *API) review(r *httpserver.Request) (any, error) { return a.Review(r.Context(), r.Caller) }

// server handles GET /internal/security.
func (a *API) server(*httpserver.Request) (any, error) { return a.self(), nil }

// record handles POST /internal/acl/last-uses.
func (a *API) record(r *httpserver.Request) (any, error) {
	var uses []state.TokenUse
	if err := r.DecodeReport(&uses); err != nil {
		return nil, err
	}
	return true, a.Recorder.Record(r.Context(), uses)
}
