package overview

import (
	"slices"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// removedAfter is how long a service without instances stays on the map after its last call.
const removedAfter = 90 * time.Second

// dropRemoved deletes the lines of the partition's services that have no instances, no recent calls and no findings.
// It returns the number of these services.
func (m *mapPage) dropRemoved(r *frame.Request, found *serviceMap) int {
	present, removed := map[string]bool{}, map[string]bool{}
	for i := range found.Services {
		present[serviceID(found.Services[i].Service)] = true
	}
	for _, name := range found.CallNames {
		present[serviceID(name)] = true
	}
	for _, f := range m.findings {
		present[serviceID(f.Source)], present[serviceID(f.Service)] = true, true
	}
	for _, c := range found.Calls {
		if r.Now().Sub(c.Last) < removedAfter {
			present[serviceID(c.Source)], present[serviceID(c.Destination)] = true, true
		}
	}
	if selected, ok := selectedService(r); ok {
		present[serviceID(selected)] = true
	}
	partition := r.Partition()
	for _, c := range found.Calls {
		for _, s := range []configentry.Service{c.Source, c.Destination} {
			if !present[serviceID(s)] && s.Name != tenancy.Wildcard && s.Peer == "" && s.Partition == partition {
				removed[serviceID(s)] = true
			}
		}
	}
	if len(removed) == 0 {
		return 0
	}
	services, complete, err := objects.ReadServices(r, tenancy.Wildcard, r.Once()) // found has only those of one namespace
	if err != nil || !complete {
		return 0
	}
	for _, s := range services {
		delete(removed, serviceID(s.Service()))
	}
	found.Calls = slices.DeleteFunc(found.Calls, func(c *call) bool {
		return removed[serviceID(c.Source)] || removed[serviceID(c.Destination)]
	})
	return len(removed)
}
