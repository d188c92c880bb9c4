package reviewapi

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/access"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// listCallers reports who may call which services through the servers' relay. As in the relay, neither audit mode nor the default
// policy counts.
func (r *request) listCallers(f access.Facts) error {
	entries, entriesErr := r.entries(configentry.KindServiceIntentions)
	services, err := r.services(f)
	if err := errors.Join(entriesErr, err); err != nil {
		return err
	}
	known := slices.Collect(maps.Keys(services))
	intentionsTo := map[configentry.Service][]intention.Intention{}
	for _, e := range entries {
		applicable, _, err := r.tx.IntentionsTo(nil, e.Scope, e.Name)
		if err != nil {
			return err
		}
		intentionsTo[e.Destination()] = intention.All(applicable...)
		for _, i := range intention.All(e) {
			if i.Origin() == (intention.Origin{}) && i.Source().Name != tenancy.Wildcard {
				known = append(known, i.Source().Folded())
			}
		}
	}

	for name, who := range access.CallersOf(r.report.Access, f.Namespaces, known) {
		c := review.Caller{Name: name.String(), Who: who, Service: services[name], Calls: []string{}}
		for to, intentions := range intentionsTo {
			if decision := intention.Evaluate(name, to, intentions, false); decision.Allowed {
				c.Calls = append(c.Calls, to.String())
			} else if decision.ByRequest() {
				c.ByRequest = append(c.ByRequest, to.String())
			}
		}
		slices.Sort(c.Calls)
		slices.Sort(c.ByRequest)
		r.report.Callers = append(r.report.Callers, c)
	}
	slices.SortFunc(r.report.Callers, func(a, b review.Caller) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

// services returns the services that are registered, or listed for a task role.
func (r *request) services(f access.Facts) (map[configentry.Service]bool, error) {
	all := map[configentry.Service]bool{}
	for _, m := range f.Methods {
		for _, entry := range taskrole.ListedIn(m.Config) {
			for _, s := range entry.Services {
				all[configentry.Service{Name: s.Name, Partition: m.Partition, Namespace: cmp.Or(s.Namespace, tenancy.DefaultName)}] = true
			}
		}
	}
	instances, err := listAll(r, r.tx.Instances)
	for _, i := range instances {
		all[configentry.Service{Name: cmp.Or(i.Identity(), i.Service.Service), Scope: i.Scope}.Folded()] = true
	}
	return all, err
}
