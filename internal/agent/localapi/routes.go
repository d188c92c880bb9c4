// Package localapi has the operations and routes of the agent itself: its services and checks, members, events, metrics and
// reload.
package localapi

import (
	"slices"

	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/userevent"
)

// API serves the routes of the agent itself: its services and checks, members, events, metrics and reload.
type API struct {
	Agent  Agent
	Local  *local.State
	Events *userevent.Log
	Gossip Membership
	Debug  bool
}

// Subject returns the routes of the agent.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes: slices.Concat(a.agentRoutes(), a.statusRoutes(), a.memberRoutes(), a.eventRoutes(), a.agentServiceRoutes(), a.agentCheckRoutes(), a.debugRoutes()),
		Missing: map[string]string{
			"kind":               "Missing token kind",
			"addr":               "Missing address to join",
			"agent_service":      "Missing service ID",
			"agent_service_name": "Missing service Name",
			"agent_check":        "Missing check ID",
			"profile":            "Missing profile",
			"event":              "Missing name",
		},
		Counters: map[string]string{"catalog.datacenters": "catalog_datacenters"},
	}
}
