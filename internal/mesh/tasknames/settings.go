package tasknames

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
)

const (
	listenLoopback = "loopback"
	// firstUpstreamPort is where the search for the local port of an upstream begins.
	firstUpstreamPort = 9191
	// firstSparePort is where the search for another port of the application begins.
	firstSparePort = 18080
)

// Settings are what a service has to be deployed with, so that its calls go through the mesh.
type Settings struct {
	NamePorts []int  // the complete list for `name_ports`
	Listen    string `json:",omitempty"` // the value for `listen`, if the application has to free a port
	Loopback  []int  `json:",omitempty"` // the ports at which its containers have to listen on 127.0.0.1
	// SparePort is set if `listen = "port:N"` with this port does as well as Listen and Loopback.
	SparePort int `json:",omitempty"`
	// Upstreams are to be added in place of the names at a port that the tasks need for their peers.
	Upstreams []string `json:",omitempty"`
}

// Settings returns the settings with which the caller reaches some services, or nil for no service. It adds no other port: each is
// one that no container of the task may bind.
func (c *Caller) Settings(services []configentry.Service) *Settings {
	if len(services) == 0 {
		return nil
	}
	var needed []int
	var withoutNames []configentry.Service
	for _, to := range services {
		if c.RisksPeers(to) {
			withoutNames = append(withoutNames, to)
			continue
		}
		for _, n := range c.Entries(to) {
			needed = append(needed, n.Port)
		}
	}

	s := &Settings{NamePorts: unique(slices.Concat(needed, c.NamePorts()))}
	c.freePorts(s, needed)
	if s.Listen == "" {
		s.NamePorts = slices.DeleteFunc(s.NamePorts, c.holdsNamePort)
	}
	s.Upstreams = c.upstreamsFor(withoutNames, s.NamePorts)
	return s
}

// holdsNamePort reports whether the application holds a port in all tasks that have it in name_ports. The sidecar accepts that, but
// the tools that write task definitions refuse it.
func (c *Caller) holdsNamePort(port int) bool {
	held := false
	for _, t := range c.Tasks {
		if !slices.Contains(t.NamePorts, port) {
			continue
		}
		if !slices.Contains(t.OwnPorts, port) {
			return false
		}
		held = true
	}
	return held
}

// freePorts adds to s what makes the task's containers leave the needed ports to the sidecar.
func (c *Caller) freePorts(s *Settings, needed []int) {
	own := c.AppPorts()
	for _, port := range needed {
		if slices.Contains(own, port) {
			s.Listen = listenLoopback
		} else if c.Sockets.Occupies(port) && port != c.ServicePort() {
			s.Loopback = append(s.Loopback, port)
		}
	}
	if s.Listen != "" {
		// listen always applies to the default port, and also frees the ports that name_ports had before.
		s.Loopback = append(s.Loopback, c.ServicePort())
		for _, port := range s.NamePorts {
			if slices.Contains(own, port) && port != c.Tasks[0].Ports[""] {
				s.Loopback = append(s.Loopback, port)
			}
		}
	}
	s.Loopback = unique(s.Loopback)

	// port:N moves only the default port, and a closed application has to bind 127.0.0.1 in any case.
	if s.Listen != "" && len(s.Loopback) == 1 && !c.Tasks[0].Closed {
		s.SparePort = c.unusedPort(firstSparePort, s.NamePorts)
	}
}

// unusedPort returns the first port from a given one that neither the caller nor a name has. namePorts are the caller's next ones.
func (c *Caller) unusedPort(port int, namePorts []int) int {
	taken := slices.Concat(namePorts, c.CalledPorts())
	for _, t := range c.Tasks {
		for _, u := range t.Upstreams {
			taken = append(taken, u.LocalBindPort)
		}
	}
	hasPort := func(n configentry.Name) bool { return n.Port == port }
	for slices.Contains(taken, port) || c.Sockets.Listens(port) || slices.ContainsFunc(c.Names.Table, hasPort) {
		port++
	}
	return port
}

// RisksPeers reports whether the settings for the names of a service could take the caller's own name from its peers.
func (c *Caller) RisksPeers(to configentry.Service) bool {
	if !c.CallsPeers() {
		return false
	}
	own := c.AppPorts()
	for _, n := range c.EntriesTo(c.Service) {
		own = append(own, n.Port)
	}
	return slices.ContainsFunc(c.Entries(to), func(n configentry.Name) bool { return slices.Contains(own, n.Port) })
}

// upstreamsFor returns an upstream for each named port of the services, at local ports that the caller does not use. namePorts are
// its next ones.
func (c *Caller) upstreamsFor(services []configentry.Service, namePorts []int) (upstreams []string) {
	port := firstUpstreamPort
	for _, to := range services {
		name := to.Name
		if to.Scope != c.Service.Scope {
			name += "." + to.Namespace + "." + to.Partition
		}
		for _, servicePort := range c.servicePorts(to) {
			port = c.unusedPort(port, namePorts)
			upstreams = append(upstreams, strings.TrimSuffix(fmt.Sprintf("%s:%d/%s", name, port, servicePort), "/"))
			port++
		}
	}
	return upstreams
}

// servicePorts returns the named ports of a service that its entries lead to, with "" for the default port.
func (c *Caller) servicePorts(to configentry.Service) (names []string) {
	for _, n := range c.EntriesTo(to) {
		names = append(names, n.ServicePort)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Steps returns the instructions that give the caller some settings. name is what the user deploys.
func (c *Caller) Steps(name string, s *Settings) (steps []string) {
	if len(s.Upstreams) > 0 {
		steps = append(steps, fmt.Sprintf(`deploy %s with upstreams = ["%s"] besides those that it has, and let it call localhost at `+
			"these ports, so that its own name keeps leading to its peers", name, strings.Join(s.Upstreams, `", "`)))
		if len(s.Loopback) == 0 && slices.Equal(s.NamePorts, c.NamePorts()) {
			return steps
		}
	}
	deploy := fmt.Sprintf("deploy %s with name_ports = [%s]", name, JoinPorts(s.NamePorts))
	if s.Listen != "" {
		deploy += fmt.Sprintf(" and listen = %q", s.Listen)
	}
	if len(s.Loopback) > 0 {
		deploy += ", and bind its port " + JoinPorts(s.Loopback) + " to 127.0.0.1"
	}
	if s.Listen != "" && c.ServicePort() != c.Tasks[0].Ports[""] {
		deploy += fmt.Sprint(", in place of port ", c.Tasks[0].Ports[""])
	}
	if s.SparePort != 0 {
		deploy += fmt.Sprintf(`; or use listen = "port:%d", and set its port to %[1]d`, s.SparePort)
	}
	return append(steps, deploy)
}

// JoinPorts returns ports separated by commas.
func JoinPorts(ports []int) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ports), "[]"), " ", ", ")
}
