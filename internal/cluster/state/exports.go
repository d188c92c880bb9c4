package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Exports returns the services that a partition exports, by name, and the index of the response.
func (tx *Tx) Exports(ws memdb.WatchSet, partition string) ([]configentry.Export, uint64, error) {
	rules, index, err := tx.ExportRules(ws, partition)
	if err != nil || rules == nil {
		return nil, index, err
	}
	known, err := tx.ServicesWithInstances(ws, partition)
	if err != nil {
		return nil, 0, err
	}
	return configentry.ResolveExports(rules, partition, known), max(index, tx.LastIndex(TableServiceNames, TableConfigEntries)), nil
}

// ServicesWithInstances returns the services of a partition for which ServiceHasInstances is true.
func (tx *Tx) ServicesWithInstances(ws memdb.WatchSet, partition string) ([]configentry.Service, error) {
	names, err := tx.ServiceNames(ws, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	if err != nil {
		return nil, err
	}
	known := make([]configentry.Service, 0, len(names))
	for i := range names {
		if found, err := tx.namesService(&names[i]); err != nil {
			return nil, err
		} else if found {
			known = append(known, configentry.Service{Name: names[i].Name, Scope: names[i].Scope})
		}
	}
	return known, nil
}

// ServiceHasInstances reports whether a name has instances, and is not only that of sidecars or gateways.
func (tx *Tx) ServiceHasInstances(s configentry.Service) (bool, error) {
	name, err := tx.ServiceName(s.Scope, s.Name)
	if err != nil || name == nil {
		return false, err
	}
	return tx.namesService(name)
}

func (tx *Tx) namesService(n *catalog.ServiceName) (bool, error) {
	if n.Kind == catalog.KindTypical {
		return true, nil
	}
	// A sidecar can have the name of its service, and Kind is that of the last registration.
	return instances.rows.Has(tx.db, instancesByConnect, n.Scope, fold(n.Name))
}

// WatchSidecarNames completes the watches and the index of Exports for a client with blocking queries. The name of a sidecar counts as
// a service while sidecars serve that name, which can change without a change of the table of names.
func (tx *Tx) WatchSidecarNames(ws memdb.WatchSet, partition string) (uint64, error) {
	names, err := tx.ServiceNames(nil, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	var last uint64
	for i := range names {
		if names[i].Kind == catalog.KindTypical {
			continue
		}
		index, err := tx.WatchConnect(ws, names[i].Scope, names[i].Name)
		if err != nil {
			return 0, err
		}
		last = max(last, index)
	}
	return last, err
}

// ExportRules returns the exported-services of a partition, with the members of sameness groups as consumers, nil if
// there are none, and the index of the last change.
func (tx *Tx) ExportRules(ws memdb.WatchSet, partition string) (*configentry.ExportedServices, uint64, error) {
	e, index, err := tx.ConfigEntry(ws, configentry.KindExportedServices, partitionRoot(partition), partition)
	if err != nil || e == nil {
		return nil, index, err
	}
	if e, index, err = tx.WithGroupMembers(ws, e, index); err != nil {
		return nil, 0, err
	}
	return e.ExportedServices, index, nil
}
