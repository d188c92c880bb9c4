package observed

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// Sockets is what the sidecars of a service's tasks have seen during a move. Unreported, Listeners and Recent are about the
// running tasks. The rest is stored like observed calls, so a service without tasks has it too.
type Sockets struct {
	Service    configentry.Service // of the tasks
	Unreported int                 `json:",omitempty"` // number of registered tasks without a report
	Listeners  []netip.AddrPort    `json:",omitempty"` // TCP addresses at which the tasks listen
	Calls      []DirectCall        `json:",omitempty"` // that the tasks have made past the mesh
	CallTimes  []CallTime          `json:",omitempty"` // has an element for each of Calls
	Recent     []DirectCall        `json:",omitempty"` // the calls to other tasks that are open, or were closed within about a minute

	Callers      []Outsider `json:",omitempty"` // without a sidecar, which have called the tasks
	Destinations []Outsider `json:",omitempty"` // without a sidecar, which the tasks have called by an address that has no Host
	Full         bool       `json:",omitempty"` // Calls or Callers lack some, because of a limit
	LastDropped  time.Time  `json:",omitzero"`  // when the last of those was reported
}

// DirectCall is a TCP connection past the mesh. It has either Host or Service.
type DirectCall struct {
	Host    string              `json:",omitempty"` // a name of the called address in the task's hosts file, as from Service Connect
	Service configentry.Service `json:",omitzero"`  // of the task at the other end
	Port    int                 // that was called; 0 for a call through Service Connect whose port the sockets do not show
}

// CallTime is when a task has last reported a call.
type CallTime struct {
	DirectCall
	Last time.Time // of the last report
}

// CallsSince returns the calls that were reported at or after a time. Those without a time are all returned.
func (s *Sockets) CallsSince(oldest time.Time) []DirectCall {
	return slices.DeleteFunc(slices.Clone(s.Calls), func(c DirectCall) bool {
		return slices.ContainsFunc(s.CallTimes, func(t CallTime) bool { return t.DirectCall == c && t.Last.Before(oldest) })
	})
}

// Compare orders calls by host, service and port.
func (c DirectCall) Compare(o DirectCall) int {
	return cmp.Or(cmp.Compare(c.Host, o.Host), c.Service.Compare(o.Service), cmp.Compare(c.Port, o.Port))
}

// Listens reports whether a task listens at a port, on any address.
func (s *Sockets) Listens(port int) bool {
	return slices.ContainsFunc(s.Listeners, func(at netip.AddrPort) bool { return int(at.Port()) == port })
}

// Occupies reports whether a task listens on the wildcard address at a port, so that the sidecar cannot serve names there.
func (s *Sockets) Occupies(port int) bool {
	return slices.ContainsFunc(s.Listeners, func(at netip.AddrPort) bool { return int(at.Port()) == port && at.Addr().IsUnspecified() })
}

// DirectUse is how tasks call one service of the name table past the mesh.
type DirectUse struct {
	Listed   bool  // at a port that the table has
	Unlisted []int // the other ports, at which a published name would not work
}

// CalledNames returns the part of a name table on which the result of Uses depends.
func (s *Sockets) CalledNames(names *configentry.NameIndex) []configentry.Name {
	var hosts []string
	for _, c := range s.Calls {
		hosts = append(hosts, c.Host)
		hosts = append(hosts, names.Hosts(c.Service)...)
	}
	return names.Entries(hosts...)
}

// Uses returns the services of a name table that the tasks call past the mesh. appPorts returns the ports of a service's
// application, which the proxy of Service Connect calls in place of the name's port.
func (s *Sockets) Uses(table []configentry.Name, appPorts func(configentry.Service) []int) map[configentry.Service]DirectUse {
	byHost := map[string][]configentry.Name{}
	ports := map[configentry.Service][]int{}
	for _, n := range table {
		to := n.Destination(s.Service.Partition)
		byHost[n.Name] = append(byHost[n.Name], n)
		ports[to] = append(ports[to], n.Port)
	}

	uses := map[configentry.Service]DirectUse{}
	add := func(to configentry.Service, port int, listed bool) {
		use := uses[to]
		if listed {
			use.Listed = true
		} else if !slices.Contains(use.Unlisted, port) {
			use.Unlisted = append(use.Unlisted, port)
		}
		uses[to] = use
	}
	calledByHost := map[configentry.Service]bool{}
	for _, c := range s.Calls {
		if entries := byHost[c.Host]; entries != nil {
			i := slices.IndexFunc(entries, func(n configentry.Name) bool { return n.Port == c.Port })
			to := entries[max(i, 0)].Destination(s.Service.Partition)
			add(to, c.Port, i >= 0 || c.Port == 0)
			calledByHost[to] = true
		}
	}
	for _, c := range s.Calls {
		// Unless its listener was recognized, any port may be the one at which Service Connect has delivered the calls to a host.
		mayBeServiceConnect := calledByHost[c.Service] && !slices.Contains(s.Calls, DirectCall{Service: c.Service})
		if ports[c.Service] != nil && !mayBeServiceConnect {
			add(c.Service, c.Port, c.Port == 0 || slices.Contains(ports[c.Service], c.Port) || slices.Contains(appPorts(c.Service), c.Port))
		}
	}
	return uses
}
