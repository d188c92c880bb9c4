package move

import (
	"slices"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// publishesOwnName reports whether a task of s can send a call to one of its own names into the mesh.
func (s *movingService) publishesOwnName() bool {
	return slices.ContainsFunc(s.mesh.Tasks, func(task tasknames.Task) bool {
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
	case (s.mesh.CallsPeers() || inMesh) && s.publishesOwnName():
		return "warning: its tasks call each other, but in them its own name leads to one instance at a time. If they find their peers " +
			"by that name, the cluster splits without an error. The cause is listen, or that name's port in name_ports"
	case s.mesh.CallsPeers():
		return "its tasks call each other: Cloud Map or Service Connect has to stay. With listen, or a port of its own name in " +
			"name_ports, a cluster can lose its peers"
	}
	return ""
}
