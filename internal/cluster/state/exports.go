package state

import (
	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Exports returns the services that a partition exports, by name, and the index of the response.
func (tx *Tx) Exports(ws memdb.WatchSet, partition string) ([]configentry.Export, uint64, error) {
	rules, index, err := tx.ExportRules(ws, partition)
	if err != nil || rules == nil {
		return nil, index, err
	}
	names, err := tx.ServiceNames(ws, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	if err != nil {
		return nil, 0, err
	}
	known := make([]configentry.Service, len(names))
	for i := range names {
		known[i] = configentry.Service{Name: names[i].Name, Scope: names[i].Scope}
	}
	return rules.Resolve(partition, known), max(index, tx.LastIndex(TableServiceNames)), nil
}

// ExportRules returns the exported-services of a partition, with the members of sameness groups as consumers, nil if
// there are none, and the index of the last change.
func (tx *Tx) ExportRules(ws memdb.WatchSet, partition string) (*configentry.ExportedServices, uint64, error) {
	e, index, err := tx.ConfigEntry(ws, configentry.KindExportedServices, partitionRoot(partition), partition)
	if err != nil || e == nil {
		return nil, index, err
	}
	if e, index, err = tx.withGroupMembers(ws, e, index); err != nil {
		return nil, 0, err
	}
	return e.ExportedServices, index, nil
}
