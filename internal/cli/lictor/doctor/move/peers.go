package move

import (
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// callsPeers reports whether the tasks of s were seen to call each other past the mesh.
func (s *movingService) callsPeers() bool {
	_, byName := s.uses[s.id] // needs the name table
	return byName || s.asCaller().CallsPeers()
}

// publishesOwnName reports whether a task of s can send a call to one of its own names into the mesh.
func (s *movingService) publishesOwnName() bool {
	return slices.ContainsFunc(s.proxies, func(p *api.AgentService) bool {
		task := inspect.NameTask(p)
		toMesh, kept := map[string]bool{}, map[string]bool{}
		for _, n := range s.names {
			toMesh[n.Name] = toMesh[n.Name] || task.Use(&n) == proxycfg.ToMesh
			kept[n.Name] = kept[n.Name] || task.Use(&n) == proxycfg.ToOwnTask
		}
		return slices.ContainsFunc(s.names, func(n configentry.Name) bool { return toMesh[n.Name] && !kept[n.Name] })
	})
}

// peersNote returns what calls between the tasks of s mean for its move, or "".
func (m *moveState) peersNote(s *movingService) string {
	inMesh := slices.ContainsFunc(m.observed.Calls, func(c observed.Call) bool { return c.Source == s.id && c.Destination == s.id })
	switch {
	case (s.callsPeers() || inMesh) && s.publishesOwnName():
		return "warning: its tasks call each other, but in them its own name leads to one instance at a time. If they find their peers " +
			"by that name, the cluster splits without an error. The cause is listen, or that name's port in name_ports"
	case s.callsPeers():
		return "its tasks call each other: Cloud Map or Service Connect has to stay. With listen, or a port of its own name in " +
			"name_ports, a cluster can lose its peers"
	}
	return ""
}

// hasUpstream reports whether all tasks of s have an upstream for a service, so that they need none of its names.
func (s *movingService) hasUpstream(to configentry.Service) bool { return s.asCaller().HasUpstream(to) }
