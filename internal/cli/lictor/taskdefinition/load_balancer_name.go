package taskdefinition

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// portMappingName is the rule for the name in PortMapping of the ECS API.
var portMappingName = regexp.MustCompile(`^[a-z0-9_][a-z0-9_-]{0,63}$`)

// secondPortName returns the name of the sidecar's mapping for a load balancer, or "". An inherited name ends with that mapping.
func (d *decorator) secondPortName() string {
	switch {
	case d.LoadBalancerPortName != nil:
		return *d.LoadBalancerPortName
	case d.Reset || d.secondPort() == 0:
		return ""
	}
	return d.earlierMapping.Name
}

// checkPortName returns an error if the sidecar has no mapping to name, or if ECS would reject the name.
func (d *decorator) checkPortName() error {
	name := d.secondPortName()
	switch {
	case name == "":
		return nil
	case !portMappingName.MatchString(name):
		return fmt.Errorf("load_balancer_port_name: %q must be 1 to 64 lower-case letters, digits, underscores and hyphens, "+
			"and not begin with a hyphen", name)
	case d.loadBalancerPort() == 0:
		return errors.New("load_balancer_port_name: there is no port to name: set -load-balancer-port, or remove the name")
	case d.secondPort() == 0:
		return fmt.Errorf("load_balancer_port_name: port %d is the application's own: name it in the application's portMappings instead",
			*d.Port)
	}
	for _, c := range d.original.Containers {
		if slices.ContainsFunc(c.PortMappings, func(m taskdef.PortMapping) bool { return m.Name == name }) {
			return fmt.Errorf("load_balancer_port_name: container %q already has a port named %q: choose another", c.Name, name)
		}
	}
	return nil
}

// notePortName notes what has to change in the ECS service, if the sidecar's mapping gets another name than in the input.
func (d *decorator) notePortName() error {
	name, earlier := d.secondPortName(), d.earlierMapping.Name
	switch {
	case name == earlier:
	case name == "":
		d.note("the sidecar no longer has a port named %q: if VPC Lattice or ECS Service Gateway selects it, select the "+
			"application's port in the same deployment", earlier)
	default:
		d.note("with VPC Lattice or ECS Service Gateway, select the port name %q in the same deployment, and pass no --load-balancers "+
			"for them", name)
	}
	return nil
}
