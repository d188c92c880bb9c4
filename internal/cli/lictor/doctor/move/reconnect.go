package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

const awaitConnections = "wait a minute; a task cannot report its connections without a server, with an old sidecar, " +
	"or while it keeps one to an address that DNS does not show"

// checkReconnected is step 4.
func (m *moveState) checkReconnected(s *movingService) (obstacle string, next []string) {
	var callers, facts []string
	add := func(h hindrance) {
		next = appendNew(next, h.next...)
		if h.exists() {
			facts = appendNew(facts, h.obstacle)
		}
	}
	for _, caller := range m.services {
		if m.needsSettings(caller, s.id) {
			callers = append(callers, caller.id.String())
			settings := m.settings(caller)
			add(m.redeploy(caller, settings.NamePorts, m.caller(caller).Steps(caller.origin.Service, settings)...))
		}
	}
	for _, path := range m.observed.OldPaths {
		staysOnOldPath := path.Source == s.id && (m.lacksName(s, s.id) || s.callsPeers()) // see remainingCalls
		if path.Destination != s.id || slices.Contains(callers, path.Source.String()) || staysOnOldPath || m.outlastsRestart(path, s) {
			continue
		}
		if path.Connections == 0 {
			add(hindrance{path.Source.String() + " has not reported its connections", []string{awaitConnections}})
			continue
		}
		facts = append(facts, fmt.Sprintf("%s has %s on the old path", path.Source, plural.Count(path.Connections, "connection")))
		i := slices.IndexFunc(m.services, func(caller *movingService) bool { return caller.id == path.Source })
		if i < 0 || m.lacksName(m.services[i], s.id) {
			next = append(next, s.explainCommand(path.Source.String()))
		} else {
			add(m.restart(m.services[i]))
		}
	}
	if missing, remedy := m.missingCalls(s); missing != "" {
		add(hindrance{missing, []string{remedy}})
	}

	switch {
	case len(callers) == 1:
		facts = slices.Insert(facts, 0, callers[0]+" calls it on the old path")
	case len(callers) > 1:
		facts = slices.Insert(facts, 0, inspect.FirstItems(callers)+" call it on the old path")
	}
	return strings.Join(facts, "; "), next
}

// needsSettings reports whether caller was seen to call another service, and cannot call it through the mesh. Observed calls outlast
// the deployment that adds an upstream, so with one only recent calls count.
func (m *moveState) needsSettings(caller *movingService, to configentry.Service) bool {
	use := caller.uses[to]
	if to == caller.id || !use.Listed || !m.lacksName(caller, to) {
		return false
	}
	atName := func(c observed.DirectCall) bool { return c.Service == to && !slices.Contains(use.Unlisted, c.Port) }
	return !caller.hasUpstream(to) || slices.ContainsFunc(caller.sockets.Recent, atName) && !m.caller(caller).RisksPeers(to)
}

// settings returns the settings for all observed calls of s, or nil if it has them.
func (m *moveState) settings(s *movingService) *callerSettings {
	called := slices.SortedFunc(maps.Keys(s.uses), configentry.Service.Compare)
	return m.caller(s).Settings(slices.DeleteFunc(called, func(to configentry.Service) bool { return !m.needsSettings(s, to) }))
}

func (m *moveState) restart(s *movingService) hindrance {
	return m.redeploy(s, nil, s.update("--force-new-deployment"))
}

// redeploy returns the steps of a deployment with the intentions that have to precede it, or an obstacle if it could cut an observed
// call. The new tasks move their calls to all services into the mesh, whichever of them the deployment is for. namePorts are nil if
// they stay.
func (m *moveState) redeploy(s *movingService, namePorts []int, steps ...string) hindrance {
	if s.isDeploying() {
		return hindrance{obstacle: s.id.String() + " has an unfinished deployment"}
	}
	var first []string
	denying := m.mayDeny(s)
	caller := m.caller(s)
	for _, to := range m.services {
		use, called := s.uses[to.id]
		if !called || to == s {
			continue
		}
		if risk := caller.RiskAtOtherPorts(to.id, use.Unlisted, namePorts); risk != "" {
			return hindrance{obstacle: risk}
		}
		moves := m.needsSettings(s, to.id) || slices.ContainsFunc(m.observed.OldPaths, func(p observed.OldPath) bool {
			return p.Source == s.id && p.Destination == to.id && p.Connections > 0
		})
		switch {
		case moves && len(to.proxies) == 0:
			return hindrance{obstacle: fmt.Sprintf("%s also calls %s, which has no healthy instance in the mesh", s.id, to.id)}
		case moves && slices.Contains(denying, to):
			first = append(first, allowFirst(s, to))
		}
	}
	return hindrance{next: append(first, steps...)}
}

// isDeploying reports whether the tasks of s differ, so that its next settings are unknown. A draining task has only its proxy here.
func (s *movingService) isDeploying() bool {
	proxies := s.asCaller().Tasks
	return slices.ContainsFunc(s.tasks, func(t *inspect.Task) bool { return t.TaskDefinitionARN != s.tasks[0].TaskDefinitionARN }) ||
		slices.ContainsFunc(proxies, func(t tasknames.Task) bool { return !slices.Equal(t.NamePorts, proxies[0].NamePorts) })
}

func allowFirst(caller, to *movingService) string {
	return fmt.Sprintf(`first add %s to mesh/service-intentions/%s.hcl, with Action = "allow", and run %s`, caller.id, to.id.Name, applyMesh)
}
