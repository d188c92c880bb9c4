package trafficapi

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/cluster/gossip"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Calls collects call counters between services: of this agent and, on a server, of all agents. Book and Node are
// required; servers need all fields.
type Calls struct {
	History *callstats.History
	Node    string // this agent
	// Registrar returns the caller for the token of a proxy's registration at this agent. It may be nil.
	Registrar func(ctx context.Context, in tenancy.Scope, proxyID string) (acl.Caller, error)

	// Others requests GET /internal/connect/calls from the other servers: their counters, and those of their client agents.
	Others func(ctx context.Context, query url.Values) []callstats.AgentCounts

	Collector *callstats.Collector   // client agents connected to this server
	Members   func() []gossip.Member // all agents
	Recorded  *callstats.Series      // traffic of the last hour
	// Judge returns reports with the failures as they are declared or usual. It may be nil.
	Judge func([]callstats.AgentCounts) []callstats.AgentCounts

	// OtherRequests requests GET /internal/connect/requests from the other servers, and reports whether all have responded. It may be nil.
	OtherRequests func(ctx context.Context, query url.Values) (reports []requeststats.Known, complete bool)
}

// Timeouts for the counters of an agent, and for the collected counters of another server.
const (
	agentTimeout  = 1500 * time.Millisecond
	serverTimeout = agentTimeout + 500*time.Millisecond
)

// Report adds the counters in a proxy's report. It needs service:write on the proxy's service, and rejects counters for
// other services.
func (c *Calls) Report(ctx context.Context, caller acl.Caller, r callstats.Report) error {
	if err := caller.Require(r.Scope, acl.ServiceWrite, tenancy.Fold(r.Service)); err != nil {
		return err
	}
	own := r.IsFrom
	for i := range r.Calls {
		f := &r.Calls[i]
		counted := f.Allowed > 0 || f.Denied > 0 || f.Checks != callstats.Checks{}
		if counted && !own(f.Destination) || (f.Made > 0 || f.Traffic.Seconds > 0) && !own(f.Source) || !own(f.Source) && !own(f.Destination) {
			return errs.Errorf(errs.Invalid, "rejected the statistics for calls from %s to %s: "+
				"the proxy of %s may report only the calls that it sent or received itself",
				f.Source, f.Destination, r.Service)
		}
	}
	c.History.AddReport(&r, caller.AccessorID)
	if r.Proxy != nil {
		status := calldiag.WithTokenFailures(*r.Proxy, r.Partition, c.readsUpstream(ctx, caller, &r))
		c.History.SetStatus(configentry.Service{Name: r.Service, Scope: r.Scope}, status)
	}
	if r.OldPaths != nil && c.Collector != nil {
		c.History.SetOldPaths(configentry.Service{Name: r.Service, Scope: r.Scope}, r.OldPaths)
	}
	return nil
}

// readsUpstream returns a test whether the token of a report, or that of its proxy's registration at this agent, may read a service.
// The second token is resolved at most once, and only if the first is not enough.
func (c *Calls) readsUpstream(ctx context.Context, caller acl.Caller, r *callstats.Report) func(configentry.Service) bool {
	isLocal := c.Registrar != nil && (r.Proxy.Node == "" || tenancy.SameName(r.Proxy.Node, c.Node))
	resolve := sync.OnceValues(func() (acl.Caller, error) { return c.Registrar(ctx, r.Scope, r.Proxy.ID) })
	return func(s configentry.Service) bool {
		if caller.Allowed(s.Scope, acl.ServiceRead, s.Name) {
			return true
		}
		if !isLocal {
			return false
		}
		registrar, err := resolve()
		return err == nil && registrar.Allowed(s.Scope, acl.ServiceRead, s.Name)
	}
}

// Local returns the counters of this agent and, on a server, of its connected client agents.
func (c *Calls) Local(ctx context.Context) []callstats.AgentCounts {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	var found []callstats.AgentCounts
	if c.Collector != nil {
		found = c.Collector.Collect(ctx)
	}
	return append(found, c.History.AgentCounts(c.Node))
}

// OfAgents returns the counters of each agent that responds in time, as the judge counts them.
func (c *Calls) OfAgents(ctx context.Context) []callstats.AgentCounts {
	return c.judged(c.reported(ctx, nil))
}

// Current is OfAgents for those who read only the figures of the last hour and the statuses. The other servers omit the rest.
func (c *Calls) Current(ctx context.Context) []callstats.AgentCounts {
	return c.judged(c.reported(ctx, url.Values{"current": {""}}))
}

func (c *Calls) judged(reports []callstats.AgentCounts) []callstats.AgentCounts {
	reports = callstats.WithoutConfirmed(reports)
	if c.Judge == nil {
		return reports
	}
	return c.Judge(reports)
}

// reported returns the counters as the proxies have reported them. Only the history, which learns what is usual, reads these.
func (c *Calls) reported(ctx context.Context, query url.Values) []callstats.AgentCounts {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	others := make(chan []callstats.AgentCounts, 1)
	go func() { others <- c.Others(ctx, query) }()
	answers := c.Local(ctx)
	return append(answers, <-others...)
}

func mergeFigures(responses []callstats.AgentCounts) []callstats.Counts {
	lists := make([][]callstats.Counts, len(responses))
	for i, r := range responses {
		lists[i] = r.Figures
	}
	return callstats.Merge(lists...)
}

// merge returns the merged counters of the responses, and the agents without one.
func (c *Calls) merge(responses []callstats.AgentCounts) (all []callstats.Counts, silent []gossip.Member) {
	all = mergeFigures(responses)
	judge.AddStatuses(all, latestStatuses(responses))
	return all, silentAgents(c.Members(), responses)
}

// silentAgents returns the members that are alive and have not responded.
func silentAgents(members []gossip.Member, responses []callstats.AgentCounts) (silent []gossip.Member) {
	responded := map[string]bool{}
	for _, r := range responses {
		responded[r.Node] = true
	}
	for _, m := range members {
		if m.Status == gossip.Alive && !responded[m.Name] {
			silent = append(silent, m)
		}
	}
	return silent
}

// mergeFor is merge with the names of the silent agents of a partition, if the caller may read these nodes.
func (c *Calls) mergeFor(caller acl.Caller, partition string, responses []callstats.AgentCounts) (all []callstats.Counts, silent []string) {
	all, members := c.merge(responses)
	silent = []string{}
	for _, m := range members {
		in := tenancy.Scope{Partition: m.Partition, Namespace: tenancy.DefaultName}
		if (m.Server || m.Partition == partition) && caller.Allowed(in, acl.NodeRead, m.Name) {
			silent = append(silent, m.Name)
		}
	}
	return all, silent
}

// reportCalls handles PUT /v1/agent/connect/calls.
func (a *API) reportCalls(r *httpserver.Request) (any, error) {
	var body callstats.Report
	if err := r.DecodeReport(&body); err != nil {
		return nil, err
	}
	if err := r.LocalScope(&body.Scope); err != nil {
		return nil, err
	}
	if err := a.Calls.Report(r.Context(), r.Caller, body); err != nil {
		return nil, err
	}
	if body.Requests != nil {
		service := configentry.Service{Name: body.Service, Scope: body.Scope}
		a.keepRequests(a.Calls.Node, requeststats.Known{Service: service, Report: *body.Requests})
	}
	if body.Sockets != nil && a.Calls.Collector != nil {
		return a.reportSockets(r.Caller, &body)
	}
	return true, nil
}

// takeCalls handles POST /internal/connect/calls: a client agent sends the counters that this server requested.
func (a *API) takeCalls(r *httpserver.Request) (any, error) {
	var body callstats.AgentCounts
	if err := r.DecodeReport(&body); err != nil {
		return nil, err
	}
	for _, k := range body.Requests {
		a.keepRequests(body.Node, k)
	}
	body.Requests = nil // Any agent may read what the collector has.
	a.Calls.Collector.Receive(body)
	return true, nil
}

// localCalls handles GET /internal/connect/calls, a request from another server.
func (a *API) localCalls(r *httpserver.Request) (any, error) {
	all := a.Calls.Local(r.Context())
	if !r.Query.Has("current") {
		return all, nil
	}
	current := make([]callstats.AgentCounts, len(all))
	for n := range all {
		current[n] = callstats.AgentCounts{Node: all[n].Node, Figures: slices.Clone(all[n].Figures), Proxies: all[n].Proxies}
		for i := range current[n].Figures {
			current[n].Figures[i].Total = callstats.Total{}
		}
	}
	return current, nil
}
