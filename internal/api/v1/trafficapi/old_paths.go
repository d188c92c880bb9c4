package trafficapi

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/judge"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

type taskKey struct {
	service configentry.Service
	judge.ProxyKey
}

// oldPaths joins the reports of connections that bypass the mesh with the registered tasks that have name ports.
func oldPaths(tx *state.Tx, agents []callstats.AgentCounts) (all []observed.OldPath, err error) {
	latest := map[taskKey]callstats.KnownOldPaths{}
	for _, a := range agents {
		for _, r := range a.OldPaths {
			key := taskKey{r.Service, judge.ProxyKey{Node: tenancy.Fold(r.Node), ID: r.ID}}
			if other, found := latest[key]; !found || r.Age < other.Age {
				latest[key] = r
			}
		}
	}
	partitions, err := tx.Partitions(nil)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		found, err := oldPathsIn(tx, p.Name, latest)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	slices.SortFunc(all, func(a, b observed.OldPath) int {
		return cmp.Or(a.Destination.Compare(b.Destination), a.Source.Compare(b.Source))
	})
	return all, nil
}

// oldPathsIn is oldPaths for the callers of a partition.
func oldPathsIn(tx *state.Tx, partition string, latest map[taskKey]callstats.KnownOldPaths) (all []observed.OldPath, err error) {
	scope := tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard}
	defaults, _, err := tx.ConfigEntry(nil, configentry.KindProxyDefaults, scope.PartitionRoot(), configentry.GlobalName)
	if err != nil || defaults == nil || len(defaults.ProxyDefaults.Names) == 0 {
		return nil, err
	}
	instances, err := tx.Instances(nil, scope)
	if err != nil {
		return nil, err
	}
	reports := map[configentry.Service][]callstats.OldPaths{} // one for each task; empty if it has not reported
	for _, i := range instances {
		if t := proxycfg.NewNameTask(i.Scope, &i.Proxy); len(t.NamePorts) > 0 {
			reports[t.Service] = append(reports[t.Service], latest[taskKey{t.Service, keyOf(i)}].OldPaths)
		}
	}
	tables := map[tenancy.Scope]*movingTable{}
	for source, tasks := range reports {
		if tables[source.Scope] == nil {
			if tables[source.Scope], err = newMovingTable(tx, defaults.ProxyDefaults, source.Scope); err != nil {
				return nil, err
			}
		}
		all = append(all, tables[source.Scope].oldPaths(source, tasks)...)
	}
	return all, nil
}

// movingTable has the services in audit mode, or with Fallback, of the name table for one namespace.
type movingTable struct {
	id       string
	services map[string]configentry.Service // by their names in reports
}

func newMovingTable(tx *state.Tx, defaults *configentry.ProxyDefaults, callers tenancy.Scope) (*movingTable, error) {
	var names []proxycfg.Name
	services := map[string]configentry.Service{}
	for _, n := range defaults.NamesFor(callers.Namespace) {
		to := n.Destination(callers.Partition)
		names = append(names, proxycfg.Name{Name: n.Name, Port: n.Port, Service: to.String()})
		entries, _, err := tx.IntentionsTo(nil, to.Scope, to.Name)
		if err != nil {
			return nil, err
		}
		if n.Fallback || configentry.Audits(entries, to) {
			services[to.String()] = to
		}
	}
	return &movingTable{proxycfg.TableID(names), services}, nil
}

func (t *movingTable) oldPaths(source configentry.Service, tasks []callstats.OldPaths) (all []observed.OldPath) {
	for name, to := range t.services {
		path := observed.OldPath{Source: source, Destination: to}
		for _, report := range tasks {
			if open, listed := report.Connections[name]; open > 0 {
				path.Connections += open
			} else if listed || report.Table != t.id {
				path.Unknown++
			}
		}
		if path.Connections > 0 || path.Unknown > 0 {
			all = append(all, path)
		}
	}
	return all
}
