package move

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/model/observed"
)

// outsider is a caller or destination without a sidecar, with what AWS knows about it.
type outsider struct {
	Address netip.Addr
	Port    int    `json:",omitempty"` // that was called, if the sockets show it
	Owner   string `json:",omitempty"`
	Last    time.Time
	// Undirected is true if the sockets do not show which end has called.
	Undirected bool `json:",omitempty"`

	open bool
	// interfaces are the owner's current ones. Without any, its security groups are unknown.
	interfaces []*inspect.NetworkInterface
}

func (o outsider) String() string { return o.Address.String() + o.ownerSuffix() }

func (o outsider) ownerSuffix() string {
	if o.Owner == "" {
		return ""
	}
	return " (" + o.Owner + ")"
}

func (o outsider) isLoadBalancer() bool {
	return slices.ContainsFunc(o.interfaces, (*inspect.NetworkInterface).IsLoadBalancer)
}

func (s *movingService) owner() observed.Owner {
	return observed.Owner{Cluster: s.origin.Cluster, Group: "service:" + s.origin.Service}
}

// serviceOf returns the imported service that is an owner, or nil.
func (m *moveState) serviceOf(owner observed.Owner) *movingService {
	if i := slices.IndexFunc(m.services, func(s *movingService) bool { return s.owner() == owner }); i >= 0 {
		return m.services[i]
	}
	return nil
}

// outsiders identifies the reported ends of the connections of s. It leaves out the tasks of imported services, which have their own steps,
// and what -since excludes.
func (m *moveState) outsiders(s *movingService, reported []observed.Outsider) (all []outsider) {
	for _, r := range reported {
		r.Owner = m.network.ownerOf(r)
		if m.serviceOf(r.Owner) != nil || !r.Open && r.Last.Before(m.since) {
			continue
		}
		o := outsider{Address: r.Address, Port: r.Port, Last: r.Last, Undirected: r.Undirected, open: r.Open}
		if r.Owner != (observed.Owner{}) {
			o.Owner = describeOwner(r.Owner)
			o.interfaces = m.network.interfacesOf(r.Owner)
		} else if i := m.network.At(s.vpc(), r.Address.String()); i != nil {
			if m.network.services[i.ID] != nil {
				continue
			}
			o.Owner = i.Owner()
			o.interfaces = []*inspect.NetworkInterface{i}
		}
		all = append(all, o)
	}
	return all
}

func (n *network) interfacesOf(owner observed.Owner) (all []*inspect.NetworkInterface) {
	for _, id := range n.owned[owner] {
		if i := n.Interface(id); i != nil {
			all = append(all, i)
		}
	}
	return all
}

func describeOwner(o observed.Owner) string {
	if service, isService := strings.CutPrefix(o.Group, "service:"); isService {
		return "ECS service " + service
	}
	return "ECS tasks of " + strings.TrimPrefix(o.Group, "family:")
}

// vpc returns the VPC of the tasks of s, "" if it is unknown. Other VPCs can have the same addresses.
func (s *movingService) vpc() string {
	for _, e := range s.exposures {
		if e.Interface != nil {
			return e.Interface.VPC
		}
	}
	return ""
}

// outsideCallers returns the callers of s that have no sidecar.
func (m *moveState) outsideCallers(s *movingService) []outsider {
	return m.outsiders(s, s.sockets.Callers)
}

// callerNotes returns the callers of s that are not part of the move.
func (m *moveState) callerNotes(s *movingService) (notes []string) {
	var callers, undirected []outsider
	for _, o := range m.outsideCallers(s) {
		if o.Undirected && !o.isLoadBalancer() {
			undirected = append(undirected, o)
		} else {
			callers = append(callers, o)
		}
	}
	if len(callers) > 0 {
		notes = append(notes, "called from outside the mesh by "+describeOutsiders(callers))
	}
	if len(undirected) > 0 {
		notes = append(notes, "probably called from outside the mesh, over short connections, by "+describeOutsiders(undirected))
	}
	return notes
}

// destinationNotes returns what s calls past the mesh.
func (m *moveState) destinationNotes(s *movingService) (notes []string) {
	called := s.calledAddresses()
	if len(s.mesh.NamePorts()) > 0 {
		called = s.hostsOutsideMesh()
	}
	if len(called) > 0 {
		notes = append(notes, "it calls "+inspect.FirstItems(called)+" on the old path")
	}
	var destinations []string
	for _, o := range m.outsiders(s, s.sockets.Destinations) {
		if o.Owner != "" || o.Address.IsPrivate() { // AWS's own APIs alone have dozens of addresses
			destinations = append(destinations, withPort(o.Address.String(), o.Port)+o.ownerSuffix())
		}
	}
	if len(destinations) > 0 {
		notes = append(notes, "it calls, outside the mesh, "+inspect.FirstItems(inspect.Unique(destinations)))
	}
	return notes
}

func describeOutsiders(list []outsider) string {
	var texts []string
	for _, o := range list {
		texts = append(texts, o.String())
	}
	return inspect.FirstItems(inspect.Unique(texts))
}
