package move

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/diagnosis/arrival"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
)

// callerSettings are what a service has to be deployed with, so that its observed calls go through the mesh.
type callerSettings = tasknames.Settings

// addSockets gives the services their reports.
func (m *moveState) addSockets() {
	for _, sockets := range m.observed.Sockets {
		if s := m.service(sockets.Service); s != nil {
			sockets.Calls = sockets.CallsSince(m.since)
			sockets.Full = sockets.Full && !sockets.LastDropped.Before(m.since)
			s.sockets, s.reported = sockets, sockets.Unreported == 0
		}
	}
}

// service returns an imported service, or nil.
func (m *moveState) service(id configentry.Service) *movingService {
	if i := slices.IndexFunc(m.services, func(s *movingService) bool { return s.id == id }); i >= 0 {
		return m.services[i]
	}
	return nil
}

// addMesh sets what decides about the calls between the services. The default policy is not known, and counts as deny.
func (m *moveState) addMesh() {
	f := arrival.Facts{Entries: slices.Concat(m.intentions, m.routes), Calls: m.observed.Calls}
	f.ServedOtherwise = func(id configentry.Service) bool { return m.service(id) == nil } // its instances were not read
	partitions := map[string]bool{}
	for _, s := range m.services {
		partitions[s.id.Partition] = true
		s.sockets.Service = s.id
		f.Sockets = append(f.Sockets, s.sockets)
		for _, p := range s.proxies {
			port := s.servicePorts[p.Proxy.DestinationServiceID]
			f.Proxies = append(f.Proxies, arrival.Proxy{Instance: inspect.Sidecar(s.id, p), ServicePort: port})
		}
	}
	for partition := range partitions {
		f.Entries = append(f.Entries, arrival.TableEntry(partition, &m.table))
	}

	m.mesh = arrival.New(f)
	for _, s := range m.services {
		s.mesh = m.mesh.Source(s.id)
	}
	for _, s := range m.services {
		s.uses = maps.Clone(m.mesh.Uses(s.id))
		m.addUnnamedUses(s)
	}
}

// addUnnamedUses adds the calls of s to services without a name in the table. Only an upstream can move them into the mesh.
func (m *moveState) addUnnamedUses(s *movingService) {
	for _, c := range s.sockets.Calls {
		to := m.service(c.Service)
		if to == nil || len(to.names) > 0 || s.mesh.HasUpstream(to.id) && !slices.Contains(s.sockets.Recent, c) {
			continue
		}
		use := s.uses[to.id]
		if port := cmp.Or(c.Port, to.mesh.ServicePort()); !slices.Contains(use.Unlisted, port) {
			use.Unlisted = append(use.Unlisted, port)
		}
		s.uses[to.id] = use
	}
}

// remainingCalls returns the observed calls to s that no setting moves into the mesh.
func (m *moveState) remainingCalls(s *movingService) (all []string) {
	if _, callsItself := s.uses[s.id]; callsItself {
		all = append(all, "its tasks call each other")
	}
	for _, caller := range m.ignoringNames(s) {
		all = append(all, caller+" has its names, and calls it past the mesh")
	}
	for _, other := range m.services {
		if ports := other.uses[s.id].Unlisted; len(ports) > 0 && other != s {
			all = append(all, fmt.Sprintf("%s calls it at port %s", other.id, tasknames.JoinPorts(ports)))
		}
	}
	return all
}

// notes returns what the tasks of s have reported, as far as it matters to the move.
func (m *moveState) notes(s *movingService) (all []string) {
	if _, starting := m.withoutInstance(s); starting > 0 {
		all = append(all, "not counted, since still starting: "+plural.Count(starting, "task"))
	}
	if note := m.peersNote(s); note != "" {
		all = append(all, note)
	}
	own := s.mesh.AppPorts()
	for _, port := range own {
		if s.reported && !s.sockets.Listens(port) {
			all = append(all, fmt.Sprintf("nothing listens on its port %d", port))
		}
		if at, ok := s.unreachableListener(port); ok {
			all = append(all, fmt.Sprintf("it listens on %s, where the proxy does not call it, instead of 127.0.0.1", at))
		}
	}
	var held []string
	for _, n := range s.mesh.Names.Table {
		if s.sockets.Occupies(n.Port) && !slices.Contains(own, n.Port) && n.Destination(s.id.Partition) != s.id {
			held = append(held, net.JoinHostPort(n.Name, strconv.Itoa(n.Port)))
		}
	}
	if len(held) > 0 {
		all = append(all, inspect.FirstItems(held)+" is held back in its tasks, where a container listens on that port")
	}
	return all
}

// unreachableListener returns the listener at a port, if s has only ones at loopback addresses that no proxy calls.
func (s *movingService) unreachableListener(port int) (found netip.AddrPort, ok bool) {
	for _, at := range s.sockets.Listeners {
		if int(at.Port()) != port {
			continue
		}
		host := at.Addr().Unmap()
		called := func(p *api.AgentService) bool { return p.Proxy.LocalServiceAddress == host.String() }
		if !host.IsLoopback() || host.Is6() || host.String() == "127.0.0.1" || slices.ContainsFunc(s.proxies, called) {
			return netip.AddrPort{}, false
		}
		found = at
	}
	return found, found.IsValid()
}

// calledAddresses returns the names and other services that s was seen to call, with their ports.
func (s *movingService) calledAddresses() (all []string) {
	for _, c := range s.sockets.Calls {
		name := c.Host
		if name == "" {
			name = c.Service.String()
		}
		if c.Service != s.id && !slices.ContainsFunc(s.sockets.Calls, func(other observed.DirectCall) bool { return repeats(c, other) }) {
			all = append(all, withPort(name, c.Port))
		}
	}
	return inspect.Unique(all)
}

// repeats reports whether a call is another's with fewer details. One through Service Connect shows at the name and at the task.
func repeats(c, other observed.DirectCall) bool {
	if c.Host == other.Host && c.Service == other.Service {
		return c.Port == 0 && other.Port != 0
	}
	label, _, _ := strings.Cut(other.Host, ".")
	return c.Host == "" && label == c.Service.Name
}

// withPort returns an address. The port is 0 if Service Connect has hidden it.
func withPort(name string, port int) string {
	if port == 0 {
		return name
	}
	return net.JoinHostPort(name, strconv.Itoa(port))
}
