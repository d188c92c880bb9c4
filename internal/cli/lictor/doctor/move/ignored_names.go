package move

import (
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/model/observed"
)

// outlastsRestart reports whether a restart cannot end a caller's connections to s on the old path: all its tasks have started with
// the names, and no fallback can have opened the connections. Enforcing closes those of a fallback.
func (m *moveState) outlastsRestart(path observed.OldPath, s *movingService) bool {
	caller := m.service(path.Source)
	if caller == nil || path.Connections == 0 {
		return false
	}
	since := m.tableIndex
	if m.audits(s) {
		since = max(since, s.healthySince)
	}
	older := slices.ContainsFunc(caller.proxies, func(p *api.AgentService) bool { return p.CreateIndex <= since })
	return len(caller.proxies) > 0 && !older && !caller.mesh.LacksName(s.id)
}

// ignoringNames returns the callers that have the names of s, and still call its tasks past the mesh. They query DNS themselves, or
// know addresses. The count of open connections misses short ones, so recent calls count too.
func (m *moveState) ignoringNames(s *movingService) (callers []string) {
	ports := s.mesh.CalledPorts()
	for _, caller := range m.services {
		open := slices.ContainsFunc(m.observed.OldPaths, func(p observed.OldPath) bool {
			return p.Source == caller.id && p.Destination == s.id && m.outlastsRestart(p, s)
		})
		recent := slices.ContainsFunc(caller.sockets.Recent, func(c observed.DirectCall) bool {
			return c.Service == s.id && slices.Contains(ports, c.Port)
		})
		if open || recent && len(s.names) > 0 && (!caller.mesh.LacksName(s.id) || caller.mesh.HasUpstream(s.id)) {
			callers = append(callers, caller.id.String())
		}
	}
	return callers
}

// idleConnections returns the restarts that end the idle connections of Service Connect to s. Its proxy keeps those of a fallback, or
// from before the switch, for an hour. Only after a restart is it known whether the caller ignores the names.
func (m *moveState) idleConnections(s *movingService) hindrance {
	var h hindrance
	var callers []string
	ignoring := m.ignoringNames(s)
	for _, caller := range m.services {
		isOlder := func(p *api.AgentService) bool { return p.CreateIndex <= max(m.tableIndex, s.healthySince) }
		mayBeIdle := caller != s && caller.hasServiceConnect() && slices.ContainsFunc(caller.proxies, isOlder)
		if mayBeIdle && slices.Contains(ignoring, caller.id.String()) {
			callers = append(callers, caller.id.String())
			restart := m.restart(caller)
			if restart.exists() {
				return restart
			}
			h.next = appendNew(h.next, restart.next...)
		}
	}
	if len(callers) > 0 {
		h.obstacle = "it has connections past the mesh from " + inspect.FirstItems(callers) + ", which Service Connect may only keep idle"
	}
	return h
}

// resolverNote names the usual reasons for the callers of ignoringNames.
const resolverNote = "a caller that has its names stays past the mesh if it ignores /etc/hosts, as dns_sd_configs of Prometheus and " +
	"the resolvers of nginx and HAProxy do"
