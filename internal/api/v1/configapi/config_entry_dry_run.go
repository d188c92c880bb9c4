package configapi

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// DryRun is a transaction that has been tried.
type DryRun struct {
	Before, After *state.Tx
	Entries       []EntryName // by operation; zero for one that changes nothing
	Observed      *observed.List
}

// CallWarnings returns warnings for the allowed and observed calls that would not arrive after a transaction, or would arrive differently.
type CallWarnings func(acl.Caller, DryRun) ([]configentry.TxnMessage, error)

// tryTxn validates a transaction. It adds the observed calls that it would deny to result, as far as the caller may read them, and
// a warning for each reason why there may be more.
func (a *API) tryTxn(ctx context.Context, caller acl.Caller, cmd fsm.ConfigEntryTxn, result *configentry.TxnResult) error {
	before := a.Entries.Store.Read()
	after, err := cmd.Try(before)
	if err != nil {
		return err
	}
	result.Warnings = append(result.Warnings, a.newChange(before, after).txnPathWarnings(caller, cmd.Ops)...)
	if !slices.ContainsFunc(cmd.Ops, changesIntentions) {
		return nil
	}
	list, err := a.Observed(ctx)
	if err != nil {
		return err
	}
	r := rerouter{
		change: a.newChange(before, after), sidecars: map[configentry.Service][]sidecar{},
		kinds: sync.OnceValue(func() ProxyKinds { return a.ProxyKinds(ctx) }),
	}
	run := DryRun{Before: before, After: after, Observed: list}
	for i, op := range cmd.Ops {
		kind, name := target(op)
		run.Entries = append(run.Entries, EntryName{Kind: kind, Service: name})
		for _, text := range r.warnings(caller, kind, name) {
			result.Warnings = append(result.Warnings, configentry.TxnMessage{OpIndex: i, What: text})
		}
		if kind == configentry.KindServiceIntentions {
			for _, call := range r.openedCalls(name) {
				result.Warnings = append(result.Warnings, configentry.TxnMessage{OpIndex: i, What: call.String()})
			}
		}
		if kind == configentry.KindProxyDefaults {
			result.Warnings = append(result.Warnings, r.nameWarnings(caller, name.Partition, list, i)...)
		}
	}
	denials, deniedCalls := r.addressDenials(caller, run)
	result.Warnings = append(result.Warnings, denials...)
	result.Denied = deniedCalls
	if a.CallWarnings != nil {
		calls, err := a.CallWarnings(caller, run)
		if err != nil {
			return err
		}
		result.Warnings = append(result.Warnings, calls...)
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
	bypasses := r.bypassWarnings(caller, list, cmd.Ops)
	list.KeepGaps(func(to configentry.Service) bool {
		return readable(to) && slices.ContainsFunc(cmd.Ops, func(op fsm.ConfigEntryOp) bool { return changesIntentionsOf(op, to) })
	})
	list.OldPaths = slices.DeleteFunc(list.OldPaths, func(p observed.OldPath) bool { return r.rulesOf(after, p.Destination).Audit })
	lost, absent := r.fallbackWarnings(caller, func(to configentry.Service) int { return opAbout(cmd.Ops, to) })
	list.OldPaths = slices.DeleteFunc(list.OldPaths, func(p observed.OldPath) bool { return slices.Contains(absent, p.Destination) })
	result.Warnings = slices.Concat(result.Warnings, lost, coverageWarnings(cmd.Ops, list.Coverage, hidden), bypasses)
	return r.err
}

// coverageWarnings returns the reasons why calls may be missing, each at the operation for its destination.
func coverageWarnings(ops []fsm.ConfigEntryOp, c observed.Coverage, hidden bool) (all []configentry.TxnMessage) {
	parts, first := make([]observed.Coverage, len(ops)), slices.IndexFunc(ops, changesIntentions)
	parts[first].Silent = c.Silent
	for _, g := range c.Gaps {
		part := &parts[opAbout(ops, g.Destination)]
		part.Gaps = append(part.Gaps, g)
	}
	silent := -1 // tasks that cannot report share one warning, since it names no destination
	for _, p := range c.OldPaths {
		i := opAbout(ops, p.Destination)
		if p.Unknown > 0 {
			if silent < 0 {
				silent = i
			}
			parts[silent].OldPaths = append(parts[silent].OldPaths, observed.OldPath{Source: p.Source, Unknown: p.Unknown})
		}
		p.Unknown = 0
		parts[i].OldPaths = append(parts[i].OldPaths, p)
	}
	for i, part := range parts {
		warnings := part.Warnings()
		if hidden && i == first {
			warnings = append(warnings, "Some calls are hidden: the token cannot read the intentions of their destinations.")
		}
		for _, text := range warnings {
			all = append(all, configentry.TxnMessage{OpIndex: i, What: "The change may deny more calls than listed. " + text})
		}
	}
	return all
}

// opAbout returns the operation that a warning about a destination belongs to: preferably that of its most specific intentions.
func opAbout(ops []fsm.ConfigEntryOp, to configentry.Service) int {
	best, covered := -1, configentry.Service{}
	for i, op := range ops {
		if kind, entry := target(op); kind == configentry.KindServiceIntentions && entry.Covers(to) && (best < 0 || covered.Covers(entry)) {
			best, covered = i, entry
		}
	}
	if best < 0 {
		best = slices.IndexFunc(ops, func(op fsm.ConfigEntryOp) bool { return changesIntentionsOf(op, to) })
	}
	return max(best, slices.IndexFunc(ops, changesIntentions))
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
