// Package routes combines the handlers of all resources of the API.
package routes

import (
	"slices"

	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/api/grpcserver"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/aclapi"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/catalogapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/api/v1/controllerapi"
	"github.com/lictor/lictor/internal/api/v1/deploymentapi"
	"github.com/lictor/lictor/internal/api/v1/historyapi"
	"github.com/lictor/lictor/internal/api/v1/kvapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/api/v1/operatorapi"
	"github.com/lictor/lictor/internal/api/v1/peeringapi"
	"github.com/lictor/lictor/internal/api/v1/proxyapi"
	"github.com/lictor/lictor/internal/api/v1/queryapi"
	"github.com/lictor/lictor/internal/api/v1/relayapi"
	"github.com/lictor/lictor/internal/api/v1/reviewapi"
	"github.com/lictor/lictor/internal/api/v1/revocationapi"
	"github.com/lictor/lictor/internal/api/v1/silenceapi"
	"github.com/lictor/lictor/internal/api/v1/trafficapi"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/mesh/taskowner"
)

// All has the handlers of an agent. On client agents, handlers for forwarded requests are nil.
type All struct {
	Backend   *operation.Backend // for resources without other dependencies
	Access    aclapi.API
	Logins    loginapi.API
	Keys      kvapi.API
	Discovery catalogapi.API
	Mesh      configapi.API
	CA        caapi.API
	Proxies   proxyapi.API
	Traffic   trafficapi.API
	Node      localapi.API
	Cluster   operatorapi.API
	Attention attentionapi.API
	Review    reviewapi.API
	History   historyapi.API
	Peerings  peeringapi.API

	Revocations revocationapi.API
	Deployments deploymentapi.API
	Relay       relayapi.API

	changes       servicehistory.History
	loadBalancers loadbalancer.Targets
}

// Calls returns the additional gRPC methods of servers.
func (a *All) Calls() []grpcserver.Method {
	proxies := []grpcserver.Method{grpcserver.ProxyMethod(), grpcserver.NamesMethod(), grpcserver.ReportMethod()}
	return slices.Concat(proxies, a.Logins.Calls(), a.Discovery.Calls(), a.Cluster.Calls())
}

// Subjects returns the resources for the route table.
func (a *All) Subjects() []httpserver.Subject {
	a.Attention.Findings, a.Proxies.Observed, a.Mesh.ProxyWarnings = a.Traffic.Findings, a.Traffic.Explain, a.Traffic.ProxyWarnings
	a.Attention.RunningTasks = a.Logins.Logins.RunningTasks
	a.Review.RunningTasks = a.Logins.Logins.RunningTasks
	a.Review.Controllers = a.Attention.RunningControllers
	a.Traffic.Graph.Changes = &a.changes
	a.Traffic.Graph.Complete = a.Attention.CompleteCalls
	a.Traffic.Writes = a.History.History.Writes
	a.Attention.Changes = &a.changes
	a.Attention.RecordChanges = a.Traffic.RecordChanges
	a.Mesh.ProxyKinds = a.Traffic.ProxyKinds
	a.Mesh.Streams = a.Proxies.Proxies.AllStreams
	a.Mesh.ReadWorld = a.Proxies.ReadWorld
	a.Mesh.SourceWarnings = a.Proxies.SourceWarnings
	a.Proxies.ObservedCalls = a.Mesh.Observed
	a.Proxies.Requests = a.Traffic.Requests
	a.Proxies.Sockets = a.Traffic.Sockets
	a.Proxies.LoadBalancers = &a.loadBalancers
	a.Attention.Streams, a.Proxies.OnPath = a.Proxies.Proxies.AllStreams, a.Attention.OnPath
	a.Deployments.LoadBalancers = &a.loadBalancers
	a.Attention.ECSDeployments = &a.Deployments
	a.Attention.LoadBalancers = &a.loadBalancers
	a.Attention.Succeeding = a.Traffic.Succeeding
	a.Traffic.Graph.LoadBalancers = &a.loadBalancers
	a.Attention.StreamEnds = a.Proxies.Proxies.StreamEnds
	a.Attention.Declarations = configapi.Declarations
	a.Deployments.Declarations = configapi.Declarations
	a.Deployments.Usual = a.Traffic.Usual
	if a.Traffic.Calls != nil {
		a.Traffic.Calls.Judge = a.Traffic.Judge
	}
	var owners *taskowner.Owners
	if a.Traffic.Observer != nil { // a client agent has none, and forwards the reports
		owners = &a.Traffic.Observer.Owners
	}
	return []httpserver.Subject{
		a.Access.Subject(), a.Logins.Subject(), a.Keys.Subject(), a.Discovery.Subject(),
		a.Mesh.Subject(), a.CA.Subject(), a.Proxies.Subject(), a.Traffic.Subject(), a.Node.Subject(),
		a.Cluster.Subject(), a.Attention.Subject(), a.History.Subject(), a.Peerings.Subject(), a.Revocations.Subject(),
		(&controllerapi.API{
			Backend: a.Backend, Namespaces: a.Access.Namespaces, Roles: a.Access.Roles, Deployments: &a.Deployments,
			LoadBalancers: &a.loadBalancers, Owners: owners, Sidecars: &a.Relay.Sidecars, Services: &a.Attention,
		}).Subject(),
		(&queryapi.API{Backend: a.Backend, Catalog: a.Discovery.Catalog}).Subject(), a.Review.Subject(), a.Revocations.PeopleSubject(),
		a.Deployments.Subject(), (&silenceapi.API{Backend: a.Backend}).Subject(), a.Relay.Subject(),
	}
}
