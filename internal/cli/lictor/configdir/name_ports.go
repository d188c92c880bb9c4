package configdir

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// showNamePorts prints the name_ports of the callers that the plan changes, and which of them need listen. That replaces the servers'
// advice for these callers: a name_ports that is set by hand would override the file from then on.
func (s *servers) showNamePorts(ctx context.Context, p *plan, result *configentry.TxnResult) {
	callers := p.changedCallers()
	if len(callers) == 0 {
		return
	}
	var registered map[string][]string // to spare a request for each caller of a new system
	err := s.readCatalog(ctx, p.scope, "services", &registered)
	if callers = s.withoutPeople(ctx, p, callers, registered); len(callers) == 0 {
		return
	}

	shown, names := map[string]bool{}, p.namesByService()
	command.Fprintf(s.env.Out, "\nWith their next deployment, these callers get their ports from %s:\n", servicesfile.Name)
	for _, caller := range callers {
		var tasks []*proxycfg.NameTask
		_, isRegistered := registered[caller.Name]
		if err == nil && isRegistered {
			tasks, err = s.tasks(ctx, p.service(caller.Name))
		}
		ports := p.services.NamePorts(caller)
		command.Fprintf(s.env.Out, "  %s: name_ports = [%s]\n", caller.Name, tasknames.JoinPorts(ports))
		for _, called := range caller.Calls {
			for _, n := range names[p.service(called)] {
				if !slices.Contains(ports, n.Port) {
					command.Fprintf(s.env.Out, "    it cannot call %s:%d: for that, state the port in the line of %s\n", n.Name, n.Port, called)
				}
			}
		}
		named, own := portsOf(tasks)
		if named = withoutPorts(named, ports); len(named) > 0 {
			if named = withoutPorts(named, p.removedPorts(caller.Name)); len(named) > 0 {
				command.Fprintf(s.env.Out, "    its running tasks also have %s: if it still calls these ports, list those services in its calls too\n",
					tasknames.JoinPorts(named))
			}
		}
		own = slices.DeleteFunc(own, func(port int) bool { return !slices.Contains(ports, port) })
		if len(own) > 0 {
			command.Fprintf(s.env.Out, "    %s needs listen, since its application has port %s itself; "+
				"see docs/ecs/names.md#the-applications-own-port\n", caller.Name, tasknames.JoinPorts(own))
		}
		shown[p.service(caller.Name).String()] = true
	}
	if err != nil {
		command.Fprintf(s.env.Err, "Warning: cannot tell which callers need listen: %v\n", err)
	}
	result.Warnings = slices.DeleteFunc(result.Warnings, func(m configentry.TxnMessage) bool {
		caller, called := arrival.CallerToDeploy(m.What)
		return shown[caller] && !slices.ContainsFunc(called, func(name string) bool { return !p.hasCall(caller, name) })
	})
}

// withoutPeople drops the names of call_as, which have no deployments. A token that cannot read roles gets all callers back.
func (s *servers) withoutPeople(ctx context.Context, p *plan, callers []*servicesfile.Service, registered map[string][]string,
) []*servicesfile.Service {
	isUnregistered := func(caller *servicesfile.Service) bool {
		_, found := registered[caller.Name]
		return !found
	}
	if !slices.ContainsFunc(callers, isUnregistered) {
		return callers
	}
	var roles []struct{ Name string }
	query := url.Values{"partition": {tenancy.DefaultName}, "ns": {tenancy.DefaultName}}
	if _, err := s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/acl/roles", Query: query}, &roles); err != nil {
		return callers
	}
	return slices.DeleteFunc(callers, func(caller *servicesfile.Service) bool {
		role := people.CallName{Scope: p.scope, Name: caller.Name}.Role()
		return isUnregistered(caller) && slices.Contains(roles, struct{ Name string }{role})
	})
}

// namesByService returns the names that the callers of services.yaml have after the plan, also the written ones.
func (p *plan) namesByService() map[configentry.Service][]configentry.Name {
	names := map[configentry.Service][]configentry.Name{}
	for _, s := range p.steps {
		if s.wanted != nil && s.wanted.marked && s.wanted.ProxyDefaults != nil {
			for _, n := range s.wanted.ProxyDefaults.NamesFor(p.scope.Namespace) {
				to := n.Destination(p.scope.Partition)
				names[to] = append(names[to], n)
			}
		}
	}
	return names
}

func withoutPorts(ports, others []int) []int {
	return slices.DeleteFunc(ports, func(port int) bool { return slices.Contains(others, port) })
}

// hasCall reports whether services.yaml has a call between two services, given as in messages.
func (p *plan) hasCall(from, to string) bool {
	caller := p.services.Service(path.Base(from))
	return caller != nil && slices.Contains(caller.Calls, path.Base(to))
}

// changedCallers returns the services of the file that gain or lose a call, or call a service whose ports change.
func (p *plan) changedCallers() (callers []*servicesfile.Service) {
	if p.services == nil {
		return nil
	}
	changedCalls, changedPorts := map[configentry.Service]bool{}, map[configentry.Service]bool{}
	for _, s := range p.changes() {
		if e := s.entry(); e.Scope != e.Kind.ScopeFor(p.scope) || e.ServiceIntentions != nil && p.services.Service(e.Name) == nil && !e.marked {
			continue
		}
		for caller := range differing(callersIn(s.stored), callersIn(s.wanted)) {
			changedCalls[caller] = true
		}
		for port := range differing(portsIn(s.stored), portsIn(s.wanted)) {
			changedPorts[port.service] = true
		}
	}
	hasOtherPorts := func(name string) bool { return changedPorts[p.service(name)] }
	for _, s := range p.services.Services {
		if changedCalls[p.service(s.Name)] || slices.ContainsFunc(s.Calls, hasOtherPorts) {
			callers = append(callers, s)
		}
	}
	return callers
}

// differing returns the elements that only one of two sets has. It changes the first.
func differing[T comparable](a, b map[T]bool) map[T]bool {
	for element := range b {
		a[element] = !a[element]
	}
	maps.DeleteFunc(a, func(_ T, differs bool) bool { return !differs })
	return a
}

// callersIn returns the sources of an entry, which may be nil or of another kind.
func callersIn(e *entry) map[configentry.Service]bool {
	callers := map[configentry.Service]bool{}
	if e != nil && e.ServiceIntentions != nil {
		for _, source := range e.ServiceIntentions.Sources {
			callers[source.Service()] = true
		}
	}
	return callers
}

type calledPort struct {
	service configentry.Service
	number  int
}

func portsIn(e *entry) map[calledPort]bool {
	ports := map[calledPort]bool{}
	for _, n := range namesIn(e) {
		ports[calledPort{n.Destination(e.Partition), n.Port}] = true
	}
	return ports
}

// portsOf returns the ports at which running tasks call names, and those that they cannot use for names. Only a task with name_ports
// reports the latter. For another, all ports of its application count.
func portsOf(tasks []*proxycfg.NameTask) (named, own []int) {
	for _, task := range tasks {
		if named = append(named, task.NamePorts...); len(task.NamePorts) > 0 {
			own = append(own, task.OwnPorts...)
		} else {
			own = slices.AppendSeq(own, maps.Values(task.Ports))
		}
	}
	slices.Sort(named)
	slices.Sort(own)
	return slices.Compact(named), slices.Compact(own)
}

// removedPorts returns the ports of the services that a caller no longer calls after the plan, or no longer at these ports.
func (p *plan) removedPorts(caller string) (numbers []int) {
	lost := map[configentry.Service]bool{}
	for _, s := range p.steps {
		if s.verb != configentry.VerbCheck && callersIn(s.stored)[p.service(caller)] && !callersIn(s.wanted)[p.service(caller)] {
			lost[s.stored.Destination()] = true
		}
	}
	for _, s := range p.steps {
		wanted := portsIn(s.wanted)
		for port := range portsIn(s.stored) {
			if lost[port.service] || !wanted[port] {
				numbers = append(numbers, port.number)
			}
		}
	}
	return numbers
}

// tasks returns the running tasks of a service, whose name needs no escapes.
func (s *servers) tasks(ctx context.Context, service configentry.Service) (tasks []*proxycfg.NameTask, _ error) {
	var sidecars []struct{ ServiceProxy catalog.Proxy }
	err := s.readCatalog(ctx, service.Scope, "connect/"+service.Name, &sidecars)
	for _, sidecar := range sidecars {
		tasks = append(tasks, new(proxycfg.NewNameTask(service.Scope, &sidecar.ServiceProxy)))
	}
	return tasks, err
}

func (s *servers) readCatalog(ctx context.Context, scope tenancy.Scope, route string, out any) error {
	query := url.Values{"partition": {scope.Partition}, "ns": {scope.Namespace}}
	if _, err := s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/catalog/" + route, Query: query}, out); err != nil {
		return fmt.Errorf("reading the catalog: %w", err)
	}
	return nil
}
