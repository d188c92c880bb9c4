package move

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

const awaitConnections = "wait a minute; a task cannot report its connections without a server, " +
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
			add(m.redeploy(caller, settings, caller.mesh.Steps(caller.origin.Service, settings)...))
		}
	}
	for _, path := range m.observed.OldPaths {
		staysOnOldPath := path.Source == s.id && (s.mesh.LacksName(s.id) || s.mesh.CallsPeers()) // see remainingCalls
		if path.Destination != s.id || slices.Contains(callers, path.Source.String()) || staysOnOldPath || m.outlastsRestart(path, s) {
			continue
		}
		if path.Connections == 0 {
			add(hindrance{path.Source.String() + " has not reported its connections", []string{awaitConnections}})
			continue
		}
		facts = append(facts, fmt.Sprintf("%s has %s on the old path", path.Source, plural.Count(path.Connections, "connection")))
		if caller := m.service(path.Source); caller == nil || caller.mesh.LacksName(s.id) {
			next = append(next, s.explainCommand(path.Source.String()))
		} else {
			add(m.restart(caller))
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
	if to == caller.id || !use.Listed || !caller.mesh.LacksName(to) {
		return false
	}
	atName := func(c observed.DirectCall) bool { return c.Service == to && !slices.Contains(use.Unlisted, c.Port) }
	return !caller.mesh.HasUpstream(to) || slices.ContainsFunc(caller.sockets.Recent, atName) && !caller.mesh.RisksPeers(to)
}

// settings returns the settings for all observed calls of s, or nil if it has them.
func (m *moveState) settings(s *movingService) *callerSettings {
	called := slices.SortedFunc(maps.Keys(s.uses), configentry.Service.Compare)
	return s.mesh.Settings(slices.DeleteFunc(called, func(to configentry.Service) bool { return !m.needsSettings(s, to) }))
}

func (m *moveState) restart(s *movingService) hindrance {
	return m.redeploy(s, nil, s.update("--force-new-deployment"))
}

// redeploy returns the steps of a deployment with the intentions that have to precede it, or an obstacle if it could cut an observed
// call. The new tasks move their calls to all services into the mesh, whichever of them the deployment is for. settings are nil if
// they stay.
func (m *moveState) redeploy(s *movingService, settings *callerSettings, steps ...string) hindrance {
	if s.isDeploying() {
		return hindrance{obstacle: s.id.String() + " has an unfinished deployment"}
	}
	advice := tasknames.Advice{Settings: settings}
	moves := m.mesh.Moves(s.id, advice)
	for _, to := range slices.SortedFunc(maps.Keys(s.uses), configentry.Service.Compare) {
		isOpen := func(p observed.OldPath) bool { return p.Source == s.id && p.Destination == to && p.Connections > 0 }
		if m.needsSettings(s, to) || to != s.id && slices.ContainsFunc(m.observed.OldPaths, isOpen) {
			moves = append(moves, m.mesh.Enter(arrival.Pair{Source: s.id, Destination: to}))
		}
	}

	var first []string
	for _, move := range moves {
		switch {
		case move.Cause == arrival.UnlistedPort:
			return hindrance{obstacle: move.DescribeRisk(advice)}
		case move.Route.Unserved != "": // A fallback does not count, since it needs the servers.
			return hindrance{obstacle: fmt.Sprintf("%s also calls %s, which has no healthy instance in the mesh", s.id, move.Route.Unserved)}
		}
		for _, to := range move.Route.Always {
			if m.mayDeny(s, to) {
				first = appendNew(first, m.allowFirst(s, to))
			}
		}
	}
	return hindrance{next: append(first, steps...)}
}

// isDeploying reports whether the tasks of s differ, so that its next settings are unknown. A draining task has only its proxy here.
func (s *movingService) isDeploying() bool {
	proxies := s.mesh.Tasks
	return slices.ContainsFunc(s.tasks, func(t *inspect.Task) bool { return t.TaskDefinitionARN != s.tasks[0].TaskDefinitionARN }) ||
		slices.ContainsFunc(proxies, func(t tasknames.Task) bool { return !slices.Equal(t.NamePorts, proxies[0].NamePorts) })
}

func (m *moveState) allowFirst(caller *movingService, to configentry.Service) string {
	apply := cmp.Or(m.service(to), caller).applyMesh() // a service that no import has is most likely in the directory of its caller
	return fmt.Sprintf(`first add %s to mesh/service-intentions/%s.hcl, with Action = "allow", and run %s`, caller.id, to.Name, apply)
}
