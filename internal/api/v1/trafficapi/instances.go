package trafficapi

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// ServiceFigures are the calls that the instances of a service received in the last minute, as their own proxies measured them.
type ServiceFigures struct {
	Instances []InstanceFigures     // figures by instance
	Revisions []GroupFigures        // of the task definition
	Subsets   []GroupFigures        // of the service-resolver; an instance may be in several
	Upstreams []callstats.Listener  // where the service calls its upstreams
	Problems  []finding.CallProblem // findings about its calls

	Callers []PairFigures     // calls to the service by caller, as the callers' proxies measured them
	Traffic callstats.Traffic `json:",omitzero"` // the sum of Callers and LoadBalancer
	Called  []PairFigures     // calls of the service by upstream

	LoadBalancer *loadbalancer.Calls `json:",omitempty"` // missing unless it has one, or the setting for one
	Advice       []finding.Finding   `json:",omitempty"` // why calls of its load balancer are not measured, or not judged for rollback

	// With ?requests, this is the response of `/v1/connect/requests/{service}`, and all figures count the same requests as it does.
	Requests *requesttable.Tables `json:",omitempty"`
	// With ?requests, this is the sum of all calls, also of callers that the token may not read.
	Total *callstats.ServiceTraffic `json:",omitempty"`
}

// PairFigures are the calls from or to another service.
type PairFigures struct {
	Service configentry.Service // the other service
	Traffic callstats.Traffic   `json:",omitzero"` // of the last minute
	Health  callstats.Health    // "healthy", "degraded", "failing" or "not measured"
	Success *float64            `json:",omitempty"` // share of the calls that succeeded, from 0 to 1; missing if it is not measured
}

// InstanceFigures are the figures of an instance with a sidecar proxy.
type InstanceFigures struct {
	ID, ProxyID, Node    string            // the IDs of the instance and its proxy, and its node
	Task, Revision, Zone string            `json:",omitempty"` // ECS task ID, task definition revision, availability zone
	Subsets              []string          `json:",omitempty"` // those that contain the instance
	Proxy                string            `json:",omitempty"` // "envoy" or "built-in"; "" if the proxy has not reported
	Healthy              bool              // it may receive calls
	Traffic              callstats.Traffic `json:",omitzero"`  // inbound calls of the last minute, with those of a load balancer
	Draining             bool              `json:",omitempty"` // ECS is stopping its task, so it gets calls only if no other instance can
	FailedAttempts       uint64            `json:",omitempty"` // callers' connections and requests without a response, even if retried
}

// GroupFigures are the figures of a revision or a subset.
type GroupFigures struct {
	Name      string            // of the revision or subset
	Instances int               // number of instances
	Traffic   callstats.Traffic `json:",omitzero"` // inbound calls of the last minute
}

// Instances returns the figures of a service by instance, revision and subset. It needs service:read and intention:read, and
// omits instances on nodes that the caller may not read.
func (e Graph) Instances(ctx context.Context, caller acl.Caller, known *Calls, service configentry.Service, withRequests bool,
	r operation.Read,
) (*ServiceFigures, operation.Meta, error) {
	r.MinIndex = 0
	var out *ServiceFigures
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		for _, p := range []acl.Permission{acl.ServiceRead, acl.IntentionRead} {
			if err := caller.Require(service.Scope, p, service.Name); err != nil {
				return 0, err
			}
		}
		service := service.Folded()
		responses := known.reported(ctx, nil)
		var tables *requesttable.Tables
		if withRequests {
			requests, err := e.requestFacts(ctx, tx, caller, known, responses, service)
			if err != nil {
				return 0, err
			}
			tables = requesttable.Build(requests)
			responses = judge.WithExactCounts(responses, requests.Reports, service)
		}
		responses = known.judged(responses)
		facts, err := e.readFacts(tx, caller, responses, service)
		if err != nil {
			return 0, err
		}
		out = serviceFigures(facts, service)
		out.addPairs(facts, service)
		if out.Requests = tables; withRequests {
			out.Total = totalOf(facts.Pairs, latestStatuses(responses), service)
		}
		out.Problems = finding.CallProblems(findingsOf(e.listed(tx, facts), concerning(service)))

		balancers, err := e.loadBalancersOf(tx, caller, latestStatuses(responses), service)
		if len(balancers) > 0 {
			out.LoadBalancer = &balancers[0]
			out.Traffic.Add(&out.LoadBalancer.Traffic)
			out.Advice = calldiag.LoadBalancerAdvice(balancers)
		}
		isCalled := func(c calldiag.Call) bool { return c.Destination == service }
		out.Advice = append(out.Advice, calldiag.RollbackAdvice(facts, isCalled)...)
		return tx.LastIndex(state.TableChecks, state.TableConfigEntries), err
	})
	return out, meta, err
}

// totalOf returns the sum of the calls to a service, or nil if none are measured.
func totalOf(pairs []callstats.Counts, statuses judge.Statuses, service configentry.Service) *callstats.ServiceTraffic {
	all := slices.Concat(pairs, judge.LoadBalancerCounts(judge.Statuses{service: statuses[service]}))
	sum := sumTraffic(all, service.Partition, func(s configentry.Service) bool { return s.Folded() == service })
	if len(sum.Services) == 0 {
		return nil
	}
	return &sum.Services[0]
}

func serviceFigures(facts *calldiag.Facts, service configentry.Service) *ServiceFigures {
	out := &ServiceFigures{Instances: []InstanceFigures{}, Upstreams: listeners(facts, service)}
	revisions, subsets := map[string]*GroupFigures{}, map[string]*GroupFigures{}
	add := func(groups map[string]*GroupFigures, name string, t *callstats.Traffic) {
		if groups[name] == nil {
			groups[name] = &GroupFigures{Name: name}
		}
		groups[name].Instances++
		groups[name].Traffic.Add(t)
	}
	for name := range subsetFilters(facts.Service(service).Resolver) {
		subsets[name] = &GroupFigures{Name: name}
	}
	attempts := failedAttempts(facts, service)
	for _, s := range facts.Service(service).Sidecars {
		if !facts.Reader.Allowed(s.Scope, acl.NodeRead, s.Node) {
			continue
		}
		i := InstanceFigures{
			ID: cmp.Or(s.Proxy.DestinationServiceID, s.ID), ProxyID: s.ID, Node: s.Node, Task: s.Meta["task-id"], Revision: s.Revision(),
			Subsets: s.Subsets, Proxy: s.Status.Proxy, Healthy: s.Healthy, Traffic: s.Status.Inbound,
			FailedAttempts: s.Unanswered(attempts[s.Endpoint]), Zone: s.Zone, Draining: s.Draining,
		}
		if s.Status.LoadBalancer != nil {
			i.Traffic.Add(&s.Status.LoadBalancer.Traffic)
		}
		if i.Revision != "" {
			add(revisions, i.Revision, &i.Traffic)
		}
		for _, name := range i.Subsets {
			add(subsets, name, &i.Traffic)
		}
		out.Instances = append(out.Instances, i)
	}
	out.Revisions, out.Subsets = sortedGroups(revisions), sortedGroups(subsets)
	slices.SortStableFunc(out.Revisions, func(a, b GroupFigures) int { return len(a.Name) - len(b.Name) }) // 9 before 10
	return out
}

// failedAttempts returns the failed attempts of all callers at the instances of a service, by address.
func failedAttempts(facts *calldiag.Facts, service configentry.Service) map[string]uint64 {
	found := map[string]uint64{}
	for _, caller := range facts.Services {
		for _, p := range caller.Proxies() {
			for _, f := range p.Status.Failures {
				if f.Cause == callstats.Attempt && f.Upstream.Folded() == service {
					found[f.Address] += f.Failed
				}
			}
		}
	}
	return found
}

// addPairs adds the callers and upstreams with calls in the last hour, with the permissions of the map.
func (out *ServiceFigures) addPairs(facts *calldiag.Facts, service configentry.Service) {
	out.Callers, out.Called = []PairFigures{}, []PairFigures{}
	for i := range facts.Pairs {
		p := &facts.Pairs[i]
		if p.Destination.Folded() == service && facts.Reader.Allowed(p.Source.Scope, acl.ServiceRead, p.Source.Name) {
			out.Callers = append(out.Callers, newPairFigures(p.Source, &p.Traffic))
			out.Traffic.Add(&p.Traffic)
		}
		if p.Source.Folded() == service && mayReadCalls(facts.Reader, p.Destination) {
			out.Called = append(out.Called, newPairFigures(p.Destination, &p.Traffic))
		}
	}
	for _, list := range [][]PairFigures{out.Callers, out.Called} {
		slices.SortFunc(list, func(a, b PairFigures) int { return a.Service.Compare(b.Service) })
	}
}

func newPairFigures(other configentry.Service, t *callstats.Traffic) PairFigures {
	f := PairFigures{Service: other, Traffic: *t, Health: judge.Health(t)}
	if share, measured := judge.Success(t); measured {
		f.Success = &share
	}
	return f
}

func sortedGroups(groups map[string]*GroupFigures) []GroupFigures {
	out := []GroupFigures{}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		out = append(out, *groups[name])
	}
	return out
}

// listeners returns the addresses at which the instances of a service call their upstreams.
func listeners(facts *calldiag.Facts, service configentry.Service) []callstats.Listener {
	out := []callstats.Listener{}
	for _, s := range facts.Service(service).Sidecars {
		for i := range s.Proxy.Upstreams {
			u := &s.Proxy.Upstreams[i]
			address := calldiag.Address(u.LocalBindAddress, u.LocalBindPort, u.LocalBindSocketPath)
			l := callstats.Listener{Service: s.UpstreamService(u), Address: address}
			binds := u.LocalBindPort != 0 || u.LocalBindSocketPath != ""
			if binds && facts.Reader.Allowed(s.Scope, acl.NodeRead, s.Node) && !slices.Contains(out, l) {
				out = append(out, l)
			}
		}
	}
	slices.SortFunc(out, func(a, b callstats.Listener) int {
		return cmp.Or(a.Service.Compare(b.Service), cmp.Compare(a.Address, b.Address))
	})
	return out
}

// instances handles GET /v1/connect/instances/{service}.
func (a *API) instances(r *httpserver.Request) (any, error) {
	service := configentry.Service{Name: r.PathValue("service"), Scope: r.Scope}
	return r.Answer(a.Graph.Instances(r.Context(), r.Caller, a.Calls, service, r.Query.Has("requests"), r.Read))
}
