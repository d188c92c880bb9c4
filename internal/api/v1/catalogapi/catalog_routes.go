package catalogapi

import (
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/model/catalog"
)

const (
	readsServices  = "service:read, node:read"
	writesServices = "service:write, node:write"
)

func (a *API) catalogRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Put("/v1/catalog/register", httpserver.OnLeader, writesServices, "catalog.register",
			a.catalogRegister, httpserver.EntryBody|httpserver.TaskWrite).
			Ignoring(ignoredOfRegistration...),
		httpserver.Put("/v1/catalog/deregister", httpserver.OnLeader, writesServices, "catalog.deregister",
			a.catalogDeregister, httpserver.TaskWrite).
			Ignoring(httpserver.Fields("", "Address", "WriteRequest")),
		httpserver.Get("/v1/catalog/nodes", httpserver.OnServer, "node:read", "catalog.nodes", a.catalogNodes, httpserver.FromNode),
		httpserver.Get("/v1/catalog/services", httpserver.OnServer, "service:read", "catalog.services", a.catalogServices, httpserver.RefreshedCache),
		httpserver.Get("/v1/catalog/service/{service...}", httpserver.OnServer, readsServices, "catalog.service", a.catalogService, httpserver.FromNode, httpserver.RefreshedCache),
		httpserver.Get("/v1/catalog/connect/{service...}", httpserver.OnServer, readsServices, "catalog.connect", a.catalogConnect, httpserver.FromNode, httpserver.RefreshedCache),
		httpserver.Get("/v1/catalog/node/{node...}", httpserver.OnServer, readsServices, "catalog.node", a.catalogNode),
		httpserver.Get("/v1/catalog/node-services/{node...}", httpserver.OnServer, readsServices, "catalog.node_services", a.catalogNodeServices, httpserver.AnyNamespace),
		httpserver.Get("/v1/catalog/gateway-services/{gateway...}", httpserver.OnServer, "service:read", "catalog.gateway_services", a.catalogGatewayServices, httpserver.AnyNamespace),
		httpserver.Get("/v1/internal/service-virtual-ip/{service...}", httpserver.OnServer, "service:read", "catalog.virtual_ip", a.serviceVirtualIP),
		httpserver.Get("/v1/internal/services-at/{address}", httpserver.OnServer, "node:read, service:read", "catalog.services_at", a.servicesAt),
		httpserver.Get("/v1/operator/usage", httpserver.OnServer, "operator:read", "operator.usage", a.operatorUsage),
	}
}

// find returns the query parameters of a request; part is the path parameter for Name, "" for none.
func (a *API) find(r *httpserver.Request, part string) (Find, error) {
	f := Find{
		Scope: fromPeer(r.Scope, r.Query.Get("peer")), Name: r.PathValue(part), Tags: r.Query["tag"], NodeMeta: r.Query["node-meta"],
		Near: r.Query.Get("near"), Filter: r.Query.Get("filter"), Read: r.Read,
	}
	if r.Query.Has("merge-central-config") {
		f.Central = r.Query.Get("merge-central-config") != "false"
	}
	if f.Near == nearAgent {
		f.Near, f.AtAgent = r.ReceivingNode(), true
	}
	var err error
	f.Passing, err = r.Flag("passing")
	return f, err
}

// nearAgent stands for the agent that received the request.
const nearAgent = "_agent"

// catalogNodes handles GET /v1/catalog/nodes.
func (a *API) catalogNodes(r *httpserver.Request) (any, error) {
	f, err := a.find(r, "")
	if err != nil {
		return nil, err
	}
	list, meta, err := a.Catalog.Nodes(r.Context(), r.Caller, f)
	return httpserver.CatalogAnswer(r, httpserver.ListOf(list, (*catalog.Node).API), meta, err)
}

// catalogServices handles GET /v1/catalog/services.
func (a *API) catalogServices(r *httpserver.Request) (any, error) {
	f, err := a.find(r, "")
	if err != nil {
		return nil, err
	}
	names, meta, err := a.Catalog.ServiceNames(r.Context(), r.Caller, f)
	return httpserver.CatalogAnswer(r, names, meta, err)
}

// catalogService handles GET /v1/catalog/service/:service.
func (a *API) catalogService(r *httpserver.Request) (any, error) {
	return a.serviceNodes(r, catalogService)
}

// catalogConnect handles GET /v1/catalog/connect/:service.
func (a *API) catalogConnect(r *httpserver.Request) (any, error) {
	return a.serviceNodes(r, catalogConnect)
}

func (a *API) serviceNodes(r *httpserver.Request, counters *queryMetrics) (any, error) {
	f, err := a.find(r, "service")
	if err != nil {
		return nil, err
	}
	f.Connect = counters == catalogConnect
	list, meta, err := a.Catalog.Service(r.Context(), r.Caller, f)
	if err == nil {
		a.Catalog.countQuery(counters, &f, len(list) > 0)
	}
	return httpserver.CatalogAnswer(r, list, meta, err)
}

// catalogNode handles GET /v1/catalog/node/:node: its services by ID. For an unknown or hidden node the response is
// null.
func (a *API) catalogNode(r *httpserver.Request) (any, error) {
	f, err := a.find(r, "node")
	if err != nil {
		return nil, err
	}
	node, meta, err := a.Catalog.Node(r.Context(), r.Caller, f)
	return httpserver.CatalogAnswer(r, serviceMap(node), meta, err)
}

// catalogNodeServices handles GET /v1/catalog/node-services/:node.
func (a *API) catalogNodeServices(r *httpserver.Request) (any, error) {
	f, err := a.find(r, "node")
	if err != nil {
		return nil, err
	}
	node, meta, err := a.Catalog.Node(r.Context(), r.Caller, f)
	return httpserver.CatalogAnswer(r, serviceList(node), meta, err)
}

// catalogGatewayServices handles GET /v1/catalog/gateway-services/:gateway.
func (a *API) catalogGatewayServices(r *httpserver.Request) (any, error) {
	f, err := a.find(r, "gateway")
	if err != nil {
		return nil, err
	}
	list, meta, err := a.Catalog.Gateway(r.Context(), r.Caller, f)
	return httpserver.CatalogAnswer(r, list, meta, err)
}

// usage is the response of GET /v1/operator/usage. The cluster has a single datacenter.
type usage struct {
	Usage       map[string]*Usage
	Index       uint64
	LastContact time.Duration // nanoseconds
	KnownLeader bool

	ConsistencyLevel      string
	NotModified           bool // always false, as Backend is always 0: clients expect the fields
	Backend               int
	ResultsFilteredByACLs bool
}

// operatorUsage handles GET /v1/operator/usage.
func (a *API) operatorUsage(r *httpserver.Request) (any, error) {
	u, m, err := a.Catalog.Usage(r.Context(), r.Caller, r.Read)
	return r.Answer(usage{
		Usage: map[string]*Usage{r.API.Datacenter: u}, Index: m.Index, LastContact: m.LastContact, KnownLeader: m.KnownLeader,
		ConsistencyLevel: httpserver.Consistency(r.Read), ResultsFilteredByACLs: m.FilteredByACLs,
	}, m, err)
}
