package callstats

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/configentry"
)

// SetRequests replaces the report of a proxy of service that is registered with this agent.
func (b *History) SetRequests(service configentry.Service, r *requeststats.Report) {
	b.SetKnownRequests(requeststats.Known{Service: service, Report: *r})
}

// SetKnownRequests replaces the report of any proxy.
func (b *History) SetKnownRequests(k requeststats.Known) { b.requests.Set(b.now(), k) }

// Requests returns the latest report of each proxy. They are not in AgentCounts, which servers send each other for each read.
func (b *History) Requests() []requeststats.Known { return b.requests.All(b.now()) }

// DeletePaths deletes the failing requests of the services for which isOff is true.
func (b *History) DeletePaths(isOff func(configentry.Service) bool) {
	b.requests.DeleteFailures(b.now(), isOff)
}

// ForServer returns what the client agent of a node sends to a server.
func (b *History) ForServer(node string) AgentCounts {
	all := b.AgentCounts(node)
	all.Requests = slices.DeleteFunc(b.Requests(), func(k requeststats.Known) bool { return !k.MayRun() })
	return all
}
