// Package configapi holds the operations and routes of the service mesh: config entries, intentions, the CA and leafs.
package configapi

import (
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
)

// API serves the routes of config entries, intentions, the mesh CA and leafs.
type API struct {
	Entries      *ConfigEntries
	Intentions   *Intentions
	CARoots      RootLister
	CAConfigs    *CAConfigs
	Mesh         Mesh
	AutoEncrypts *AutoEncrypts
	Leafs        *Leafs
	Authorizes   *ConnectAuthorizes
	Proxies      *Proxies
	Calls        *Calls
}

// Subject returns the routes of the mesh.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes:   slices.Concat(a.connectRoutes(), a.configEntryRoutes(), a.chainRoutes(), a.intentionRoutes(), a.callRoutes(), a.explainRoutes()),
		Internal: a.internalRoutes(),
		Missing: map[string]string{
			"entry_kind": "Missing config entry kind",
			"intention":  "Missing intention ID",
		},
		Metrics: map[string]string{
			"discovery_chain.read": "discovery_chain.get",
			"config.write":         "config_entry.apply",
			"config.delete":        "config_entry.delete",
			"config.read":          "config_entry.get",
			"config.list":          "config_entry.list",
			"intention.create":     "intention.apply",
			"intention.write":      "intention.apply",
			"intention.update":     "intention.apply",
			"intention.delete":     "intention.apply",
		},
	}
}
