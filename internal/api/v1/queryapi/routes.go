// Package queryapi has the operations and routes of prepared queries: stored searches for healthy instances of a
// service, executed by name.
package queryapi

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
)

// Catalog returns instances with their health, filtered by the caller's permissions.
type Catalog interface {
	Instances(ctx context.Context, caller acl.Caller, want catalog.InstanceQuery, r operation.Read) ([]catalog.ServiceHealth, operation.Meta, error)
}

// API serves prepared queries.
type API struct {
	*operation.Backend
	Catalog Catalog
}

// Subject returns the routes.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: []httpserver.Route{
			httpserver.Post("/v1/query", httpserver.OnLeader, "query:write", "query.create", a.create, httpserver.NoNamespace).
				Ignoring(httpserver.Indexes("")),
			httpserver.Get("/v1/query", httpserver.OnServer, "query:read", "query.list", a.list, httpserver.NoNamespace),
			httpserver.Get("/v1/query/{query}", httpserver.OnServer, "query:read", "query.read", a.read, httpserver.NoNamespace),
			httpserver.Put("/v1/query/{query}", httpserver.OnLeader, "query:write", "query.update", a.update, httpserver.NoNamespace).
				Ignoring(httpserver.Indexes("", "ID")),
			httpserver.Delete("/v1/query/{query}", httpserver.OnLeader, "query:write", "query.delete", a.delete, httpserver.NoNamespace),
			httpserver.Get("/v1/query/{query}/execute", httpserver.OnServer,
				"token: any valid ACL token is accepted; a token stored in the query replaces it for filtering the results", "query.execute", a.execute,
				httpserver.NoNamespace, httpserver.FromNode, httpserver.SimpleCache),
			httpserver.Get("/v1/query/{query}/explain", httpserver.OnServer, "query:read", "query.explain", a.explain, httpserver.NoNamespace),
		},
		Missing: map[string]string{"query": "Missing query ID"},
		Metrics: map[string]string{
			"query.create":  "prepared-query.apply",
			"query.update":  "prepared-query.apply",
			"query.delete":  "prepared-query.apply",
			"query.execute": "prepared-query.execute",
			"query.explain": "prepared-query.explain",
		},
	}
}

// create handles POST /v1/query.
func (a *API) create(r *httpserver.Request) (any, error) {
	var q state.Query
	if err := r.Decode(httpserver.DecodeFailed, &q); err != nil {
		return nil, err
	}
	create := a.Create
	if r.Query.Has(operation.KeepID) {
		create = a.Import
	}
	id, err := create(r.Context(), r.Caller, r.API.Datacenter, q)
	if err == nil {
		warnOfOtherDatacenters(r, q.Service.Failover)
	}
	return struct{ ID string }{id}, err
}

// update handles PUT /v1/query/:id.
func (a *API) update(r *httpserver.Request) (any, error) {
	var q state.Query
	if err := r.Decode(httpserver.DecodeFailed, &q); err != nil {
		return nil, err
	}
	q.ID = r.PathValue("query")
	err := a.Update(r.Context(), r.Caller, r.API.Datacenter, q)
	if err == nil {
		warnOfOtherDatacenters(r, q.Service.Failover)
	}
	return httpserver.Empty{}, err
}

// warnOfOtherDatacenters adds a warning to the response if a query relies on Consul's federation. Executions skip such a failover.
func warnOfOtherDatacenters(r *httpserver.Request, failover state.QueryFailover) {
	names := slices.Clone(failover.Datacenters)
	for _, target := range failover.Targets {
		names = append(names, target.Datacenter)
	}

	isOther := func(name string) bool { return name != "" && !strings.EqualFold(name, r.API.Datacenter) }
	if failover.NearestN > 0 || slices.ContainsFunc(names, isOther) {
		r.Warn([]string{"Failover finds no instances in other datacenters, since a cluster is one datacenter: name peers in Failover.Targets"})
	}
}

// delete handles DELETE /v1/query/:id.
func (a *API) delete(r *httpserver.Request) (any, error) {
	return httpserver.Empty{}, a.Delete(r.Context(), r.Caller, r.PathValue("query"))
}

// list handles GET /v1/query.
func (a *API) list(r *httpserver.Request) (any, error) {
	all, meta, err := a.List(r.Context(), r.Caller, r.Read)
	return httpserver.CatalogAnswer(r, all, meta, err)
}

// read handles GET /v1/query/:id.
func (a *API) read(r *httpserver.Request) (any, error) {
	q, meta, err := a.Read(r.Context(), r.Caller, r.PathValue("query"), r.Read)
	return httpserver.CatalogAnswer(r, []*state.Query{q}, meta, err)
}

// explain handles GET /v1/query/:id-or-name/explain.
func (a *API) explain(r *httpserver.Request) (any, error) {
	q, meta, err := a.Explain(r.Context(), r.Caller, r.PathValue("query"), r.Read)
	return httpserver.CatalogAnswer(r, struct{ Query *state.Query }{q}, meta, err)
}

// callerOf returns the client's address: the first in X-Forwarded-For, else the remote address of the connection.
func callerOf(r *httpserver.Request) string {
	first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-For"), ",")
	ip, err := netip.ParseAddr(strings.TrimSpace(first))
	if err != nil {
		connection, _ := netip.ParseAddrPort(r.RemoteAddr)
		ip = connection.Addr()
	}
	return ip.Unmap().String()
}

// execute handles GET /v1/query/:id-or-name/execute.
func (a *API) execute(r *httpserver.Request) (any, error) {
	x := Execution{
		Name: r.PathValue("query"), Datacenter: r.API.Datacenter, Agent: r.ReceivingNode(), Caller: callerOf(r), Near: r.Query.Get("near"),
		Connect: r.Query.Has("connect") && r.Query.Get("connect") != "false", Read: r.Read,
	}
	if text := r.Query.Get("limit"); text != "" {
		var err error
		if x.Limit, err = strconv.Atoi(text); err != nil {
			return nil, errs.Errorf(errs.Invalid, "Bad limit: %w", err)
		}
	}
	found, meta, err := a.Execute(r.Context(), r.Caller, x)
	return httpserver.CatalogAnswer(r, found, meta, err)
}
