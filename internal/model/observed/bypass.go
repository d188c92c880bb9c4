package observed

import (
	"fmt"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
)

// OnlyMeshCalls is what holds for every enforced service, whatever was observed. The servers cannot read security groups.
const OnlyMeshCalls = "Intentions apply only to calls through the mesh. An application's own port is open unless you have closed it: " +
	"check that with 'lictor doctor -security', or during a move with 'lictor doctor -move'."

// maxNamedCallers limits the services in one sentence.
const maxNamedCallers = 10

// Bypassing has the services with a sidecar whose calls to a destination do not pass its proxy. Enforcing does not affect these calls.
type Bypassing struct {
	// Bypasses are the calls past the mesh that tasks have reported, unless the caller has moved into the mesh since.
	Bypasses []Bypass `json:",omitempty"`
	// WithoutNames are the other services that cannot use a name with `Fallback`, so that any call to it would bypass the mesh.
	WithoutNames []configentry.Service `json:",omitempty"`
}

// Bypass has the calls of one service to another past the mesh.
type Bypass struct {
	Source      configentry.Service `json:",omitzero"` // the caller; omitted if the token cannot read it
	Destination configentry.Service // the called service
	Last        time.Time           // when a task has last reported such a call
	Change      string              `json:",omitempty"` // what moves these calls into the mesh, if that is known
}

func (b Bypass) String() string {
	last := b.Last.UTC().Format(time.RFC3339)
	switch b.Source {
	case configentry.Service{}:
		return fmt.Sprintf("Calls of a service that the token cannot read to %s bypass the mesh, last at %s.", b.Destination, last)
	case b.Destination:
		return fmt.Sprintf("Calls between the tasks of %s bypass the mesh, last at %s.", b.Destination, last)
	}
	text := fmt.Sprintf("Calls of %s to %s bypass the mesh and its intentions, last at %s.", b.Source, b.Destination, last)
	if b.Change == "" {
		return text + " Connections from before a switch can last some minutes; otherwise see 'lictor doctor -move'."
	}
	// Only the doctor and explain also name the intentions that have to precede Change.
	return text + " The caller lacks name_ports: see 'lictor doctor -move' or 'lictor explain'."
}

// PastMesh returns a sentence for each way in which calls pass no proxy, or may do so. sockets are those of the destinations.
func (b Bypassing) PastMesh(sockets []Sockets) (all []string) {
	for _, bypass := range b.Bypasses {
		all = append(all, bypass.String())
	}
	for _, s := range sockets {
		if len(s.Callers) > 0 {
			latest := slices.MaxFunc(s.Callers, func(a, b Outsider) int { return a.Last.Compare(b.Last) })
			all = append(all, fmt.Sprintf("%s was called without a sidecar, last by %s at %s. Intentions do not apply to such calls.",
				s.Service, latest.Address, latest.Last.Format(time.RFC3339)))
		}
		if s.Full {
			all = append(all, fmt.Sprintf("Some callers and calls of %s past the mesh are missing: the limit was reached, last at %s.",
				s.Service, s.LastDropped.Format(time.RFC3339)))
		}
	}
	if len(b.WithoutNames) > 0 {
		all = append(all, fmt.Sprintf("Tasks of %s lack name_ports for some or all names, so calls to those would bypass the mesh, "+
			"although none was reported so far. Run 'lictor doctor -move' after they have made their calls.", someNames(b.WithoutNames)))
	}
	return all
}

func someNames(services []configentry.Service) string {
	var names []string
	for _, s := range services {
		names = append(names, s.String())
	}
	return plural.List(names, maxNamedCallers)
}
