// Package catalogapi holds the operations and routes of the catalog, health and coordinates.
package catalogapi

import (
	"slices"

	"github.com/lictor/lictor/internal/api/dnsserver"
	"github.com/lictor/lictor/internal/api/httpserver"
)

// API serves the routes of the catalog, of health and of coordinates.
type API struct {
	Catalog     *Catalog
	Coordinates *Coordinates
	Gossip      GossipPool
	Names       *dnsserver.Server // of gRPC
}

// Subject returns the routes of the catalog.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: slices.Concat(a.coordinateRoutes(), a.catalogRoutes(), a.healthRoutes()),
		Missing: map[string]string{
			"node":    "Missing node name",
			"service": "Missing service name",
			"gateway": "Missing gateway name",
			"state":   "Missing check state",
		},
		Metrics: map[string]string{
			"catalog.register":   "catalog.register",
			"catalog.deregister": "catalog.deregister",
		},
		Counters: map[string]string{
			"catalog.register":         "catalog_register",
			"catalog.deregister":       "catalog_deregister",
			"catalog.nodes":            "catalog_nodes",
			"catalog.services":         "catalog_services",
			"catalog.service":          "catalog_service_nodes",
			"catalog.connect":          "catalog_connect_service_nodes",
			"catalog.node":             "catalog_node_services",
			"catalog.node_services":    "catalog_node_service_list",
			"catalog.gateway_services": "catalog_gateway_services",
		},
	}
}
