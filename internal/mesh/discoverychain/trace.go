package discoverychain

import (
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
)

// TracedRoute is a route that was compared with a request.
type TracedRoute struct {
	Route int    // index in the router's list
	Why   string // why the request does not match; "" for the matching route
}

// Destination is a destination of requests.
type Destination struct {
	*Node                           // a resolver
	Share float32                   // in percent
	Split *configentry.ServiceSplit // nil without a splitter
}

// Trace returns the compared routes and the destinations for requests like r.
func (c *Chain) Trace(r *configentry.Request) (tried []TracedRoute, ends []Destination) {
	at := c.Nodes[c.StartNode]
	for i, route := range at.Routes {
		why := route.Definition.Match.Mismatch(r)
		tried = append(tried, TracedRoute{i, why})
		if why == "" {
			at = c.Nodes[route.NextNode]
			break
		}
	}
	if at.Resolver != nil {
		return tried, []Destination{{Node: at, Share: 100}}
	}
	for _, s := range at.Splits {
		ends = append(ends, Destination{c.Nodes[s.NextNode], s.Weight, s.Definition})
	}
	return tried, ends
}

// NamesPaths reports whether one of the chain's routes depends on the path of a request.
func (c *Chain) NamesPaths() bool {
	return slices.ContainsFunc(c.Nodes[c.StartNode].Routes, func(r Route) bool { return r.Definition.NamesPaths() })
}
