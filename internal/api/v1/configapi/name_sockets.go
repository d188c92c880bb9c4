package configapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// switchedEntries returns the entries that are new in a table, by their service.
func switchedEntries(old, next *configentry.ProxyDefaults, partition string) map[configentry.Service][]configentry.Name {
	all := map[configentry.Service][]configentry.Name{}
	for _, n := range tasknames.NewEntries(old.Names, next.Names) {
		to := n.Destination(partition)
		all[to] = append(all[to], n)
	}
	return all
}

// addSockets adds what the reports of sockets show about the new entries of a table.
func (p *namePlan) addSockets(partition string, old, next *configentry.ProxyDefaults, reports []observed.Sockets) {
	switched := switchedEntries(old, next, partition)
	maps.DeleteFunc(switched, func(to configentry.Service, _ []configentry.Name) bool {
		return !p.caller.Allowed(to.Scope, acl.ServiceRead, to.Name) || !p.caller.Allowed(to.Scope, acl.IntentionRead, to.Name)
	})
	tasks := map[configentry.Service][]*proxycfg.NameTask{}
	for _, task := range p.nameTasks(partition) {
		tasks[task.Service] = append(tasks[task.Service], task)
	}
	byService := map[configentry.Service]*observed.Sockets{}
	indexes := map[tenancy.Scope]*configentry.NameIndex{}
	for i := range reports {
		s := &reports[i]
		byService[s.Service] = s
		scope := s.Service.Scope
		if scope.Partition != partition {
			continue
		}
		if indexes[scope] == nil {
			indexes[scope] = next.IndexNames(scope)
		}
		p.addDirectCalls(s, tasks[s.Service], indexes[scope], switched)
	}
	var moved []configentry.Name
	for to, entries := range switched {
		for _, n := range entries {
			if n.Fallback {
				p.addListeners(to, n.ServicePort, byService[to])
				moved = append(moved, n)
			}
		}
	}
	p.addUnobservedCallers(partition, moved, byService)
}

// addUnobservedCallers adds the services that would keep the old path to a moved entry, and whose calls are not all reported.
func (p *namePlan) addUnobservedCallers(partition string, moved []configentry.Name, reports map[configentry.Service]*observed.Sockets) {
	if len(moved) == 0 {
		return
	}
	instances, err := p.after.Instances(nil, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	p.err = cmp.Or(p.err, err)
	for _, i := range instances {
		if i.Kind != catalog.KindConnectProxy {
			continue
		}
		task := proxycfg.NewNameTask(i.Scope, &i.Proxy)
		if s := reports[task.Service]; s != nil && s.Unreported == 0 {
			continue
		}
		keepsOldPath := func(n configentry.Name) bool {
			return n.Destination(partition) != task.Service && task.Use(&n) != proxycfg.ToMesh
		}
		if slices.ContainsFunc(moved, keepsOldPath) {
			p.add(&task, nameEffect{what: "calls that keep the old path are not observed yet", remedy: "see lictor doctor -move"})
		}
	}
}

// addListeners adds a warning unless the tasks of a service were seen to listen at a port. s may be nil.
func (p *namePlan) addListeners(to configentry.Service, portName string, s *observed.Sockets) {
	for _, i := range p.meshInstances(to) {
		task := proxycfg.NewNameTask(i.Scope, &i.Proxy)
		switch port := task.Ports[portName]; {
		case port == 0:
		case s == nil || s.Unreported > 0:
			p.add(&task, nameEffect{what: "where the application listens is not observed yet", remedy: "see lictor doctor -move"})
		case !s.Listens(port):
			p.add(&task, nameEffect{what: fmt.Sprintf("nothing listens on port %d", port), remedy: "calls to their names would fail"})
		}
	}
}

// addDirectCalls adds the calls of s to switched services that no setting moves into the mesh. tasks are those of s with name ports.
func (p *namePlan) addDirectCalls(s *observed.Sockets, tasks []*proxycfg.NameTask, next *configentry.NameIndex,
	switched map[configentry.Service][]configentry.Name,
) {
	appPorts := func(to configentry.Service) []int {
		return p.backend(configentry.Name{Service: to.Name, Namespace: to.Namespace, Partition: to.Partition}).ports
	}
	source := &proxycfg.NameTask{Service: s.Service}
	for to, use := range s.Uses(s.CalledNames(next), appPorts) {
		if switched[to] == nil {
			continue
		}
		publishes := slices.ContainsFunc(tasks, func(task *proxycfg.NameTask) bool {
			return slices.ContainsFunc(switched[to], func(n configentry.Name) bool { return task.Use(&n) == proxycfg.ToMesh })
		})
		switch {
		case publishes && to == s.Service:
			p.add(source, nameEffect{
				what:   "a service's own name would lead to one instance at a time, although its tasks call each other",
				remedy: "if they find their peers by it, the cluster splits without an error",
			})
		case publishes:
		case to == s.Service:
			p.add(source, nameEffect{
				what: "a service's own name keeps leading to its peers on the old path", remedy: "keep Cloud Map or Service Connect for them",
			})
			continue
		}
		for _, port := range use.Unlisted {
			what := fmt.Sprintf("%s was called at port %d, which is not in the table", to, port)
			p.add(source, nameEffect{what, "at that port, a name in the mesh does not reach it", publishes})
		}
	}
}
