// Package tasknames decides which settings the tasks of a service need to call other services by their host names. Explain, the plan
// of lictor apply and the doctor all give this advice.
package tasknames

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/observed"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Caller is a service that calls others.
type Caller struct {
	Service configentry.Service
	Tasks   []Task
	Table   []configentry.Name // the entries for its namespace
	Sockets observed.Sockets   // zero unless its tasks have reported
}

// Task is a registered sidecar.
type Task struct {
	proxycfg.NameTask
	Upstreams []catalog.Upstream
	// ServicePort is that of the service's own registration, or 0. It differs from the default port with listen = "port:N".
	ServicePort int
}

// NewTask reads the registration of a sidecar.
func NewTask(scope tenancy.Scope, p *catalog.Proxy) Task {
	return Task{NameTask: proxycfg.NewNameTask(scope, p), Upstreams: p.Upstreams}
}

// HasUpstream reports whether the application can call a service at a local port or socket.
func (t *Task) HasUpstream(to configentry.Service) bool {
	return slices.ContainsFunc(t.Upstreams, func(u catalog.Upstream) bool {
		s := proxycfg.Destination(&u, t.Service.Scope)
		bound := u.LocalBindPort != 0 || u.LocalBindSocketPath != ""
		return bound && s.Scope == to.Scope && s.Peer == to.Peer && tenancy.SameName(s.Name, to.Name)
	})
}

// HasUpstream reports whether all tasks have an upstream for a service, so that they need none of its names.
func (c *Caller) HasUpstream(to configentry.Service) bool {
	return len(c.Tasks) > 0 && !slices.ContainsFunc(c.Tasks, func(t Task) bool { return !t.HasUpstream(to) })
}

// LeadsTo reports whether an entry of the table is one of a service.
func (c *Caller) LeadsTo(n *configentry.Name, to configentry.Service) bool {
	return strings.EqualFold(n.Service, to.Name) && n.Destination(c.Service.Partition).Scope == to.Scope && to.Peer == ""
}

// Entries returns the entries that the caller needs for a service: those of its names, also where they lead to other services.
func (c *Caller) Entries(to configentry.Service) (entries []configentry.Name) {
	var hosts []string
	for i := range c.Table {
		if c.LeadsTo(&c.Table[i], to) {
			hosts = append(hosts, c.Table[i].Name)
		}
	}
	for i := range c.Table {
		if slices.Contains(hosts, c.Table[i].Name) {
			entries = append(entries, c.Table[i])
		}
	}
	return entries
}

// LacksName reports whether a task cannot send all calls to the names of a service through the mesh.
func (c *Caller) LacksName(to configentry.Service) bool {
	entries := c.Entries(to)
	return slices.ContainsFunc(c.Tasks, func(t Task) bool {
		return slices.ContainsFunc(entries, func(n configentry.Name) bool { return t.Use(&n) != proxycfg.ToMesh })
	})
}

// CallsPeers reports whether the tasks were seen to call each other past the mesh. They may be a cluster that finds its members by
// its own name, which in the mesh has one address.
func (c *Caller) CallsPeers() bool {
	_, byName := c.Sockets.Uses(c.Table, func(configentry.Service) []int { return nil })[c.Service]
	return byName || slices.ContainsFunc(c.Sockets.Calls, func(call observed.DirectCall) bool { return call.Service == c.Service })
}

// AppPorts returns the ports of the application to which the proxies send calls.
func (c *Caller) AppPorts() (ports []int) {
	for _, t := range c.Tasks {
		ports = slices.AppendSeq(ports, maps.Values(t.Ports))
	}
	return slices.DeleteFunc(unique(ports), func(port int) bool { return port == 0 })
}

// CalledPorts returns the ports at which calls past the mesh reach the application. The sidecar relays one that it has given up.
func (c *Caller) CalledPorts() []int {
	ports := c.AppPorts()
	for _, t := range c.Tasks {
		if t.ServicePort != 0 {
			ports = append(ports, t.ServicePort)
		}
	}
	return unique(ports)
}

// ServicePort returns the default port of the application without listen, or 0.
func (c *Caller) ServicePort() int {
	if len(c.Tasks) == 0 {
		return 0
	}
	return cmp.Or(c.Tasks[0].ServicePort, c.Tasks[0].Ports[""])
}

// NamePorts returns the name ports that any task has.
func (c *Caller) NamePorts() (ports []int) {
	for _, t := range c.Tasks {
		ports = append(ports, t.NamePorts...)
	}
	return unique(ports)
}

func unique(ports []int) []int { return slices.Compact(slices.Sorted(slices.Values(ports))) }
