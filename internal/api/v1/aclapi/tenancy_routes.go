package aclapi

import (
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (a *API) tenancyRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/partition", httpserver.OnLeader, "operator:write", "partition.set", a.partitionSet).
			Ignoring(ignoredOfTenancy),
		httpserver.Get("/v1/partition/{partition}", httpserver.OnServer, "operator:read", "partition.read", a.partitionRead),
		httpserver.Put("/v1/partition/{partition}", httpserver.OnLeader, "operator:write", "partition.set", a.partitionSet).
			Ignoring(ignoredOfTenancy),
		httpserver.Delete("/v1/partition/{partition}", httpserver.OnLeader, "operator:write", "partition.delete", a.partitionDelete),
		httpserver.Get("/v1/partitions", httpserver.OnServer, "operator:read", "partition.list", a.partitionList),
		httpserver.Put("/v1/namespace", httpserver.OnLeader, "operator:write", "namespace.set", a.namespaceSet).
			Ignoring(ignoredOfTenancy),
		httpserver.Get("/v1/namespace/{namespace}", httpserver.OnServer, "operator:read", "namespace.read", a.namespaceRead),
		httpserver.Put("/v1/namespace/{namespace}", httpserver.OnLeader, "operator:write", "namespace.set", a.namespaceSet).
			Ignoring(ignoredOfTenancy),
		httpserver.Delete("/v1/namespace/{namespace}", httpserver.OnLeader, "operator:write", "namespace.delete", a.namespaceDelete),
		httpserver.Get("/v1/namespaces", httpserver.OnServer, "operator:read", "namespace.list", a.namespaceList),
	}
}

// deletion is the second name of the deletion time in requests. Clients send back the value of a response, and it is
// ignored.
type deletion struct {
	DeletedAtOld *time.Time `json:"deleted_at"`
}

var ignoredOfTenancy = httpserver.Indexes("", "DeletedAt") // also in its second spelling

// partitionBody is a partition in a request.
type partitionBody struct {
	tenancy.Partition
	deletion
}

// namespaceBody is a namespace in a request.
type namespaceBody struct {
	tenancy.Namespace
	deletion
}

// partitionSet handles PUT /v1/partition and /v1/partition/:name.
func (a *API) partitionSet(r *httpserver.Request) (any, error) {
	var body partitionBody
	if err := r.Decode("Partition decoding failed", &body); err != nil {
		return nil, err
	}
	if body.DisableGossip {
		r.Warn([]string{"DisableGossip has no effect: all agents are members of one gossip pool"})
	}
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return a.Partitions.Set(r.Context(), r.Caller, r.PathValue("partition"), body.Partition, cas)
}

// partitionRead handles GET /v1/partition/:name.
func (a *API) partitionRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.Partitions.Read(r.Context(), r.Caller, r.PathValue("partition"), r.Read))
}

// partitionDelete handles DELETE /v1/partition/:name.
func (a *API) partitionDelete(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return httpserver.Empty{}, a.Partitions.Delete(r.Context(), r.Caller, r.PathValue("partition"), cas)
}

// partitionList handles GET /v1/partitions.
func (a *API) partitionList(r *httpserver.Request) (any, error) {
	return r.Answer(a.Partitions.List(r.Context(), r.Caller, r.Read))
}

// namespaceSet handles PUT /v1/namespace and /v1/namespace/:name.
func (a *API) namespaceSet(r *httpserver.Request) (any, error) {
	var body namespaceBody
	if err := r.Decode("Namespace decoding failed", &body); err != nil {
		return nil, err
	}
	where := tenancy.Scope{Partition: body.Partition}
	if err := r.BodyScope(&where); err != nil {
		return nil, err
	}
	body.Partition = where.Partition
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return a.Namespaces.Set(r.Context(), r.Caller, r.PathValue("namespace"), body.Namespace, cas)
}

// namespaceRead handles GET /v1/namespace/:name.
func (a *API) namespaceRead(r *httpserver.Request) (any, error) {
	return r.Answer(a.Namespaces.Read(r.Context(), r.Caller, r.Scope.Partition, r.PathValue("namespace"), r.Read))
}

// namespaceDelete handles DELETE /v1/namespace/:name.
func (a *API) namespaceDelete(r *httpserver.Request) (any, error) {
	cas, err := r.CheckAndSet()
	if err != nil {
		return nil, err
	}
	return httpserver.Empty{}, a.Namespaces.Delete(r.Context(), r.Caller, r.Scope.Partition, r.PathValue("namespace"), cas)
}

// namespaceList handles GET /v1/namespaces.
func (a *API) namespaceList(r *httpserver.Request) (any, error) {
	return r.Answer(a.Namespaces.List(r.Context(), r.Caller, r.Scope.Partition, r.Read))
}
