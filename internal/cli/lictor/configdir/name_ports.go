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
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// showNamePorts prints the name_ports of the callers that the plan changes, and which of them need listen. That replaces the servers'
// advice for these callers: a name_ports that is set by hand would override the file from then on.
func (s *servers) showNamePorts(ctx context.Context, p *plan, result *configentry.TxnResult) {
	callers := p.changedCallers()
	if len(callers) == 0 {
		return
	}
	var registered map[string][]string // to spare a request for each caller of a new system
	err := s.readCatalog(ctx, p, "services", &registered)

	shown := map[string]bool{}
	command.Fprintf(s.env.Out, "\nWith their next deployment, these callers get their ports from %s:\n", servicesfile.Name)
	for _, caller := range callers {
		var own []int
		_, isRegistered := registered[caller.Name]
		if err == nil && isRegistered {
			own, err = s.ownPorts(ctx, p, caller.Name)
		}
		ports := p.services.NamePorts(caller)
		command.Fprintf(s.env.Out, "  %s: name_ports = [%s]\n", caller.Name, tasknames.JoinPorts(ports))
		own = slices.DeleteFunc(own, func(port int) bool { return !slices.Contains(ports, port) })
		if len(own) > 0 {
			command.Fprintf(s.env.Out, "    %s needs listen, since its application has port %s itself; "+
				"see docs/ecs/names.md#the-applications-own-port\n", caller.Name, tasknames.JoinPorts(own))
		}
		shown[configentry.Service{Name: caller.Name, Scope: p.scope}.String()] = true
	}
	if err != nil {
		command.Fprintf(s.env.Err, "Warning: cannot tell which callers need listen: %v\n", err)
	}
	result.Warnings = slices.DeleteFunc(result.Warnings, func(m configentry.TxnMessage) bool {
		caller, called := arrival.CallerToDeploy(m.What)
		return shown[caller] && !slices.ContainsFunc(called, func(name string) bool { return !p.hasCall(caller, name) })
	})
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
	hasOtherPorts := func(name string) bool { return changedPorts[configentry.Service{Name: name, Scope: p.scope}] }
	for _, s := range p.services.Services {
		if changedCalls[configentry.Service{Name: s.Name, Scope: p.scope}] || slices.ContainsFunc(s.Calls, hasOtherPorts) {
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

// ownPorts returns the ports that the running tasks of a service cannot use for names. Only a task with name_ports reports those. For
// another, all ports of its application count.
func (s *servers) ownPorts(ctx context.Context, p *plan, service string) (ports []int, _ error) {
	sidecars, err := s.sidecars(ctx, p, service)
	if err != nil {
		return nil, err
	}
	for _, sidecar := range sidecars {
		task := proxycfg.NewNameTask(p.scope, &sidecar.ServiceProxy)
		if len(task.NamePorts) > 0 {
			ports = append(ports, task.OwnPorts...)
		} else {
			ports = slices.AppendSeq(ports, maps.Values(task.Ports))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports), nil
}

type registeredSidecar struct{ ServiceProxy catalog.Proxy }

// sidecars returns those of a service in services.yaml, whose name needs no escapes.
func (s *servers) sidecars(ctx context.Context, p *plan, service string) (all []registeredSidecar, _ error) {
	err := s.readCatalog(ctx, p, "connect/"+service, &all)
	return all, err
}

func (s *servers) readCatalog(ctx context.Context, p *plan, route string, out any) error {
	query := url.Values{"partition": {p.scope.Partition}, "ns": {p.scope.Namespace}}
	if _, err := s.conn.Raw(ctx, s.env, apiconn.Call{Method: http.MethodGet, Path: "/v1/catalog/" + route, Query: query}, out); err != nil {
		return fmt.Errorf("reading the catalog: %w", err)
	}
	return nil
}
