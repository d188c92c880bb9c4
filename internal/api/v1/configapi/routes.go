// Package configapi holds the operations and routes of config entries, intentions and discovery chains.
package configapi

import (
	"context"
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/observed"
)

// API serves the routes of config entries and intentions.
type API struct {
	Entries       *ConfigEntries
	Intentions    *Intentions
	Agent         ConnectionAuthorizer
	Authorizes    *ConnectAuthorizes
	ProxyWarnings ProxyWarnings // may be nil
	// Streams returns the proxies that have a stream at a server. It may be nil.
	Streams func(context.Context) (all []proxycfg.SyncStatus, complete bool)

	// The dry run of a transaction needs these.
	Observed       func(context.Context) (*observed.List, error) // all observed calls
	ProxyKinds     func(context.Context) ProxyKinds
	ReadWorld      ReadWorld
	SourceWarnings SourceWarnings
}

// Subject returns the routes of config entries and intentions.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes:   slices.Concat(a.authorizeRoutes(), a.configEntryRoutes(), a.chainRoutes(), a.intentionRoutes()),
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
