package fsm

import (
	"strings"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// checkInstanceName rejects a service name that is too long for DNS or TLS. Earlier releases accepted any name, so
// existing services keep theirs, and so do instances registered by an agent, which may have read the name from a file.
func checkInstanceName(tx *state.Tx, i *catalog.Instance) error {
	field, name := i.LookupName()
	s := configentry.Service{Name: name, Scope: i.Scope}
	wrong := ca.CheckServiceName(field, name)
	if wrong == nil && (i.Kind != catalog.KindTypical || i.Connect.Native) {
		wrong = checkServerName(tx, s, "")
	}
	if wrong == nil {
		return nil
	}
	if agent, err := tx.Check(nil, i.Scope.PartitionRoot(), i.Node, catalog.SerfHealth); err != nil || agent != nil {
		return err
	}
	return allowExisting(tx, s, wrong)
}

// checkEntryName is checkInstanceName for a config entry of a service and for the subsets in it.
func checkEntryName(tx *state.Tx, e *configentry.Entry) error {
	if !configentry.NamedAfterService(e.Kind) || e.Name == tenancy.Wildcard {
		return nil
	}
	s := configentry.Service{Name: e.Name, Scope: e.Scope}
	if err := allowExisting(tx, s, ca.CheckServiceName("Name", e.Name)); err != nil || e.ServiceResolver == nil {
		return err
	}
	old, _, err := tx.ConfigEntry(nil, e.Kind, e.Scope, e.Name)
	if err != nil {
		return err
	}
	for subset := range e.ServiceResolver.Subsets {
		if old != nil {
			if _, known := old.ServiceResolver.Subsets[subset]; known {
				continue
			}
		}
		if err := checkServerName(tx, s, subset); err != nil {
			return err
		}
	}
	return nil
}

func checkServerName(tx *state.Tx, s configentry.Service, subset string) error {
	id := ca.ServiceID{Service: s.Name, Scope: s.Scope, Datacenter: strings.Repeat("x", 63)}
	if id.CheckServerName(subset) == nil { // in any datacenter
		return nil
	}
	nodes, err := tx.Nodes(nil, tenancy.DefaultName)
	if err != nil {
		return err
	}
	if len(nodes) > 0 {
		id.Datacenter = nodes[0].Datacenter
	}
	return id.CheckServerName(subset)
}

// allowExisting returns wrong, or nil if the service already has instances, a virtual IP or a config entry.
func allowExisting(tx *state.Tx, s configentry.Service, wrong error) error {
	if wrong == nil {
		return nil
	}
	name, err := tx.ServiceName(s.Scope, s.Name)
	if err != nil || name != nil {
		return err
	}
	address, err := tx.VirtualIP(nil, s.Scope, s.Name)
	if err != nil || address != nil {
		return err
	}
	for _, k := range configentry.Kinds() {
		if !configentry.NamedAfterService(k) {
			continue
		}
		if e, _, err := tx.ConfigEntry(nil, k, s.Scope, s.Name); err != nil || e != nil {
			return err
		}
	}
	return wrong
}
