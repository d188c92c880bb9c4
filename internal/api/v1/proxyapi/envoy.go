package proxyapi

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/envoystate"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// TaskEnvoy is the state of one Envoy of a service.
type TaskEnvoy struct {
	Task   string   // the start of its task's ID, or else the ID of its registration
	Others []string `json:",omitempty"` // likewise of the service's other proxies
	envoystate.State
}

// envoy handles GET /v1/connect/envoy/{service}.
func (a *API) envoy(r *httpserver.Request) (any, error) {
	scope, service := r.Scope, r.PathValue("service")
	var err error
	switch parts := strings.Split(service, "/"); len(parts) { // no name in the mesh has a slash
	case 2:
		service = parts[1]
		scope, err = tenancy.Parse(scope.Partition, parts[0])
	case 3:
		service = parts[2]
		scope, err = tenancy.Parse(parts[0], parts[1])
	}
	if err != nil {
		return nil, err
	}
	return a.Envoy(r.Context(), r.Caller, scope, service, r.Query.Get("task"))
}

// Envoy returns the state of the Envoy in a task, or without one in the newest task of the service. It needs service:read, and
// operator:read for the addresses of the upstreams. Tasks on nodes that the caller may not read are left out.
func (a *API) Envoy(ctx context.Context, caller acl.Caller, scope tenancy.Scope, service, task string) (*TaskEnvoy, error) {
	if err := cmp.Or(caller.Require(tenancy.Default, acl.OperatorRead, ""), caller.Require(scope, acl.ServiceRead, service)); err != nil {
		return nil, err
	}
	all, err := a.proxiesOf(caller, scope, service)
	if err != nil {
		return nil, err
	}
	matching := slices.DeleteFunc(slices.Clone(all), func(i *catalog.Instance) bool {
		return i.ID != task && i.Proxy.DestinationServiceID != task &&
			!strings.HasPrefix(i.Meta["task-id"], strings.ToLower(taskmeta.ResourceName(task)))
	})
	switch {
	case len(matching) == 0:
		return nil, errs.Errorf(errs.NotFound, "%s has no task %q; it has %s", service, task, strings.Join(taskNames(all), ", "))
	case len(matching) > 1 && task != "":
		return nil, errs.Errorf(errs.Invalid, "%q matches several tasks of %s: %s", task, service, strings.Join(taskNames(matching), ", "))
	}
	i := matching[0]
	switch state := a.envoyState(ctx, i); {
	case state == nil:
		return nil, errs.Errorf(errs.NotFound, "no server can read an Envoy in %s of %s: it runs the built-in proxy, has lost the servers, "+
			"or has a client agent. Inside the task, use consul troubleshoot envoy without arguments", i.Label(), service)
	case state.Error != "":
		return nil, errs.Errorf(errs.Unavailable, "cannot read Envoy in %s of %s: %s", i.Label(), service, state.Error)
	default:
		others := slices.DeleteFunc(all, func(other *catalog.Instance) bool { return other == i })
		return &TaskEnvoy{Task: taskNames(matching)[0], Others: taskNames(others), State: *state}, nil
	}
}

// proxiesOf returns the sidecars of a service or the instances of a gateway, the newest first. It returns errs.NotFound for none.
func (a *API) proxiesOf(caller acl.Caller, scope tenancy.Scope, service string) (found []*catalog.Instance, err error) {
	instances, err := a.Proxies.Store.Read().Instances(nil, tenancy.Scope{Partition: scope.Partition, Namespace: tenancy.Wildcard})
	var names []string
	var hint string
	for _, i := range instances {
		switch name := i.Identity(); {
		case name == "" || !caller.Allowed(i.Scope, acl.NodeRead, i.Node) || !caller.Authorizer.Allowed(i.Scope, acl.ServiceRead, name):
		case tenancy.SameName(name, service) && i.Scope != scope:
			hint = ": did you mean the one in namespace " + i.Namespace + "?"
		case tenancy.SameName(name, service):
			found = append(found, i)
		case i.Scope == scope:
			names = append(names, name)
		}
	}
	if err == nil && len(found) == 0 {
		err = errs.Errorf(errs.NotFound, "%q has no proxy in partition %s, namespace %s, on a node that the token may read%s",
			service, scope.Partition, scope.Namespace, cmp.Or(hint, strict.Suggest(service, names...)))
	}
	slices.SortFunc(found, func(a, b *catalog.Instance) int { return cmp.Compare(b.CreateIndex, a.CreateIndex) })
	return found, err
}

func taskNames(all []*catalog.Instance) (names []string) {
	for _, i := range all {
		names = append(names, cmp.Or(catalog.ShortID(i.Meta["task-id"]), i.ID))
	}
	return names
}

// envoyState returns the state of a proxy from the server that has its stream, or nil.
func (a *API) envoyState(ctx context.Context, i *catalog.Instance) *envoystate.State {
	local := a.Proxies.EnvoyState(ctx, i.Scope, i.Node, i.ID)
	if local != nil && local.Error == "" || a.OtherEnvoys == nil {
		return local
	}
	ctx, cancel := context.WithTimeout(ctx, 2*envoystate.Timeout)
	defer cancel()
	proxy := url.Values{"proxy-partition": {i.Partition}, "proxy-namespace": {i.Namespace}, "node": {i.Node}, "id": {i.ID}}
	return cmp.Or(a.OtherEnvoys(ctx, proxy), local)
}

// localEnvoy handles GET /internal/connect/envoy, a request from another server.
func (a *API) localEnvoy(r *httpserver.Request) (any, error) {
	scope := tenancy.Scope{Partition: r.Query.Get("proxy-partition"), Namespace: r.Query.Get("proxy-namespace")}
	return a.Proxies.EnvoyState(r.Context(), scope, r.Query.Get("node"), r.Query.Get("id")), nil
}
