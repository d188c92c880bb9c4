package catalogapi

import (
	"net/http"
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// GossipPool provides the members and coordinates measured by this agent's gossip.
type GossipPool interface {
	Members() []gossip.Member
	Coordinates() []gossip.NodeCoordinate
}

func (a *API) coordinateRoutes() []httpserver.Route {
	return []httpserver.Route{
		httpserver.Get("/v1/coordinate/datacenters", httpserver.Local, "none: the coordinates of servers are public", "coordinate.datacenters",
			a.coordinateDatacenters),
		httpserver.Get("/v1/coordinate/nodes", httpserver.OnServer, "node:read", "coordinate.list", a.coordinateNodes),
		httpserver.Get("/v1/coordinate/node/{node}", httpserver.OnServer, "node:read", "coordinate.read", a.coordinateNode),
		httpserver.Put("/v1/coordinate/update", httpserver.OnLeader, "node:write", "coordinate.update",
			a.coordinateUpdate, httpserver.TaskWrite),
	}
}

// coordinateEntry is where a node is.
type coordinateEntry struct {
	Node      string
	Segment   string
	Partition string `json:",omitempty"` // unless default
	Coord     *gossip.Coordinate
}

// datacenterCoordinates is where a datacenter's servers are.
type datacenterCoordinates struct {
	Datacenter  string
	AreaID      string
	Coordinates []coordinateEntry
}

// coordinateDatacenters handles GET /v1/coordinate/datacenters.
func (a *API) coordinateDatacenters(r *httpserver.Request) (any, error) {
	answer := datacenterCoordinates{Datacenter: r.API.Datacenter, AreaID: "wan", Coordinates: []coordinateEntry{}}
	servers := map[string]bool{}
	for _, m := range a.Gossip.Members() {
		servers[m.Name] = m.Server
	}
	for _, c := range a.Gossip.Coordinates() {
		if servers[c.Node] {
			answer.Coordinates = append(answer.Coordinates, newEntry(c))
		}
	}
	return []datacenterCoordinates{answer}, nil
}

// coordinateNodes handles GET /v1/coordinate/nodes.
func (a *API) coordinateNodes(r *httpserver.Request) (any, error) {
	list, meta, err := a.coordinates(r)
	if r.Query.Has("segment") {
		segment := r.Query.Get("segment")
		list = slices.DeleteFunc(list, func(e coordinateEntry) bool { return e.Segment != segment })
	}
	return r.Answer(list, meta, err)
}

// coordinateNode handles GET /v1/coordinate/node/:node. For a hidden node the response is the same as for an unknown
// node.
func (a *API) coordinateNode(r *httpserver.Request) (any, error) {
	name := r.PathValue("node")
	list, meta, err := a.coordinates(r)
	list = slices.DeleteFunc(list, func(e coordinateEntry) bool { return !tenancy.SameName(e.Node, name) })
	if err == nil && len(list) == 0 {
		r.Meta = &meta
		return nil, &httpserver.StatusError{Code: http.StatusNotFound, Text: ""}
	}
	return r.Answer(list, meta, err)
}

// coordinates returns the readable coordinates of the request's partition.
func (a *API) coordinates(r *httpserver.Request) ([]coordinateEntry, operation.Meta, error) {
	all, meta, err := a.Coordinates.List(r.Context(), r.Caller, r.Scope, r.Read)
	list := []coordinateEntry{}
	for _, c := range all {
		list = append(list, newEntry(c))
	}
	return list, meta, err
}

// coordinateUpdate handles PUT /v1/coordinate/update.
func (a *API) coordinateUpdate(r *httpserver.Request) (any, error) {
	var body coordinateEntry
	if err := r.DecodeAnyCase(httpserver.DecodeFailed, &body); err != nil {
		return nil, err
	}
	where := tenancy.Scope{Partition: body.Partition}
	if err := r.BodyScope(&where); err != nil {
		return nil, err
	}
	c := catalog.Coordinate{Node: body.Node, Segment: body.Segment, Scope: where.PartitionRoot()}
	if at := body.Coord; at != nil {
		c.Vec, c.Error, c.Adjustment, c.Height = at.Vec, at.Error, at.Adjustment, at.Height
	}
	return httpserver.Empty{}, a.Coordinates.Set(r.Context(), r.Caller, c)
}

func newEntry(c gossip.NodeCoordinate) coordinateEntry {
	e := coordinateEntry{Node: c.Node, Segment: c.Segment, Coord: c.Coord}
	if c.Partition != tenancy.DefaultName {
		e.Partition = c.Partition
	}
	return e
}
