package configapi

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// tryTxn validates a transaction. It adds the observed calls that it would deny to result, as far as the caller may read them, and
// a warning for each reason why there may be more.
func (a *API) tryTxn(ctx context.Context, caller acl.Caller, cmd fsm.ConfigEntryTxn, result *configentry.TxnResult) error {
	before := a.Entries.Store.Read()
	after, err := cmd.Try(before)
	first := slices.IndexFunc(cmd.Ops, changesIntentions)
	if err != nil || first < 0 {
		return err
	}
	list, err := a.Observed(ctx)
	if err != nil {
		return err
	}
	r := rerouter{
		change: a.newChange(before, after), sidecars: map[configentry.Service][]sidecar{},
		kinds: sync.OnceValue(func() ProxyKinds { return a.ProxyKinds(ctx) }),
	}
	for i, op := range cmd.Ops {
		kind, name := target(op)
		for _, text := range r.warnings(caller, kind, name) {
			result.Warnings = append(result.Warnings, configentry.TxnMessage{OpIndex: i, What: text})
		}
		if kind == configentry.KindProxyDefaults {
			result.Warnings = append(result.Warnings, r.nameWarnings(caller, name, i)...)
		}
	}
	readable := func(s configentry.Service) bool { return caller.Allowed(s.Scope, acl.IntentionRead, s.Name) }
	hidden := false
	for _, c := range list.Calls {
		for _, denied := range r.denied(&c) {
			if readable(c.Destination) && readable(denied.Destination) {
				result.Denied = append(result.Denied, denied)
			} else {
				hidden = true
			}
		}
	}
	result.Denied = latestByPair(result.Denied)
	list.KeepGaps(func(to configentry.Service) bool {
		return readable(to) && slices.ContainsFunc(cmd.Ops, func(op fsm.ConfigEntryOp) bool { return changesIntentionsOf(op, to) })
	})
	list.OldPaths = slices.DeleteFunc(list.OldPaths, func(p observed.OldPath) bool { return r.rulesOf(after, p.Destination).Audit })
	warnings := list.Warnings()
	if hidden {
		warnings = append(warnings, "Some calls are hidden: the token cannot read the intentions of their destinations.")
	}
	for _, text := range warnings {
		text = "The change may deny more calls than listed. " + text
		result.Warnings = append(result.Warnings, configentry.TxnMessage{OpIndex: first, What: text})
	}
	return r.err
}

// latestByPair sorts calls by destination and source. If several routes lead a source to a destination, its latest calls remain.
func latestByPair(calls []configentry.DeniedCall) []configentry.DeniedCall {
	slices.SortFunc(calls, func(a, b configentry.DeniedCall) int {
		return cmp.Or(a.Destination.Compare(b.Destination), a.Source.Compare(b.Source), b.Last.Compare(a.Last), cmp.Compare(b.Count, a.Count))
	})
	return slices.CompactFunc(calls, func(a, b configentry.DeniedCall) bool { return a.Source == b.Source && a.Destination == b.Destination })
}

// newlyDenied reports whether next denies calls of a pair that old lets through, or may do so.
func newlyDenied(c *observed.Call, old, next *DestinationRules) (configentry.DeniedCall, bool) {
	f := next.Forecast(c)
	if next.Audit || f.Denies == observed.None {
		return configentry.DeniedCall{}, false
	}
	if was := old.Decide(c.Source); !old.Audit && !was.Allowed {
		allDenied := !was.ByRequest() || old.unparsed || c.ToBuiltInProxy() && c.Decision == observed.Denied
		if allDenied || !next.unparsed && old.RequestRules(was) == next.RequestRules(next.Decide(c.Source)) {
			return configentry.DeniedCall{}, false
		}
	}
	return configentry.DeniedCall{
		Source: c.Source, Destination: c.Destination, Count: c.Count, Last: c.Last,
		Partly: f.Denies != observed.All, Unknown: f.Denies == observed.Unknown, Checked: f.Checked, Denied: f.Denied,
	}, true
}

// target returns the kind and the name of the entry that op changes.
func target(op fsm.ConfigEntryOp) (configentry.Kind, configentry.Service) {
	switch {
	case op.Set != nil:
		return op.Set.Entry.Kind, op.Set.Entry.Destination()
	case op.Delete != nil:
		return op.Delete.Kind, configentry.Service{Name: op.Delete.Name, Scope: op.Delete.Scope}
	}
	return "", configentry.Service{}
}

func changesIntentions(op fsm.ConfigEntryOp) bool {
	_, entry := target(op)
	return changesIntentionsOf(op, entry)
}

// changesIntentionsOf reports whether op may change the decision about a call to a destination.
func changesIntentionsOf(op fsm.ConfigEntryOp, to configentry.Service) bool {
	kind, entry := target(op)
	switch kind {
	case configentry.KindSamenessGroup, configentry.KindJWTProvider, configentry.KindMesh, configentry.KindProxyDefaults:
		entry.Name, entry.Namespace = tenancy.Wildcard, tenancy.Wildcard
	case configentry.KindServiceIntentions, configentry.KindServiceDefaults:
	case configentry.KindServiceRouter, configentry.KindServiceSplitter, configentry.KindServiceResolver:
	default:
		return false
	}
	return entry.Covers(to)
}
