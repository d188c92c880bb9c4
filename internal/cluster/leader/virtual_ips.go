package leader

import (
	"context"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// deriveVirtualIPs switches to virtual IPs derived from service names, so that a rebuilt cluster assigns the same ones.
func (l *Leader) deriveVirtualIPs(ctx context.Context) error {
	if l.Store.Read().DerivesVirtualIPs() {
		return nil
	}
	_, err := l.Raft.Propose(ctx, fsm.VirtualIPsDerive{})
	return err
}

// keepVirtualIPs reserves virtual IPs for services with config entries, until ctx is done.
func (l *Leader) keepVirtualIPs(ctx context.Context) {
	for ctx.Err() == nil {
		changed := memdb.NewWatchSet()
		l.retry(ctx, "failed to assign virtual IPs to services", func(ctx context.Context) error {
			return l.proposeVirtualIPs(ctx, changed)
		})
		_ = changed.WatchCtx(ctx) // ends with ctx, checked by the loop
	}
}

// proposeVirtualIPs updates the reservations. changed collects the watch channels of the config entries.
func (l *Leader) proposeVirtualIPs(ctx context.Context, changed memdb.WatchSet) error {
	tx := l.Store.Read()
	required, err := virtualServices(tx, changed)
	if err != nil {
		return err
	}
	current, err := tx.KeptVirtualIPs()
	if err != nil {
		return err
	}
	next := fsm.VirtualIPsKeep{}
	propose := func(least int) error {
		if len(next.Keep)+len(next.Drop) < least {
			return nil
		}
		_, err := l.Raft.Propose(ctx, next)
		next = fsm.VirtualIPsKeep{}
		return err
	}
	for _, v := range current {
		s := configentry.Service{Name: v.Name, Scope: v.Scope}
		if required[s] {
			delete(required, s)
			continue
		}
		next.Drop = append(next.Drop, s)
		if err := propose(batch); err != nil {
			return err
		}
	}
	for s := range required {
		next.Keep = append(next.Keep, s)
		if err := propose(batch); err != nil {
			return err
		}
	}
	return propose(1)
}

// virtualServices returns the services that need a virtual IP because of a config entry.
func virtualServices(tx *state.Tx, ws memdb.WatchSet) (map[configentry.Service]bool, error) {
	partitions, err := tx.Partitions(ws)
	if err != nil {
		return nil, err
	}
	all := map[configentry.Service]bool{}
	add := func(s configentry.Service) {
		all[configentry.Service{Name: tenancy.Fold(s.Name), Scope: s.Scope}] = true
	}
	for _, p := range partitions {
		if err := addGroupServices(tx, ws, p.Name, add); err != nil {
			return nil, err
		}
		for _, k := range append([]configentry.Kind{configentry.KindServiceDefaults, configentry.KindServiceIntentions, configentry.KindTerminatingGateway}, configentry.ChainKinds...) {
			entries, err := tx.ConfigEntries(ws, k, tenancy.Scope{Partition: p.Name, Namespace: tenancy.Wildcard})
			if err != nil {
				return nil, err
			}
			for _, e := range entries {
				if e.HasVirtualIP() {
					add(configentry.Service{Name: e.Name, Scope: e.Scope})
				}
				if k == configentry.KindServiceIntentions && e.Name != tenancy.Wildcard {
					// Clients can cache the address, so it is kept while the service is replaced.
					if ip, err := tx.VirtualIP(ws, e.Scope, e.Name); err != nil {
						return nil, err
					} else if ip != nil {
						add(configentry.Service{Name: e.Name, Scope: e.Scope})
					}
				}
				if k != configentry.KindTerminatingGateway {
					continue
				}
				linked, _, err := tx.LinkedServices(ws, e.Scope, e.Name)
				if err != nil {
					return nil, err
				}
				for _, l := range linked {
					add(l.Service)
				}
			}
		}
	}
	return all, nil
}

// addGroupServices calls add with the local name of each service that another member of the partition's default sameness
// group offers to it. Transparent proxies fail over only if this name has an address without a local instance.
func addGroupServices(tx *state.Tx, ws memdb.WatchSet, partition string, add func(configentry.Service)) error {
	group, err := tx.DefaultGroup(ws, partition)
	if err != nil || group == nil {
		return err
	}
	if _, err := tx.Namespaces(ws, partition); err != nil { // for CheckScope
		return err
	}
	for _, m := range group.InOrder(partition) {
		var offered []*catalog.VirtualIP
		switch {
		case m.Peer != "": // not the imports, which change with each check
			offered, err = tx.VirtualIPs(ws, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard}.Imported(m.Peer))
		case m.Partition != partition:
			offered, err = exportedVirtualIPs(tx, ws, m.Partition, partition)
		}
		if err != nil {
			return err
		}
		for _, ip := range offered {
			if s := (tenancy.Scope{Partition: partition, Namespace: ip.Namespace}); tx.CheckScope(s) == nil {
				add(configentry.Service{Name: ip.Name, Scope: s})
			}
		}
	}
	return nil
}

// exportedVirtualIPs returns the virtual IPs of the services that a partition exports to another one. They need instances:
// otherwise two members would keep each other's addresses for ever.
func exportedVirtualIPs(tx *state.Tx, ws memdb.WatchSet, from, to string) ([]*catalog.VirtualIP, error) {
	rules, _, err := tx.ExportRules(ws, from)
	if err != nil || rules == nil {
		return nil, err
	}
	everywhere := tenancy.Scope{Partition: from, Namespace: tenancy.Wildcard}
	names, err := tx.ServiceNames(ws, everywhere)
	if err != nil {
		return nil, err
	}
	running := make(map[configentry.Service]bool, len(names))
	for i := range names {
		running[configentry.Service{Name: tenancy.Fold(names[i].Name), Scope: names[i].Scope}] = true
	}
	all, err := tx.VirtualIPs(ws, everywhere)
	return slices.DeleteFunc(all, func(ip *catalog.VirtualIP) bool {
		return !running[configentry.Service{Name: ip.Name, Scope: ip.Scope}] || !rules.Exports(ip.Scope, ip.Name, to)
	}), err
}
