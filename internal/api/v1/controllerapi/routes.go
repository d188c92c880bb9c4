// Package controllerapi has the operations of a controller that logs in. Each needs controller:write on one ECS cluster, and
// leaves the caller no choice that affects another cluster's tasks or anybody's permissions.
package controllerapi

import (
	"context"
	"sync"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/mesh/taskaddress"
	"github.com/lictor/lictor/internal/mesh/taskowner"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Namespaces stores namespaces.
type Namespaces interface {
	Set(ctx context.Context, caller acl.Caller, name string, n tenancy.Namespace, cas *uint64) (*tenancy.Namespace, error)
}

// Roles creates ACL roles.
type Roles interface {
	Create(ctx context.Context, caller acl.Caller, r acl.Role) (*acl.Role, error)
}

// API has the operations of controllers.
type API struct {
	*operation.Backend
	Namespaces  Namespaces
	Roles       Roles
	Deployments Deployments
	Services    Services

	LoadBalancers *loadbalancer.Targets
	Owners        *taskowner.Owners
	Sidecars      *taskaddress.Table

	creating sync.Mutex // held from counting namespaces until one is created
}

// Cluster is an ECS cluster in an admin partition.
type Cluster struct{ ARN, Partition string }

func (c Cluster) in(namespace string) tenancy.Scope {
	return tenancy.Scope{Partition: c.Partition, Namespace: namespace}
}

// authorize also accepts acl:write, with which a caller could grant itself the rule.
func (a *API) authorize(caller acl.Caller, c Cluster) error {
	root := c.in(tenancy.DefaultName)
	if err := caller.Require(root, acl.ControllerWrite, c.ARN); err != nil && !caller.Allowed(root, acl.ACLWrite, "") {
		return err
	}
	if _, err := ecsstatus.ParseCluster(c.ARN); err != nil {
		return err
	}
	return a.Store.Read().CheckScope(root)
}

// Subject returns the routes of controllers.
func (a *API) Subject() httpserver.Subject {
	const write = "controller:write"
	return httpserver.Subject{Missing: map[string]string{"cluster": "Missing ECS cluster ARN"}, Routes: []httpserver.Route{
		httpserver.Get("/v1/controller/tasks/{cluster...}", httpserver.OnLeader, write, "controller.tasks.list",
			a.tasks, httpserver.NoNamespace),
		httpserver.Put("/v1/controller/cleanup/{cluster...}", httpserver.OnLeader, write, "controller.task.delete",
			a.cleanup, httpserver.NoNamespace|httpserver.NoWait),
		httpserver.Put("/v1/controller/node/{cluster...}", httpserver.OnLeader, write, "controller.node.create",
			a.node, httpserver.NoNamespace|httpserver.NoWait),
		httpserver.Put("/v1/controller/namespace/{cluster...}", httpserver.OnLeader, write, "controller.namespace.create",
			a.namespace, httpserver.NoNamespace|httpserver.NoWait),
		httpserver.Put("/v1/controller/deployments/{cluster...}", httpserver.OnLeader, write, "controller.deployments.report",
			a.deployments, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
		httpserver.Put("/v1/controller/load-balancers/{cluster...}", httpserver.OnLeader, write, "controller.load_balancers.report",
			a.loadBalancers, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
		httpserver.Put("/v1/controller/targets/{cluster...}", httpserver.OnLeader, write, "controller.targets.report",
			a.targets, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
		httpserver.Put("/v1/controller/services/{cluster...}", httpserver.OnLeader, write, "controller.services.report",
			a.services, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
		httpserver.Put("/v1/controller/addresses/{cluster...}", httpserver.OnLeader, write, "controller.addresses.report",
			a.addresses, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
		httpserver.Put("/v1/controller/sidecars/{cluster...}", httpserver.OnLeader, write, "controller.sidecars.report",
			a.sidecars, httpserver.NoNamespace|httpserver.EntryBody|httpserver.NoWait),
	}}
}

func clusterOf(r *httpserver.Request) Cluster {
	return Cluster{ARN: r.PathValue("cluster"), Partition: r.Scope.Partition}
}

// tasks handles GET /v1/controller/tasks/:cluster.
func (a *API) tasks(r *httpserver.Request) (any, error) { return a.Inventory(r.Caller, clusterOf(r)) }

// cleanup handles PUT /v1/controller/cleanup/:cluster.
func (a *API) cleanup(r *httpserver.Request) (any, error) {
	var body ecsstatus.CleanupRequest
	if err := r.Decode(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	return a.RemoveTask(r.Context(), r.Caller, clusterOf(r), body.Task)
}

// node handles PUT /v1/controller/node/:cluster.
func (a *API) node(r *httpserver.Request) (any, error) {
	var body ecsstatus.NodeRequest
	if err := r.Decode(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	return true, a.CreateNode(r.Context(), r.Caller, clusterOf(r), body.Address)
}

// namespace handles PUT /v1/controller/namespace/:cluster.
func (a *API) namespace(r *httpserver.Request) (any, error) {
	var body ecsstatus.NamespaceRequest
	if err := r.Decode(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	return true, a.CreateNamespace(r.Context(), r.Caller, clusterOf(r), body.Name)
}
