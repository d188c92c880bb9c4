package configapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ReadWorld is Intentions.World with what only the configuration of proxies shows.
type ReadWorld func(*state.Tx, acl.Caller, *observed.List) (*arrival.World, error)

// SourceWarnings returns warnings about the source address of calls, after a change of some entries. They are by operation.
type SourceWarnings func(before, after *state.Tx, w *arrival.World, entries []EntryName) ([]configentry.TxnMessage, error)

// tryTxn validates a transaction. It adds what the transaction does to calls to result, as far as the caller may read that.
func (a *API) tryTxn(ctx context.Context, caller acl.Caller, cmd fsm.ConfigEntryTxn, result *configentry.TxnResult) error {
	before := a.Entries.Store.Read()
	after, err := cmd.Try(before)
	if err != nil {
		return err
	}
	c := a.newChange(before, after)
	result.Warnings = append(result.Warnings, c.txnPathWarnings(caller, cmd.Ops)...)
	if !slices.ContainsFunc(cmd.Ops, changesIntentions) {
		return nil
	}
	var entries []EntryName
	for i, op := range cmd.Ops {
		kind, name := target(op)
		entries = append(entries, EntryName{Kind: kind, Service: name})
		texts := c.warnings(caller, kind, name)
		if kind == configentry.KindServiceIntentions {
			for _, call := range c.openedCalls(name) {
				texts = append(texts, call.String())
			}
		}
		for _, text := range texts {
			result.Warnings = append(result.Warnings, configentry.TxnMessage{OpIndex: i, What: text})
		}
	}

	result.Warnings = append(result.Warnings, a.txnStillAdmitting(ctx, caller, c, cmd.Ops)...)

	list, err := a.Observed(ctx)
	if err != nil {
		return err
	}
	old, err := a.ReadWorld(before, caller, list)
	if err != nil {
		return err
	}
	next, err := a.ReadWorld(after, caller, list)
	if err != nil {
		return err
	}
	old.ProxyKinds = a.proxyKindsIn(ctx, c)
	next.ProxyKinds = old.ProxyKinds
	addCalls(result, old, next, list, cmd.Ops)

	sources, err := a.SourceWarnings(before, after, next, entries)
	result.Warnings = append(result.Warnings, sources...)
	return cmp.Or(err, c.err, old.Err, next.Err)
}

// proxyKindsIn implements arrival.Facts.ProxyKinds. It sends requests to the other agents when it is first called.
func (a *API) proxyKindsIn(ctx context.Context, c *change) func(configentry.Service) []string {
	kinds := sync.OnceValue(func() ProxyKinds { return a.ProxyKinds(ctx) })
	return func(s configentry.Service) (all []string) {
		sidecars, err := c.before.ConnectInstances(nil, s.Scope, s.Name)
		c.err = cmp.Or(c.err, err)
		for _, i := range sidecars {
			all = append(all, kinds()(i))
		}
		return all
	}
}

// addCalls adds the difference of two worlds to result, and a warning for each reason why it may be incomplete.
func addCalls(result *configentry.TxnResult, before, after *arrival.World, list *observed.List, ops []fsm.ConfigEntryOp) {
	changes := arrival.Diff(before, after)
	denied, hidden := arrival.DeniedCalls(before, after)
	result.Denied = latestByPair(denied)
	bypasses := append(bypassWarnings(before, after, list, ops), bypassedDenials(before, after, list, ops)...)

	list.KeepGaps(func(to configentry.Service) bool {
		isChanged := slices.ContainsFunc(ops, func(op fsm.ConfigEntryOp) bool { return changesIntentionsOf(op, to) })
		return isChanged && after.Allowed(to.Scope, acl.IntentionRead, to.Name)
	})
	list.OldPaths = slices.DeleteFunc(list.OldPaths, func(p observed.OldPath) bool {
		fellBack := func(c arrival.Change) bool {
			return c.Effect == arrival.LosesFallback && c.Destination == p.Destination
		}
		return after.Rules(p.Destination).Lifts(p.Source) || slices.ContainsFunc(changes, fellBack)
	})
	calls := arrival.Warnings(changes, func(key arrival.EntryKey) int { return opFor(ops, key) })
	result.Warnings = slices.Concat(result.Warnings, calls, coverageWarnings(ops, list.Coverage, hidden), bypasses)
}

// bypassWarnings returns what passes the proxies of the services whose audit mode the operations end.
func bypassWarnings(before, after *arrival.World, list *observed.List, ops []fsm.ConfigEntryOp) (all []configentry.TxnMessage) {
	setsMode := func(op fsm.ConfigEntryOp) bool {
		kind, to := target(op)
		return kind == configentry.KindServiceIntentions && before.Rules(to).Audit != after.Rules(to).Audit
	}
	if !slices.ContainsFunc(ops, setsMode) {
		return nil
	}
	enforced := func(to configentry.Service) bool { return before.Rules(to).Audit && !after.Rules(to).Audit }
	found := after.Bypassing(list.OldPaths, enforced)
	var sockets []observed.Sockets
	for _, s := range list.Sockets {
		if enforced(s.Service) {
			sockets = append(sockets, after.Source(s.Service).Sockets)
		}
	}

	for _, b := range found.Bypasses {
		all = append(all, configentry.TxnMessage{OpIndex: opAbout(ops, b.Destination), What: b.String()})
	}
	first := slices.IndexFunc(ops, changesIntentions)
	for _, text := range (observed.Bypassing{WithoutNames: found.WithoutNames}).PastMesh(sockets) {
		all = append(all, configentry.TxnMessage{OpIndex: first, What: text})
	}
	if len(all) > 0 {
		all = append(all, configentry.TxnMessage{OpIndex: first, What: observed.OnlyMeshCalls})
	}
	return all
}

// bypassedDenials returns the callers that get an exact denial in audit mode, but call past the mesh, as most do early in a move.
func bypassedDenials(before, after *arrival.World, list *observed.List, ops []fsm.ConfigEntryOp) (all []configentry.TxnMessage) {
	withDenial := map[configentry.Service]bool{}
	for _, op := range ops {
		if kind, to := target(op); kind == configentry.KindServiceIntentions {
			rules := after.Rules(to)
			withDenial[to.Folded()] = rules.Audit && len(intention.ExactDenials(rules.Intentions)) > 0
		}
	}
	if !slices.Contains(slices.Collect(maps.Values(withDenial)), true) {
		return nil
	}

	for _, b := range after.Bypassing(list.OldPaths, func(to configentry.Service) bool { return withDenial[to] }).Bypasses {
		if after.Rules(b.Destination).Denies(b.Source) && !before.Rules(b.Destination).Denies(b.Source) {
			all = append(all, configentry.TxnMessage{OpIndex: opAbout(ops, b.Destination), What: b.String()})
		}
	}
	return all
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

// opFor returns the operation that changes an entry, or else one that may change the calls to its service.
func opFor(ops []fsm.ConfigEntryOp, key arrival.EntryKey) int {
	isEntry := func(op fsm.ConfigEntryOp) bool { return changesIntentions(op) && arrival.KeyOf(target(op)) == key }
	if i := slices.IndexFunc(ops, isEntry); i >= 0 {
		return i
	}
	return opAbout(ops, key.Service)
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
