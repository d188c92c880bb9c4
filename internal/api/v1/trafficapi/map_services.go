package trafficapi

import (
	"slices"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// MapService is a service with its instances by status.
type MapService struct {
	configentry.Service
	catalog.InstanceCounts
	Audit bool `json:",omitempty"` // is in audit mode
}

// onMap reports whether services of a kind are on the map: gateways only if they call services.
func onMap(k catalog.Kind) bool { return k == "" || k.CallsServices() }

// mapServices returns the readable services in names, and those that have only sidecars. A service on nodes that the caller
// may not read has no instances.
func mapServices(tx *state.Tx, caller acl.Caller, s tenancy.Scope, names []catalog.ServiceName) ([]MapService, error) {
	instances, err := tx.Instances(nil, s)
	if err != nil {
		return nil, err
	}
	failing, err := tx.FailingChecks(s)
	if err != nil {
		return nil, err
	}
	mayRead := func(s tenancy.Scope, service string) bool { return caller.Allowed(s, acl.ServiceRead, service) }
	out, counted := make([]MapService, 0, len(names)), map[configentry.Service]bool{}
	for _, one := range catalog.SummarizeServices(instances, failing, func(s tenancy.Scope, node string) bool { return caller.Allowed(s, acl.NodeRead, node) }, mayRead) {
		service := configentry.Service{Name: one.Name, Scope: one.Scope}
		if counted[service.Folded()] = true; onMap(one.Kind) {
			out = append(out, MapService{Service: service, InstanceCounts: one.InstanceCounts})
		}
	}
	for _, n := range names {
		service := configentry.Service{Name: n.Name, Scope: n.Scope}
		if !counted[service.Folded()] && onMap(n.Kind) && mayRead(n.Scope, n.Name) {
			out = append(out, MapService{Service: service})
		}
	}
	slices.SortFunc(out, func(a, b MapService) int { return a.Service.Compare(b.Service) })
	return out, nil
}

// addCallNames lists the sources of the map's calls that need no instances.
func (m *mapBuilder) addCallNames() error {
	checked := map[configentry.Service]bool{}
	for i := range m.Calls {
		source := m.Calls[i].Source.Folded()
		if checked[source] {
			continue
		}
		checked[source] = true
		isName, err := m.tx.IsCallName(source)
		if err != nil {
			return err
		}
		if isName {
			m.CallNames = append(m.CallNames, source)
		}
	}
	return nil
}
