package trafficapi

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// keepRequests stores the report of a proxy that has reached the agent of a node. A server adds its task while that is registered.
func (a *API) keepRequests(node string, k requeststats.Known) {
	k.Node = cmp.Or(k.Node, node)
	if a.Calls.Collector != nil {
		instance, err := a.Graph.Store.Read().Instance(nil, k.Service.Scope, k.Node, k.ID)
		if err == nil && instance != nil && tenancy.SameName(instance.Proxy.DestinationServiceName, k.Service.Name) {
			identify(&k, &calldiag.Proxy{Instance: instance})
		}
	}
	a.Calls.History.SetKnownRequests(k)
}

func identify(k *requeststats.Known, p *calldiag.Proxy) {
	k.Task = cmp.Or(p.Meta["task-id"], p.Proxy.DestinationServiceID, p.ID)
	k.Revision = p.Revision()
}

// requestsTo returns what the proxies have reported to any server about the requests to a service, and whether all servers responded.
func (c *Calls) requestsTo(ctx context.Context, service configentry.Service) (reports []requeststats.Known, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	complete = true
	if c.OtherRequests != nil {
		reports, complete = c.OtherRequests(ctx, url.Values{"service": {service.Name}, "in": {service.Partition + "/" + service.Namespace}})
	}
	return requeststats.Latest(append(reports, c.localRequestsTo(service)...)), complete
}

// localRequestsTo returns the reports of a service's own proxies, and the part of its callers' reports that is about it.
func (c *Calls) localRequestsTo(service configentry.Service) []requeststats.Known {
	found := []requeststats.Known{}
	for _, k := range c.History.Requests() {
		var outbound []requeststats.Upstream
		for _, u := range k.Outbound {
			if k.Current() && u.Service.Folded() == service {
				outbound = append(outbound, u)
			}
		}
		if k.Service != service {
			k.Report = requeststats.Report{ID: k.ID, Node: k.Node}
		}
		k.Outbound = outbound
		k.Later = nil
		k.Node = cmp.Or(k.Node, c.Node)
		if k.Service == service || len(outbound) > 0 {
			found = append(found, k)
		}
	}
	return found
}

// localRequests handles GET /internal/connect/requests, a request from another server.
func (a *API) localRequests(r *httpserver.Request) (any, error) {
	service := configentry.Service{Name: r.Query.Get("service")}
	service.Partition, service.Namespace, _ = strings.Cut(r.Query.Get("in"), "/")
	return a.Calls.localRequestsTo(service), nil
}
