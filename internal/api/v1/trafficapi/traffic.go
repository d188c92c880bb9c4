package trafficapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Traffic is the sum of the calls to all services of a partition that the caller may read, with those of load balancers.
type Traffic struct {
	callstats.Traffic            // of the last minute; without Seconds, no proxy has measured calls
	Denied            uint64     // calls that proxies denied in the last hour
	Unmeasured        int        // pairs of services with calls in the last hour whose proxies measure nothing
	Failing           []Failures // the services with the most errors in the last minute
	Hidden            bool       // there are calls that the caller may not read
	Silent            []string   // agents that the caller may read and that did not return their counters in time

	Services []callstats.ServiceTraffic `json:",omitempty"` // of the last minute, by name; only with ?services

	LoadBalancers []loadbalancer.Calls `json:",omitempty"` // their part of the traffic, by called service; only with ?services
}

// Failures are the errors of calls to a service.
type Failures struct {
	configentry.Service
	Errors, Calls uint64 // the numbers of failed calls and of all calls
}

// maxFailing is the maximum number of services in Traffic.Failing.
const maxFailing = 5

// Traffic returns the traffic of a partition. Calls need service:read and intention:read on
// the called service.
func (e Graph) Traffic(ctx context.Context, caller acl.Caller, known *Calls, partition string, r operation.Read) (*Traffic, operation.Meta, error) {
	caller.SkipCheck() // the sum of nothing needs no permission
	r.MinIndex = 0
	var out *Traffic
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		responses := known.OfAgents(ctx)
		figures, silent := known.mergeFor(caller, partition, responses)
		statuses := latestStatuses(responses)
		figures = append(figures, judge.LoadBalancerCounts(statuses)...)
		out = sumTraffic(figures, partition, func(s configentry.Service) bool { return mayReadCalls(caller, s) })
		out.Silent = silent
		var err error
		out.LoadBalancers, err = e.loadBalancersIn(tx, caller, allNamespaces(partition), statuses)
		return tx.LastIndex(state.TableConfigEntries), err
	})
	return out, meta, err
}

func sumTraffic(figures []callstats.Counts, partition string, mayRead func(configentry.Service) bool) *Traffic {
	out := &Traffic{Failing: []Failures{}}
	services := map[configentry.Service]*callstats.ServiceTraffic{}
	for i := range figures {
		f := &figures[i]
		if f.Destination.Partition != partition {
			continue
		}
		if !mayRead(f.Destination) {
			out.Hidden = true
			continue
		}
		out.Denied += f.Denied
		if f.Traffic.Seconds == 0 {
			if f.Made+f.Allowed > 0 {
				out.Unmeasured++
			}
			continue
		}
		out.Traffic.Add(&f.Traffic)
		to := f.Destination.Folded()
		if services[to] == nil {
			services[to] = &callstats.ServiceTraffic{Service: f.Destination}
		}
		services[to].Add(&f.Traffic)
		services[to].Health = services[to].Health.Worse(judge.Health(&f.Traffic))
	}
	for _, s := range services {
		out.Services = append(out.Services, *s)
		if s.Errors > 0 {
			out.Failing = append(out.Failing, Failures{s.Service, s.Errors, s.Requests + s.Connections})
		}
	}
	slices.SortFunc(out.Services, func(a, b callstats.ServiceTraffic) int { return a.Compare(b.Service) })
	slices.SortFunc(out.Failing, func(a, b Failures) int {
		return cmp.Or(cmp.Compare(b.Errors, a.Errors), a.Service.Compare(b.Service))
	})
	out.Failing = out.Failing[:min(len(out.Failing), maxFailing)]
	return out
}

// traffic handles GET /v1/connect/traffic.
func (a *API) traffic(r *httpserver.Request) (any, error) {
	sum, meta, err := a.Graph.Traffic(r.Context(), r.Caller, a.Calls, r.Scope.Partition, r.Read)
	if err == nil && !r.Query.Has("services") {
		sum.Services = nil
		sum.LoadBalancers = nil
	}
	return r.Answer(sum, meta, err)
}
