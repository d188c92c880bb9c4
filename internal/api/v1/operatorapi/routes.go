// Package operatorapi has the operations and routes for operating servers, and the internal routes between the cluster's
// agents.
package operatorapi

import (
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/recovery"
)

// API serves the routes for operating servers, and the internal routes between the cluster's agents.
type API struct {
	RaftServers   *RaftServers
	Autopilots    *Autopilots
	Snapshots     *Snapshots
	Backup        func() recovery.Backup // nil without a bucket
	States        States
	Gossip        Keyring
	Servers       Servers
	HasCapacity   func() bool // for callers of gRPC; nil is no
	ProxyStreams  func() *int // the number of proxies that this server configures; nil if it does not serve proxies
	Raft          Raft
	Resolver      *operation.Resolver
	Changes       *operation.Changes
	CallCollector *callstats.Collector // where client agents are asked for calls
}

// Subject returns the routes of the cluster.
func (a *API) Subject() httpserver.Subject {
	return httpserver.Subject{
		Routes:   slices.Concat(a.keyringRoutes(), a.snapshotRoutes(), a.operatorRoutes(), a.auditRoutes()),
		Internal: slices.Concat(a.internalRoutes(), a.stateRoutes()),
	}
}
