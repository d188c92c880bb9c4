package trafficapi

import (
	"context"
	"slices"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Observed returns the calls to a destination, which may have wildcards, by destination and source. Calls need intention:read
// on their destination, like the intentions that name the same sources. hidden reports whether some were left out.
func (o *Observer) Observed(ctx context.Context, caller acl.Caller, to configentry.Service) (list *observed.List, hidden bool, err error) {
	caller.SkipCheck() // an empty list needs no permission
	if list, err = o.Record(ctx); err != nil {
		return nil, false, err
	}
	w, err := o.World(o.Store.Read(), caller, list)
	if err != nil {
		return nil, false, err
	}
	list.Bypassing = w.Bypassing(list.OldPaths, to.Covers)
	list.FallingBack = w.FallingBack()
	list.Calls = slices.DeleteFunc(list.Calls, func(c observed.Call) bool {
		if c.Destination.Partition != to.Partition {
			return true
		}
		readable, wanted := caller.Allowed(c.Destination.Scope, acl.IntentionRead, c.Destination.Name), to.Covers(c.Destination)
		if readable && (list.Since.IsZero() || c.First.Before(list.Since)) {
			list.Since = c.First
		}
		hidden = hidden || wanted && !readable
		return !wanted || !readable
	})
	slices.SortFunc(list.Calls, observed.Compare)
	list.KeepGaps(func(s configentry.Service) bool {
		return to.Covers(s) && caller.Allowed(s.Scope, acl.IntentionRead, s.Name)
	})
	hiddenCalls := keepSockets(list, caller, to)
	return list, hidden || hiddenCalls, nil
}

// Suggest returns the intentions that allow the calls of Observed. See intention.Suggest for overWildcardDeny.
func (o *Observer) Suggest(ctx context.Context, caller acl.Caller, to configentry.Service, overWildcardDeny bool) (
	out *intention.Suggestion, hidden bool, err error,
) {
	list, hidden, err := o.Observed(ctx, caller, to)
	if err != nil {
		return nil, false, err
	}
	tx, s := o.Store.Read(), intention.Suggest{OverWildcardDeny: overWildcardDeny}
	all := tenancy.Scope{Partition: to.Partition, Namespace: tenancy.Wildcard}
	if s.Stored, err = tx.ConfigEntries(nil, configentry.KindServiceIntentions, all); err != nil {
		return nil, false, err
	}
	if s.Effective, err = tx.AllIntentions(nil); err != nil {
		return nil, false, err
	}
	if out, err = s.For(list.Calls); err != nil {
		return nil, false, err
	}
	out.Coverage = list.Coverage
	out.Sockets = list.Sockets
	out.Unused = slices.DeleteFunc(out.Unused, func(i intention.Intention) bool {
		d := i.Destination() // calls that were left out may have used a wildcard
		return !to.Covers(d) || !caller.Allowed(d.Scope, acl.IntentionRead, d.Name) || hidden && d.Name == tenancy.Wildcard
	})
	return out, hidden, nil
}

// destinationOf returns the destination in the query, by default all services in the scope of the request.
func destinationOf(r *httpserver.Request) (configentry.Service, error) {
	if name := r.Query.Get("destination"); name != "" {
		return configapi.EndIn(r, "destination", name)
	}
	return configentry.Service{Name: tenancy.Wildcard, Scope: r.Scope}, nil
}

// observed handles GET /v1/connect/intentions/observed.
func (a *API) observed(r *httpserver.Request) (any, error) {
	to, err := destinationOf(r)
	if err != nil {
		return nil, err
	}
	list, hidden, err := a.Observer.Observed(r.Context(), r.Caller, to)
	return r.Answer(list, a.observedMeta(r, hidden), err)
}

// suggest handles GET /v1/connect/intentions/suggest.
func (a *API) suggest(r *httpserver.Request) (any, error) {
	to, err := destinationOf(r)
	if err != nil {
		return nil, err
	}
	out, hidden, err := a.Observer.Suggest(r.Context(), r.Caller, to, r.Query.Get("over-wildcard-deny") == "true")
	return r.Answer(out, a.observedMeta(r, hidden), err)
}

func (a *API) observedMeta(r *httpserver.Request, hidden bool) operation.Meta {
	index := max(1, a.Observer.Store.Read().LastIndex(state.TableObservedCalls, state.TableObservedLinks))
	return operation.Meta{Index: index, KnownLeader: true, FilteredByACLs: hidden && !r.Caller.Anonymous()}
}
