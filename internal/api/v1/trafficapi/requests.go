package trafficapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/calldiag"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/diagnosis/requesttable"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/requeststats"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Requests returns the statuses and the failing requests of a service. It needs service:read and intention:read; see mayReadPaths.
func (e Graph) Requests(ctx context.Context, caller acl.Caller, known *Calls, service configentry.Service, r operation.Read,
) (*requesttable.Tables, operation.Meta, error) {
	r.MinIndex = 0
	var out *requesttable.Tables
	meta, err := e.Block(ctx, caller, r, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		for _, p := range []acl.Permission{acl.ServiceRead, acl.IntentionRead} {
			if err := caller.Require(service.Scope, p, service.Name); err != nil {
				return 0, err
			}
		}
		facts, err := e.requestFacts(ctx, tx, caller, known, known.reported(ctx, nil), service.Folded())
		if err != nil {
			return 0, err
		}
		out = requesttable.Build(facts)
		return tx.LastIndex(state.TableConfigEntries), nil
	})
	return out, meta, err
}

// mayReadPaths reports whether a caller who may view a service may also read its paths. Every task may view all services, so a token
// that can register another service or a node needs more: operator:read, which the roles of people have. So does the anonymous token,
// which any task can use.
func mayReadPaths(caller acl.Caller, service configentry.Service) bool {
	a := caller.Authorizer
	mayBeTask := caller.Anonymous() || a.AllowedSome(acl.ServiceWrite) || a.AllowedSome(acl.NodeWrite)
	return !mayBeTask || caller.Allowed(service.Scope, acl.OperatorRead, "") || caller.Allowed(service.Scope, acl.ServiceWrite, service.Name)
}

// requestFacts returns the facts about a service. The request for the responses has made client agents send their reports.
func (e Graph) requestFacts(ctx context.Context, tx *state.Tx, caller acl.Caller, known *Calls, responses []callstats.AgentCounts,
	service configentry.Service,
) (*requesttable.Facts, error) {
	r := &factReader{tx: tx, statuses: latestStatuses(responses)}
	called := &calldiag.Service{}
	r.addProxies(service, called)

	f := &requesttable.Facts{Now: e.Time(), Service: service, Reader: caller, MayReadPaths: mayReadPaths(caller, service)}
	if e.Changes != nil {
		f.Abandons = e.Changes.Usual(f.Now)[service].ExcusesAbandoned()
	}
	declared, err := configapi.Declarations(tx)
	r.check(err)
	if d := declared.Of(service); d.Expected != 0 || d.ExcusesErrors() {
		f.ExpectedBy = d.EntryNames()
	}
	f.Reports, f.Complete = known.requestsTo(ctx, service)
	for i := range f.Reports { // 0.7.0 requires this: its servers also return the calls to services such as v1.api for api
		k := &f.Reports[i]
		k.Outbound = slices.DeleteFunc(k.Outbound, func(u requeststats.Upstream) bool { return u.Service.Folded() != service })
	}
	f.PathsOn = r.pathsOn(service)
	f.PathsOnByDefault = r.recordsPaths(plainSidecar(service))
	addSidecars(f, called.Sidecars)
	f.Callers = slices.DeleteFunc(mergeFigures(responses), func(c callstats.Counts) bool { return c.Destination.Folded() != service })
	return f, r.err
}

// addSidecars adds the registered sidecars with their reports.
func addSidecars(f *requesttable.Facts, sidecars []*calldiag.Proxy) {
	reports := map[judge.ProxyKey]*requeststats.Known{}
	for i := range f.Reports {
		if k := &f.Reports[i]; k.Service == f.Service {
			reports[judge.ProxyKey{Node: tenancy.Fold(k.Node), ID: k.ID}] = k
		}
	}
	for _, p := range sidecars {
		report := reports[keyOf(p.Instance)]
		if report != nil {
			identify(report, p)
		}
		f.Sidecars = append(f.Sidecars, requesttable.Sidecar{Status: p.Status, Report: report})
	}
}

// Requests is Graph.Requests with the reports that this server knows.
func (a *API) Requests(ctx context.Context, caller acl.Caller, service configentry.Service, r operation.Read,
) (*requesttable.Tables, error) {
	tables, _, err := a.Graph.Requests(ctx, caller, a.Calls, service, r)
	return tables, err
}

// pathsOn reports whether the setting for paths is on for one of a service's sidecars. Without any, the default decides.
func (r *factReader) pathsOn(service configentry.Service) bool {
	instances, err := r.tx.ConnectInstances(nil, service.Scope, service.Name)
	r.check(err)

	hasSidecar := false
	for _, i := range instances {
		if i.Kind != catalog.KindConnectProxy {
			continue
		}
		if r.recordsPaths(i.Service) {
			return true
		}
		hasSidecar = true
	}
	return !hasSidecar && r.recordsPaths(plainSidecar(service))
}

// plainSidecar returns a sidecar of a service without settings of its own.
func plainSidecar(service configentry.Service) catalog.Service {
	return catalog.Service{Kind: catalog.KindConnectProxy, Scope: service.Scope, Proxy: catalog.Proxy{DestinationServiceName: service.Name}}
}

// recordsPaths reports whether the setting for paths is on in the configuration that a sidecar gets.
func (r *factReader) recordsPaths(sidecar catalog.Service) bool {
	entries := func(kind configentry.Kind, scope tenancy.Scope, name string) (*configentry.Entry, error) {
		return cmp.Or(r.entry(kind, configentry.Service{Name: name, Scope: scope}), &configentry.Entry{}), nil
	}
	merged, err := proxycfg.WithDefaults(sidecar, entries, func(configentry.Service) bool { return false })
	r.check(err)
	return envoyconfig.RequestPathsEnabled(merged.Proxy.Config)
}

// deleteUnwantedPaths deletes the paths of stopped tasks once the setting is off. Running tasks delete their own.
func (e Graph) deleteUnwantedPaths(known *Calls) {
	r := &factReader{tx: e.Store.Read()}
	known.History.DeletePaths(func(service configentry.Service) bool { return !r.pathsOn(service) && r.err == nil })
}

// requests handles GET /v1/connect/requests/{service}.
func (a *API) requests(r *httpserver.Request) (any, error) {
	service := configentry.Service{Name: r.PathValue("service"), Scope: r.Scope}
	return r.Answer(a.Graph.Requests(r.Context(), r.Caller, a.Calls, service, r.Read))
}
