package configapi

import (
	"cmp"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
)

// fallback is an entry that can fall back in a task before a change, as it is after the change.
type fallback struct {
	task  *proxycfg.NameTask
	entry configentry.Name
}

// fallbacks returns the fallbacks of all partitions by destination, without the entries that the change removes or redirects. It skips
// the host names without a selected entry, since each name costs an element for each task.
func (c *change) fallbacks(selected func(configentry.Name) bool) map[configentry.Service][]fallback {
	all := map[configentry.Service][]fallback{}
	partitions, err := c.before.Partitions(nil)
	c.err = cmp.Or(c.err, err)
	for _, partition := range partitions {
		old, next := c.nameTable(c.before, partition.Name), c.nameTable(c.after, partition.Name)
		active := func(n configentry.Name) bool {
			return n.Fallback && c.rulesOf(c.before, n.Destination(partition.Name)).Audit
		}
		if !slices.ContainsFunc(old.Names, active) {
			continue
		}
		before, after := map[string]map[string][]configentry.Name{}, map[string]map[string][]configentry.Name{} // by namespace
		for _, task := range c.nameTasks(partition.Name) {
			namespace := task.Service.Namespace
			if before[namespace] == nil {
				before[namespace] = byHostname(old, task)
				after[namespace] = byHostname(next, task)
				maps.DeleteFunc(after[namespace], func(_ string, entries []configentry.Name) bool { return !slices.ContainsFunc(entries, selected) })
			}
			for name, entries := range after[namespace] {
				for _, n := range entries {
					had := slices.ContainsFunc(before[namespace][name], func(o configentry.Name) bool { return sameRoute(o, n) && active(o) })
					if to := n.Destination(""); had && firstUnusable(task, entries) < 0 && task.Use(&n) == proxycfg.ToMesh {
						all[to] = append(all[to], fallback{task, n})
					}
				}
			}
		}
	}
	return all
}

// fallbackWarnings reports the names that lose their fallback while their service has no proxy, and returns these services too.
func (c *change) fallbackWarnings(caller acl.Caller, opOf func(configentry.Service) int) (
	all []configentry.TxnMessage, services []configentry.Service,
) {
	fallbacks := c.fallbacks(func(n configentry.Name) bool { return !n.Fallback || !c.rulesOf(c.after, n.Destination("")).Audit })
	for _, to := range slices.SortedFunc(maps.Keys(fallbacks), configentry.Service.Compare) {
		p := c.newNamePlan(caller)
		for _, f := range fallbacks[to] {
			switch {
			case f.entry.Fallback && c.rulesOf(c.after, to).Audit:
			case !caller.Allowed(to.Scope, acl.ServiceRead, to.Name):
				p.add(f.task, unknownProxy(to))
			case !p.backend(f.entry).exists:
				p.add(f.task, noProxy(f.entry, "would no longer fall back, and lead"))
				services = append(services, to)
			}
		}
		all = append(all, p.messages(opOf(to))...)
	}
	return all, slices.Compact(services)
}

// FallingBack returns the services with service:read whose names fall back in registered tasks, for lack of an instance with a proxy.
func (e *Intentions) FallingBack(tx *state.Tx, caller acl.Caller) (all []configentry.Service, err error) {
	c := &change{before: tx, after: tx, intentions: e, rules: map[serviceInState]*DestinationRules{}}
	p := c.newNamePlan(caller)
	absent := func(f fallback) bool { return !p.backend(f.entry).exists }
	for to, fallbacks := range c.fallbacks(func(n configentry.Name) bool { return !p.backend(n).exists }) {
		if caller.Allowed(to.Scope, acl.ServiceRead, to.Name) && slices.ContainsFunc(fallbacks, absent) {
			all = append(all, to)
		}
	}
	slices.SortFunc(all, configentry.Service.Compare)
	return all, c.err
}
