package configapi

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Bypassing returns the services that call the selected destinations past the mesh, or would do so. list is an unfiltered one, and the
// destinations need intention:read.
func (e *Intentions) Bypassing(tx *state.Tx, caller acl.Caller, list *observed.List, selected func(configentry.Service) bool) (
	found observed.Bypassing, err error,
) {
	c := &change{before: tx, after: tx, intentions: e}
	wanted := func(to configentry.Service) bool {
		return selected(to) && caller.Allowed(to.Scope, acl.IntentionRead, to.Name)
	}
	for _, source := range c.callers(list.Sockets) {
		bypasses := bypassesOf(source, list, wanted)
		if !mayReadSockets(caller, source.Service) {
			for _, b := range bypasses {
				found.Bypasses = append(found.Bypasses, observed.Bypass{Destination: b.Destination, Last: b.Last})
			}
			continue
		}
		found.Bypasses = append(found.Bypasses, bypasses...)
		if len(bypasses) == 0 && lacksMovingName(source, wanted) {
			found.WithoutNames = append(found.WithoutNames, source.Service)
		}
	}

	slices.SortFunc(found.Bypasses, func(a, b observed.Bypass) int {
		return cmp.Or(a.Destination.Compare(b.Destination), a.Source.Compare(b.Source), b.Last.Compare(a.Last))
	})
	found.Bypasses = slices.CompactFunc(found.Bypasses, func(a, b observed.Bypass) bool {
		return a.Destination == b.Destination && a.Source == b.Source
	})
	return found, c.err
}

func mayReadSockets(caller acl.Caller, s configentry.Service) bool {
	return caller.Allowed(s.Scope, acl.IntentionRead, s.Name) && caller.Allowed(s.Scope, acl.ServiceRead, s.Name)
}

// callers returns the services that have sockets or a sidecar, by name.
func (c *change) callers(sockets []observed.Sockets) []*tasknames.Caller {
	all := map[configentry.Service]*tasknames.Caller{}
	tables := map[tenancy.Scope][]configentry.Name{}
	callerOf := func(s configentry.Service) *tasknames.Caller {
		if _, known := tables[s.Scope]; !known {
			tables[s.Scope] = c.nameTable(c.after, s.Partition).NamesFor(s.Namespace)
		}
		if all[s] == nil {
			all[s] = &tasknames.Caller{Service: s, Table: tables[s.Scope]}
		}
		return all[s]
	}
	for _, s := range sockets {
		callerOf(s.Service).Sockets = s
	}

	partitions, err := c.after.Partitions(nil)
	c.err = cmp.Or(c.err, err)
	for _, p := range partitions {
		instances, err := c.after.Instances(nil, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
		c.err = cmp.Or(c.err, err)
		for _, i := range instances {
			if i.Kind == catalog.KindConnectProxy {
				task := tasknames.NewTask(i.Scope, &i.Proxy)
				task.ServicePort, err = c.after.ServicePort(i)
				c.err = cmp.Or(c.err, err)
				source := callerOf(task.Service)
				source.Tasks = append(source.Tasks, task)
			}
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *tasknames.Caller) int { return a.Service.Compare(b.Service) })
}

// lacksMovingName reports whether a source has neither the name nor an upstream for another service that is in a move.
func lacksMovingName(source *tasknames.Caller, wanted func(configentry.Service) bool) bool {
	return slices.ContainsFunc(source.Table, func(n configentry.Name) bool {
		to := n.Destination(source.Service.Partition)
		lacks := func(t tasknames.Task) bool { return t.Use(&n) != proxycfg.ToMesh && !t.HasUpstream(to) }
		return n.Fallback && to != source.Service && slices.ContainsFunc(source.Tasks, lacks) && wanted(to)
	})
}

// bypassesOf returns the bypasses of one source. They share one change, since the source has one name_ports.
func bypassesOf(source *tasknames.Caller, list *observed.List, wanted func(configentry.Service) bool) (all []observed.Bypass) {
	var lacking []tasknames.Target
	last := lastDirectCalls(source)
	for _, to := range slices.SortedFunc(maps.Keys(last), configentry.Service.Compare) {
		b := observed.Bypass{Source: source.Service, Destination: to, Last: last[to]}
		if !wanted(to) || !stillBypasses(source, b, list) {
			continue
		}
		all = append(all, b)
		if to != source.Service && source.LacksName(to) {
			lacking = append(lacking, tasknames.Target{Service: to})
		}
	}

	if len(lacking) == 0 {
		return all
	}
	change := source.Describe(source.Advise(lacking))
	for i := range all {
		if slices.Contains(lacking, tasknames.Target{Service: all[i].Destination}) {
			all[i].Change = change
		}
	}
	return all
}

// lastDirectCalls returns when a source was last reported to call each service past the mesh, by its address or by a name of the table.
func lastDirectCalls(source *tasknames.Caller) map[configentry.Service]time.Time {
	last := map[configentry.Service]time.Time{}
	for _, call := range source.Sockets.CallTimes {
		to := call.Service
		if call.Host != "" {
			to = calledByName(source, call.DirectCall)
		}
		if to.Name != "" && call.Last.After(last[to]) {
			last[to] = call.Last
		}
	}
	return last
}

// calledByName returns the service of a call's host, preferably that for its port. It is zero if the table lacks the host.
func calledByName(source *tasknames.Caller, call observed.DirectCall) (to configentry.Service) {
	for _, n := range source.Table {
		if n.Name == call.Host && (to.Name == "" || n.Port == call.Port) {
			to = n.Destination(source.Service.Partition)
		}
	}
	return to
}

// stillBypasses reports whether a source has not moved its calls into the mesh since they were reported, which may be weeks ago.
func stillBypasses(source *tasknames.Caller, b observed.Bypass, list *observed.List) bool {
	to := b.Destination
	isOldPath := func(p observed.OldPath) bool { return p.Source == b.Source && p.Destination == to && p.Connections > 0 }
	isRecent := func(c observed.DirectCall) bool { return c.Service == to }
	isLater := func(c observed.Call) bool { return c.Source == b.Source && c.Destination == to && c.Last.After(b.Last) }
	switch {
	case source.LacksName(to) && !source.HasUpstream(to):
		return true
	case slices.ContainsFunc(list.OldPaths, isOldPath): // it has a warning of its own
		return false
	case slices.ContainsFunc(source.Sockets.Recent, isRecent):
		return true
	case source.HasUpstream(to), len(source.Tasks) > 0 && len(source.Entries(to)) > 0:
		return false
	}
	return !slices.ContainsFunc(list.Calls, isLater)
}

// bypassWarnings returns what passes the proxies of the services whose audit mode the operations end.
func (c *change) bypassWarnings(caller acl.Caller, list *observed.List, ops []fsm.ConfigEntryOp) (all []configentry.TxnMessage) {
	setsMode := func(op fsm.ConfigEntryOp) bool {
		kind, to := target(op)
		return kind == configentry.KindServiceIntentions && c.rulesOf(c.before, to).Audit != c.rulesOf(c.after, to).Audit
	}
	if !slices.ContainsFunc(ops, setsMode) {
		return nil
	}
	enforced := func(to configentry.Service) bool {
		return c.rulesOf(c.before, to).Audit && !c.rulesOf(c.after, to).Audit
	}
	found, err := c.intentions.Bypassing(c.after, caller, list, enforced)
	c.err = cmp.Or(c.err, err)
	sockets := slices.DeleteFunc(slices.Clone(list.Sockets), func(s observed.Sockets) bool {
		return !mayReadSockets(caller, s.Service) || !enforced(s.Service)
	})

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
