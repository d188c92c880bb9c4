package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/state/store"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// configEntriesByLink finds the terminating-gateway entries with a link to a service, or to the wildcard.
var configEntriesByLink = store.Many("link", func(e *configentry.Entry, add func(tenancy.Scope, string)) {
	if e.TerminatingGateway == nil {
		return
	}
	for i := range e.TerminatingGateway.Services {
		s := e.TerminatingGateway.Services[i].Service(e.Scope)
		add(s.Scope, fold(s.Name))
	}
})

// markLinks is the mark of all terminating-gateway entries: the index of the last change or deletion.
const markLinks = "links/"

func (tx *Tx) markLinks(k configentry.Kind) error {
	if k != configentry.KindTerminatingGateway {
		return nil
	}
	return tx.mark(tenancy.Default.PartitionRoot(), markLinks, "")
}

// linksIndex returns the index of the last change or deletion of a terminating-gateway entry.
func (tx *Tx) linksIndex() (uint64, error) {
	m, err := marks.rows.Get(tx.db, nil, tenancy.Default.PartitionRoot(), markLinks)
	if err != nil || m == nil {
		return 0, err
	}
	return m.Index, nil
}

// Link is a service that is linked to a terminating gateway.
type Link struct {
	configentry.Service
	configentry.LinkedService // as in the config entry; the name may be the wildcard
	Entry                     *configentry.Entry
}

// LinkedServices returns the services linked to the terminating gateways with a name, and the index of the response.
func (tx *Tx) LinkedServices(ws memdb.WatchSet, s tenancy.Scope, gateway string) ([]Link, uint64, error) {
	e, index, err := tx.ConfigEntry(ws, configentry.KindTerminatingGateway, s, gateway)
	if err != nil || e == nil {
		return nil, index, err
	}
	var out []Link
	named := map[configentry.Service]bool{}
	for _, l := range e.TerminatingGateway.Services {
		if to := l.Service(e.Scope); to.Name != tenancy.Wildcard {
			named[configentry.Service{Name: fold(to.Name), Scope: to.Scope}] = true
			out = append(out, Link{to, l, e})
		}
	}
	for _, l := range e.TerminatingGateway.Services {
		if l.Name != tenancy.Wildcard {
			continue
		}
		names, err := tx.ServiceNames(ws, l.Service(e.Scope).Scope)
		if err != nil {
			return nil, 0, err
		}
		index = max(index, tx.LastIndex(TableServiceNames))
		outside, last, err := tx.destinations(ws, l.Service(e.Scope).Scope)
		if err != nil {
			return nil, 0, err
		}
		index = max(index, last)
		for _, to := range outside {
			if !named[to] {
				named[to] = true
				out = append(out, Link{to, l, e})
			}
		}
		for i := range names {
			if to := (configentry.Service{Name: names[i].Name, Scope: names[i].Scope}); matchesWildcard(&names[i]) && !named[configentry.Service{Name: fold(to.Name), Scope: to.Scope}] {
				out = append(out, Link{to, l, e})
			}
		}
	}
	return out, index, nil
}

// destinations returns the services of a namespace with a Destination in their service-defaults, and the index of the
// response.
func (tx *Tx) destinations(ws memdb.WatchSet, s tenancy.Scope) (all []configentry.Service, index uint64, err error) {
	defaults, err := tx.ConfigEntries(ws, configentry.KindServiceDefaults, s)
	for _, e := range defaults {
		if e.ServiceDefaults.Destination != nil {
			all = append(all, configentry.Service{Name: fold(e.Name), Scope: e.Scope})
		}
	}
	return all, tx.LastIndex(TableConfigEntries), err
}

// matchesWildcard reports whether a wildcard link includes a service. Proxies, gateways and the servers are excluded.
func matchesWildcard(n *catalog.ServiceName) bool {
	return n.Kind == catalog.KindTypical && fold(n.Name) != catalog.ServersName
}

// LinkingEntries returns the terminating-gateway entries with a link to a service, once for each link, and the index of the response.
func (tx *Tx) LinkingEntries(ws memdb.WatchSet, s tenancy.Scope, service string) ([]*configentry.Entry, uint64, error) {
	index, err := tx.linksIndex()
	if err != nil {
		return nil, 0, err
	}
	linking, err := configEntries.rows.By(tx.db, ws, configEntriesByLink, s, fold(service))
	if err != nil {
		return nil, 0, err
	}
	wide, err := configEntries.rows.By(tx.db, ws, configEntriesByLink, s, tenancy.Wildcard)
	if err != nil {
		return nil, 0, err
	}
	if len(wide) > 0 {
		last, err := tx.WatchService(ws, s, service)
		if err != nil {
			return nil, 0, err
		}
		index = max(index, last)
		if n, err := tx.ServiceName(s, service); err != nil {
			return nil, 0, err
		} else if n != nil && matchesWildcard(n) {
			linking = append(linking, wide...)
		} else if n == nil {
			own, last, err := tx.ConfigEntry(ws, configentry.KindServiceDefaults, s, service)
			if err != nil {
				return nil, 0, err
			}
			index = max(index, last)
			if own != nil && own.ServiceDefaults.Destination != nil {
				linking = append(linking, wide...)
			}
		}
	}
	return linking, index, nil
}

// LinkedGateways returns the instances of the terminating gateways with a link to a service, and the index of the
// response.
func (tx *Tx) LinkedGateways(ws memdb.WatchSet, s tenancy.Scope, service string) ([]*catalog.Instance, uint64, error) {
	linking, index, err := tx.LinkingEntries(ws, s, service)
	if err != nil {
		return nil, 0, err
	}
	var out []*catalog.Instance
	seen := map[*configentry.Entry]bool{}
	for _, e := range linking {
		if seen[e] {
			continue
		}
		seen[e] = true
		last, err := tx.WatchService(ws, e.Scope, e.Name)
		if err != nil {
			return nil, 0, err
		}
		index = max(index, last)
		rows, err := tx.ServiceInstances(nil, e.Scope, e.Name)
		if err != nil {
			return nil, 0, err
		}
		for _, i := range rows {
			if i.Kind == catalog.KindTerminatingGateway {
				out = append(out, i)
			}
		}
	}
	return out, index, nil
}
