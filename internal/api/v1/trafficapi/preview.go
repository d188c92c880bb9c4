package trafficapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// Preview has the calls that intentions allow now, and would deny after a change.
type Preview struct {
	Calls  []DeniedCall  // by destination and source
	Hidden bool          // there are others, which the caller may not read
	Silent []string      // agents that the caller may read and that did not return their counters in time
	Gaps   observed.Gaps `json:",omitempty"` // destinations with calls whose pair was not recorded
}

// DeniedCall is a pair of services whose calls a change would deny.
type DeniedCall struct {
	callstats.Pair
	Calls  uint64    // in the last hour
	Last   time.Time // time of the last call
	Partly bool      `json:",omitempty"` // permissions for requests would decide
	Audit  bool      `json:",omitempty"` // the calls are let through for as long as the destination is in audit mode
	// Checked are the requests that were checked against the permissions in audit mode, and Denied those that they deny.
	Checked, Denied uint64 `json:",omitempty"`

	stored    *observed.Call // may be nil
	wouldDeny bool           // in the last hour, requests were checked that would be denied
}

// previewAction is a change: the action for an intention, its deletion, or the end of audit mode for a destination.
type previewAction string

const (
	previewAllow                 = previewAction(configentry.Allow)
	previewDeny                  = previewAction(configentry.Deny)
	previewDelete  previewAction = "delete"
	previewEnforce previewAction = "enforce"
)

// previewChange returns the effect of a change on the calls of the last hour and on the observed ones. It needs intention:read
// on the destination, and omits calls that are not on the caller's map.
func (a *API) previewChange(ctx context.Context, caller acl.Caller, req configapi.IntentionRead, action previewAction) (*Preview, error) {
	var out *Preview
	req.MinIndex = 0
	_, err := a.Graph.Block(ctx, caller, req.Read, func(caller acl.Caller, tx *state.Tx, _ memdb.WatchSet) (uint64, error) {
		if err := caller.Require(req.Destination.Scope, acl.IntentionRead, req.Destination.Name); err != nil {
			return 0, err
		}
		changed, err := changedIntentions(tx, req, action)
		if err != nil {
			return 0, err
		}
		figures, silent := a.Calls.mergeFor(caller, req.Destination.Partition, a.Calls.OfAgents(ctx))
		calls, err := a.liveCalls(tx, figures, req.Destination)
		if err != nil {
			return 0, err
		}
		out = &Preview{Calls: []DeniedCall{}, Silent: silent}
		if out.Gaps, err = a.storedGaps(tx, caller, req.Destination); err != nil {
			return 0, err
		}
		for _, c := range calls {
			entries, _, err := tx.IntentionsTo(nil, c.Destination.Scope, c.Destination.Name)
			if err != nil {
				return 0, err
			}
			rules, audit := intention.All(entries...), configentry.Audits(entries, c.Destination)
			before := intention.Evaluate(c.Source, c.Destination, rules, a.Graph.DefaultAllow())
			others := slices.DeleteFunc(slices.Clone(rules), func(r intention.Intention) bool { // before points into rules
				return r.Destination().Folded() == req.Destination.Folded()
			})
			after := intention.Evaluate(c.Source, c.Destination, append(others, changed...), a.Graph.DefaultAllow())
			c.Partly = after.ByRequest()
			c.Audit = after.InMode(audit && action != previewEnforce).Audit
			if before.InMode(audit).Audit && !c.Audit {
				before = intention.Decision{Allowed: true}
				if after.Allowed, err = a.addForecast(tx, &c, after); err != nil {
					return 0, err
				}
			}
			switch {
			case !deniesMore(before, after):
			case mayReadCalls(caller, c.Destination) && caller.Allowed(c.Source.Scope, acl.ServiceRead, c.Source.Name):
				out.Calls = append(out.Calls, c)
			default:
				out.Hidden = true
			}
		}
		return 1, nil
	})
	return out, err
}

// addForecast adds to c what is known about its requests if d is enforced, and reports whether all are allowed.
func (a *API) addForecast(tx *state.Tx, c *DeniedCall, d intention.Decision) (allowed bool, err error) {
	if !d.ByRequest() || c.stored == nil {
		return d.Allowed, nil
	}
	rules, err := a.Graph.RulesOf(tx, c.stored.Destination)
	if err != nil {
		return false, err
	}
	f := rules.Forecast(c.stored)
	c.Partly, c.Checked, c.Denied = f.Denies != observed.All, f.Checked, f.Denied
	return f.Denies == observed.None && !c.wouldDeny, nil // the row may be a minute old
}

// storedGaps returns the gaps in the calls to a destination that the caller may read.
func (a *API) storedGaps(tx *state.Tx, caller acl.Caller, to configentry.Service) (observed.Gaps, error) {
	gaps, err := tx.ObservedGaps()
	c := observed.Coverage{Gaps: gaps.Since(a.oldestCall())}
	c.KeepGaps(func(s configentry.Service) bool { return to.Covers(s) && mayReadCalls(caller, s) })
	return c.Gaps, err
}

// oldestCall returns the time before which observed calls have expired.
func (a *API) oldestCall() time.Time {
	return a.Graph.Time().Add(-cmp.Or(a.Observer.Retention, observed.DefaultRetention))
}

// liveCalls returns the pairs in figures and the observed pairs that call a destination, by destination and source.
func (a *API) liveCalls(tx *state.Tx, figures []callstats.Counts, to configentry.Service) (calls []DeniedCall, err error) {
	stored, err := tx.ObservedCalls()
	if err != nil {
		return nil, err
	}
	oldest, rows := a.oldestCall(), map[callstats.Pair]*observed.Call{}
	for _, c := range stored {
		if !c.Last.Before(oldest) {
			pair := callstats.Pair{Source: c.Source, Destination: c.Destination}
			figures, rows[pair] = append(figures, callstats.Counts{Pair: pair, Last: c.Last}), c
		}
	}
	for _, f := range callstats.Merge(figures) {
		if f.Destination.Peer == "" && to.Covers(f.Destination) {
			checks := f.Checks.Sum()
			calls = append(calls, DeniedCall{
				Pair: f.Pair, Calls: max(f.Allowed, f.Made, checks.Requests), Last: f.Last,
				stored: rows[callstats.Pair{Source: f.Source.Folded(), Destination: f.Destination.Folded()}], wouldDeny: checks.Denied > 0,
			})
		}
	}
	slices.SortFunc(calls, func(a, b DeniedCall) int {
		return cmp.Or(a.Destination.Compare(b.Destination), a.Source.Compare(b.Source))
	})
	return calls, nil
}

// changedIntentions returns the intentions of the destination's entry after the change.
func changedIntentions(tx *state.Tx, req configapi.IntentionRead, action previewAction) ([]intention.Intention, error) {
	to := req.Destination
	entry, _, err := tx.ConfigEntry(nil, configentry.KindServiceIntentions, to.Scope, to.Name)
	if err != nil {
		return nil, err
	}
	from := req.Source.AsSource(to, req.SamenessGroup)
	switch old := entry.Source(from); {
	case action == previewAllow || action == previewDeny:
		source := configentry.Source{
			Name: from.Name, Peer: from.Peer, Partition: from.Partition, Namespace: from.Namespace, SamenessGroup: req.SamenessGroup,
			Action: configentry.Action(action),
		}
		if req.SamenessGroup != "" {
			source.Partition = ""
		}
		entry = entry.WithSource(to, source, old)
		if err := entry.Normalize(); err != nil {
			return nil, err
		}
	case action == previewDelete && old != nil:
		entry = entry.WithoutSource(from)
	}
	if entry == nil {
		return nil, nil
	}
	if entry, _, err = tx.WithGroupMembers(nil, entry, 0); err != nil {
		return nil, err
	}
	return intention.All(entry), nil
}

// deniesMore reports whether after may deny a request that before allows.
func deniesMore(before, after intention.Decision) bool {
	if before.ByRequest() && after.ByRequest() {
		return before.By.String() != after.By.String()
	}
	return (before.Allowed || before.ByRequest()) && !after.Allowed
}

// preview handles GET /v1/connect/intentions/preview.
func (a *API) preview(r *httpserver.Request) (any, error) {
	req := configapi.IntentionRead{Read: r.Read}
	var err error
	action := previewAction(r.Query.Get("action"))
	switch action {
	case previewAllow, previewDeny, previewDelete:
		req, err = configapi.ExactPair(r)
	case previewEnforce:
		req.Destination, err = configapi.EndIn(r, "destination", r.Query.Get("destination"))
	default:
		err = errs.Errorf(errs.Invalid, `action must be "allow", "deny", "delete" or "enforce", not %q`, action)
	}
	if err != nil {
		return nil, err
	}
	return a.previewChange(r.Context(), r.Caller, req, action)
}
