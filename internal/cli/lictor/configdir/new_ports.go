package configdir

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// checkNewPorts narrows the servers' stops for a name that tasks lose with its new port to the callers of its service. The file gives the
// port only to these, so the other tasks would stop the change for good.
func (s *servers) checkNewPorts(ctx context.Context, p *plan, result *configentry.TxnResult) error {
	isWithdrawal := func(m configentry.TxnMessage) bool { return arrival.WithdrawnHost(m.What) != "" }
	if p.services == nil || !slices.ContainsFunc(result.Warnings, isWithdrawal) {
		return nil
	}
	calls, _, err := s.observedCalls(ctx, p.scope.Partition)
	if err != nil {
		return err
	}

	var kept []configentry.TxnMessage
	replaced := map[*servicesfile.Service]bool{}
	for _, m := range result.Warnings {
		service := p.services.ServiceOf(arrival.WithdrawnHost(m.What))
		if service == nil {
			kept = append(kept, m)
			continue
		}
		added, removed := p.changedPorts(service)
		lacking, err := s.callersLacking(ctx, p.callersOf(service, calls), added)
		switch {
		case err != nil:
			return err
		case len(added) == 0 || len(lacking) > 0 && len(removed) > 0:
			kept = append(kept, m)
		case len(lacking) > 0 && !replaced[service]:
			replaced[service] = true
			m.What = fmt.Sprintf("%s gets the port %s, which the running tasks of %s lack, so they would lose its name: for a new port, "+
				"deploy first, with terraform apply, and then run this command",
				service.Name, tasknames.JoinPorts(added), plural.List(lacking, maxNamed))
			kept = append(kept, m)
		}
	}
	result.Warnings = kept
	return nil
}

// changedPorts returns the ports that the plan adds to the names of a service, and those that it removes.
func (p *plan) changedPorts(service *servicesfile.Service) (added, removed []int) {
	for _, s := range p.steps {
		stored := portsIn(s.stored)
		for port := range differing(portsIn(s.wanted), stored) {
			switch {
			case port.service != p.service(service.Name):
			case stored[port]:
				removed = append(removed, port.number)
			default:
				added = append(added, port.number)
			}
		}
	}
	slices.Sort(added)
	return added, removed
}

// service returns a service of the file.
func (p *plan) service(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: p.scope}
}

// callersOf returns the services that an intention names as callers of a service, and the observed ones whose calls still pass.
func (p *plan) callersOf(service *servicesfile.Service, calls []observed.Call) []configentry.Service {
	to, callers := p.service(service.Name), map[configentry.Service]bool{}
	for _, s := range p.steps {
		if s.wanted == nil || s.wanted.ServiceIntentions == nil || !s.wanted.Destination().Covers(to) {
			continue
		}
		for _, source := range s.wanted.ServiceIntentions.Sources {
			from := source.Service().Folded()
			callers[from] = callers[from] || source.AllowsSome()
		}
	}
	for _, c := range calls {
		if c.Destination == to && (c.Forecast.Denies != observed.All || c.Forecast.Lifted()) {
			callers[c.Source] = true
		}
	}
	maps.DeleteFunc(callers, func(from configentry.Service, calls bool) bool {
		return !calls || from.Partition != to.Partition || from.Peer != "" || !configentry.IsHost(from.Name) // they have no name of this table
	})
	return slices.SortedFunc(maps.Keys(callers), configentry.Service.Compare)
}

// callersLacking returns the callers with a running task that uses names, but cannot at one of these ports.
func (s *servers) callersLacking(ctx context.Context, callers []configentry.Service, ports []int) (lacking []string, _ error) {
	for _, caller := range callers {
		tasks, err := s.tasks(ctx, caller)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(tasks, func(t *proxycfg.NameTask) bool {
			isUnusable := func(port int) bool { return !slices.Contains(t.NamePorts, port) || slices.Contains(t.OwnPorts, port) }
			return len(t.NamePorts) > 0 && slices.ContainsFunc(ports, isUnusable)
		}) {
			lacking = append(lacking, caller.String())
		}
	}
	return lacking, nil
}
