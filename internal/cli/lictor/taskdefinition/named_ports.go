package taskdefinition

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// parsePorts parses the named ports. Without the setting port, the first one is the default.
func (d *decorator) parsePorts() error {
	if len(d.Ports) > 0 && !d.withoutAgent() {
		return errors.New("ports: named ports require -kind sidecar")
	}
	var err error
	if d.ports, err = ecsconfig.ParseNamedPorts(d.Ports); err != nil {
		return fmt.Errorf("ports: %w", err)
	}
	switch {
	case len(d.ports) == 0:
	case d.Port == nil:
		d.Port = &d.ports[0].Port
	case !d.hasNamedPort(*d.Port):
		return fmt.Errorf("port: %d is not among ports (the service's named ports): add it with -named-port name:port", *d.Port)
	}
	return nil
}

func (d *decorator) hasNamedPort(port int) bool {
	return slices.ContainsFunc(d.ports, func(p ecsconfig.Port) bool { return p.Port == port })
}
