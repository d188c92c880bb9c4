package trafficapi

import (
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Findings returns the problems with calls from and to the services of a partition or of all ("*"), in the order of finding.Compare.
// A problem needs service:read on both services, and intention:read on the called one. For one partition, its advice follows.
func (a *API) Findings(ctx context.Context, caller acl.Caller, tx *state.Tx, partition string) ([]finding.Finding, error) {
	responses := a.Calls.Current(ctx)
	facts, err := a.Graph.readFacts(tx, caller, responses)
	inPartition := func(s configentry.Service) bool { return partition == tenancy.Wildcard || s.Partition == partition }
	found := findingsOf(calldiag.Findings(facts), inPartition)
	if err != nil || partition == tenancy.Wildcard {
		return found, err
	}
	balancers, err := a.Graph.loadBalancersIn(tx, caller, allNamespaces(partition), latestStatuses(responses))
	return slices.Concat(found, calldiag.LoadBalancerAdvice(balancers), partitionAdvice(facts, partition, found)), err
}

// findingsOf returns the problems of which wanted accepts a called service or the source.
func findingsOf(all []finding.Finding, wanted func(configentry.Service) bool) []finding.Finding {
	return slices.DeleteFunc(all, func(f finding.Finding) bool {
		return !slices.ContainsFunc(f.Called(), wanted) && (f.Source.Name == "" || !wanted(f.Source))
	})
}

// Explain returns the problems with calls to targets, from source and from the gateways between them, and what else the proxies of
// source report. The subject of each problem is one of the targets, or the source or a gateway whose proxy lacks a resource, or whose
// errors a target may cause. Of a load balancer's calls it has only errors. The last target is the service that source calls. The advice
// for these calls follows the problems.
func (a *API) Explain(ctx context.Context, caller acl.Caller, source configentry.Service, targets, gateways []configentry.Service,
) ([]finding.Finding, calldiag.Evidence, error) {
	source = source.Folded()
	tx, responses := a.Graph.Store.Latest(), a.Calls.Current(ctx)
	facts, err := a.Graph.readFacts(tx, caller, responses, append(slices.Clone(targets), source)...)
	if err != nil {
		return nil, calldiag.Evidence{}, err
	}
	found := []finding.Finding{}
	for _, f := range a.Graph.listed(tx, facts) {
		if f.LoadBalancer && f.Severity != finding.Error {
			continue
		}
		fromSource := f.Source.Name == "" || f.Source == source || concerning(gateways...)(f.Source)
		exhausted := f.Cause == finding.ProxyOutOfFiles.Definition().Cause || f.Cause == finding.ProxyOutOfPorts.Definition().Cause
		starved := exhausted || f.ID().Code == finding.CallerStarved
		suspectsTarget := slices.ContainsFunc(f.Suspects, concerning(targets...))
		if i := slices.IndexFunc(f.Called(), concerning(targets...)); i >= 0 && fromSource {
			f.Subject, f.Services = finding.OfService(f.Called()[i]), nil
			found = append(found, f)
		} else if (starved || suspectsTarget) && (f.Service() == source || concerning(gateways...)(f.Service())) {
			found = append(found, f)
		}
	}
	found = append(found, callAdvice(facts, source, targets, found)...)
	evidence := facts.EvidenceOf(source, targets)
	evidence.Upstreams = listeners(facts, source)
	balancers, err := a.Graph.loadBalancersOf(tx, caller, latestStatuses(responses), targets...)
	return append(found, calldiag.LoadBalancerAdvice(balancers)...), evidence, err
}

// listed returns the findings about calls as the overview has them. Findings does not use it, since it supplies the tracker and the view.
func (e Graph) listed(tx *state.Tx, facts *calldiag.Facts) []finding.Finding {
	found := calldiag.Findings(facts)
	if e.Complete == nil {
		return found
	}
	return e.Complete(facts.Reader, tx, found)
}

// ProxyKinds returns which proxy each sidecar has last reported to be.
func (a *API) ProxyKinds(ctx context.Context) configapi.ProxyKinds {
	statuses := latestStatuses(a.Calls.Current(ctx))
	return func(i *catalog.Instance) string {
		service := configentry.Service{Name: i.Proxy.DestinationServiceName, Scope: i.Scope}.Folded()
		if known := statuses[service][keyOf(i)]; known != nil {
			return known.Status.Proxy
		}
		return ""
	}
}

func concerning(services ...configentry.Service) func(configentry.Service) bool {
	return func(s configentry.Service) bool {
		return slices.ContainsFunc(services, func(o configentry.Service) bool { return o.Folded() == s })
	}
}

// problems handles GET /v1/connect/problems.
func (a *API) problems(r *httpserver.Request) (any, error) {
	wanted := func(s configentry.Service) bool { return s.Partition == r.Scope.Partition }
	if name := r.Query.Get("service"); name != "" {
		wanted = concerning(configentry.Service{Name: name, Scope: r.Scope})
	}
	found, meta, err := a.Problems(r.Context(), r.Caller, wanted, r.Read)
	if !r.Query.Has("effects") {
		found = finding.FoldCallProblems(found)
	}
	return r.Answer(found, meta, err)
}

// Problems is Findings for the services that wanted accepts, by their names in lower case.
func (a *API) Problems(ctx context.Context, caller acl.Caller, wanted func(configentry.Service) bool, r operation.Read,
) (found []finding.CallProblem, meta operation.Meta, err error) {
	caller.SkipCheck() // an empty list needs no permission
	r.MinIndex = 0
	meta, err = a.Graph.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		facts, err := a.Graph.readFacts(tx, caller, a.Calls.Current(ctx))
		found = finding.CallProblems(findingsOf(a.Graph.listed(tx, facts), wanted))
		return tx.LastIndex(state.TableChecks, state.TableConfigEntries), err
	})
	return found, meta, err
}
