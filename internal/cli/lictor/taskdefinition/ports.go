package taskdefinition

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// Ports of the agent and of Envoy's admin API.
var (
	reservedPorts    = []int{8300, 8301, 8302, 8500, 8501, 8502, 8600, 19000}
	reservedUDPPorts = []int{8301, 8302, 8600}
)

// findPort sets the service's port to the only TCP port of the application, unless it is a setting. That of an optional container counts
// only if the others have none.
func (d *decorator) findPort() error {
	if d.Port != nil {
		return nil
	}
	var ports []int
	var ranges, ignored []string
	hasRequiredPort := slices.ContainsFunc(d.Apps, func(name string) bool {
		c := d.container(name)
		return !d.isOptional(c) && slices.ContainsFunc(c.PortMappings, func(m taskdef.PortMapping) bool { return !m.UDP() })
	})
	for _, c := range d.original.Containers {
		for _, m := range c.PortMappings {
			name := fmt.Sprintf("%s/%s of %s", cmp.Or(m.Range, strconv.Itoa(m.ContainerPort)), cmp.Or(m.Protocol, "tcp"), c.Name)
			switch {
			case m.UDP(), !slices.Contains(d.Apps, c.Name), hasRequiredPort && d.isOptional(c):
				ignored = append(ignored, name)
			case m.Range != "":
				ranges, ignored = append(ranges, m.Range), append(ignored, name)
			case !slices.Contains(ports, m.ContainerPort):
				ports = append(ports, m.ContainerPort)
			}
		}
	}
	switch {
	case len(ports) > 1:
		return fmt.Errorf("port: required: the application has the port mappings %v. Choose the service's port with -port, "+
			"or its container with -app. To serve several ports, use -named-port", ports)
	case len(ports) == 1:
		d.Port = &ports[0]
		if len(ignored) > 0 {
			d.note("assumed that the service's port is %d, and not %s; -port overrides that", ports[0], strings.Join(ignored, ", "))
		} else if first := d.container(d.Apps[0]); !mapsPort(first, ports[0]) { // perhaps an agent with an unknown image
			d.note("assumed that the service's port is %d, although container %q has no port mapping for it; -port or -app overrides that",
				ports[0], first.Name)
		}
	case len(ranges) > 0:
		return fmt.Errorf("port: required: the application has only the containerPortRange %s: choose a port with -port", ranges[0])
	default:
		d.Port = new(0)
		d.note("the service has no port and receives no calls, because the application has no TCP port mapping; -port sets one")
		if len(ignored) > 0 {
			d.note("ignored these port mappings when choosing the service's port: %s", strings.Join(ignored, ", "))
		}
	}
	return nil
}

// checkPorts returns an error if two listeners of the task have the same port.
func (d *decorator) checkPorts() error {
	owner, tcp, udp := "the agent and Envoy", reservedPorts, reservedUDPPorts
	if d.withoutAgent() {
		owner, tcp, udp = "the sidecar", append([]int{d.readyPort}, dataplanePorts...), nil
	}
	taken := map[int]string{}
	for _, port := range tcp {
		taken[port] = owner
	}
	for _, c := range d.original.Containers {
		for _, m := range c.PortMappings {
			first, last := m.Ports()
			reserved, setting := tcp, "port"
			if m.UDP() {
				reserved = udp
			}
			if m.Range != "" {
				setting = "containerPortRange " + m.Range
			}
			if i := slices.IndexFunc(reserved, func(port int) bool { return first <= port && port <= last }); i >= 0 {
				return fmt.Errorf("container %q: %s: port %d belongs to %s: move the container to another port", c.Name, setting, reserved[i], owner)
			}
		}
	}
	claim := func(setting string, port int, who string) error {
		other := taken[port]
		for _, c := range d.original.Containers {
			if mapsPort(c, port) && setting != "port" {
				other = fmt.Sprintf("the application, in container %q", c.Name)
			}
		}
		switch {
		case port < 1 || port > 65535:
			return fmt.Errorf("%s: %d is not a port from 1 to 65535", setting, port)
		case other != "":
			return fmt.Errorf("%s: port %d belongs to %s: choose another", setting, port, other)
		}
		taken[port] = who
		return nil
	}
	if *d.Port != 0 {
		if err := claim("port", *d.Port, "the application"); err != nil {
			return err
		}
	}
	for _, p := range d.ports {
		if p.Port == *d.Port {
			continue
		}
		if err := claim("port", p.Port, "the application"); err != nil {
			return err
		}
	}
	if err := claim("public_listener_port", d.PublicPort, "the proxy's public listener"); err != nil {
		return err
	}
	for _, u := range d.upstreams {
		if cmp.Or(u.LocalBindAddress, "127.0.0.1") != "127.0.0.1" {
			continue // upstreams on different addresses can have one port
		}
		if err := claim("upstreams", u.LocalBindPort, "upstream "+u.DestinationName); err != nil {
			return err
		}
	}
	if err := d.checkNames(taken); err != nil {
		return d.withPortsOrigin(err)
	}
	return d.checkLoadBalancer(taken)
}

// mapsPort reports whether a container has a mapping for a TCP port.
func mapsPort(c taskdef.Container, port int) bool { return mappingIndex(c, port) >= 0 }

// mappingIndex returns the position of the container's first mapping with a TCP port, or -1.
func mappingIndex(c taskdef.Container, port int) int {
	return slices.IndexFunc(c.PortMappings, func(m taskdef.PortMapping) bool {
		first, last := m.Ports()
		return !m.UDP() && first <= port && port <= last
	})
}

const firstUnprivilegedPort = 1024

// lowestPort returns the lowest port at which the proxy listens.
func (d *decorator) lowestPort() int {
	lowest := min(d.PublicPort, d.readyPort)
	for _, u := range d.upstreams {
		lowest = min(lowest, u.LocalBindPort)
	}
	for _, port := range d.NamePorts {
		lowest = min(lowest, port)
	}
	if d.Listen != "" {
		lowest = min(lowest, *d.Port, d.localPort())
	}
	if port := d.loadBalancerPort(); port != 0 {
		lowest = min(lowest, port)
	}
	return lowest
}

// allowLowPorts sets the proxy's kernel parameter if it listens below 1024, which on ECS only root may do.
func (d *decorator) allowLowPorts() error {
	lowest := d.lowestPort()
	if lowest >= firstUnprivilegedPort || d.sidecarNeedsRoot() {
		return nil
	}
	for _, c := range d.original.Containers { // the containers share the parameter, and the last one to start sets it
		for _, control := range c.SystemControls {
			if start, _ := strconv.Atoi(control.Value); control.Namespace == taskdef.UnprivilegedPortStart && start > lowest {
				return fmt.Errorf("container %q: systemControls: with %s = %d the proxy cannot listen on port %d: remove it, or use another port",
					c.Name, control.Namespace, start, lowest)
			}
		}
	}
	d.proxyControls = []taskdef.SystemControl{{Namespace: taskdef.UnprivilegedPortStart, Value: "0"}}
	d.note("added %s = 0 to the proxy's systemControls, so that it can listen on port %d; this affects all containers of the task",
		taskdef.UnprivilegedPortStart, lowest)
	return nil
}
