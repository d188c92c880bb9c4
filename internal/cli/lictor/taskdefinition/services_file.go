package taskdefinition

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/mesh/tasknames"
	"github.com/lictor/lictor/internal/model/servicesfile"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// fileState is what a run with -services-file keeps between its steps.
type fileState struct {
	// setsPorts and setsRollback are true unless the user has overridden that setting. The file then overrides the input, so
	// that a run on an earlier output follows its changes.
	setsPorts, setsRollback bool
}

// findFileSettings runs before the settings of the input are inherited.
func (d *decorator) findFileSettings() error {
	if d.ServicesFile != "" {
		d.file = fileState{setsPorts: d.NamePorts == nil, setsRollback: d.Rollback == nil}
	}
	return nil
}

// applyServicesFile sets name_ports and rollback. It needs the service's name and port.
func (d *decorator) applyServicesFile() error {
	if d.ServicesFile == "" {
		return nil
	}
	if d.Kind != sidecarKind {
		return errors.New("services_file: requires -kind sidecar")
	}
	text, err := lictor.ReadBounded(d.ServicesFile, servicesfile.MaxBytes)
	if err != nil {
		return fmt.Errorf("services_file: %w", err)
	}
	file, err := servicesfile.Parse(d.ServicesFile, text)
	if err != nil {
		return err
	}
	service := file.Service(d.Service)
	if service == nil {
		return fmt.Errorf("services_file: %s has no service %q: add it there and run lictor apply first, or set -service",
			d.ServicesFile, d.Service)
	}

	var ports []int
	if !d.transparent() {
		ports = file.NamePorts(service)
	}
	d.setNamePorts(ports)
	for _, p := range service.Ports {
		if p.Name != "" && !slices.ContainsFunc(d.ports, func(own ecsconfig.Port) bool { return own.Name == p.Name }) {
			d.note("in %s the service has the port %s, and calls to it fail in this task: add -named-port %[2]s:PORT", d.ServicesFile, p.Name)
		}
	}
	if d.file.setsRollback {
		d.setRollback(service.Rollback())
	}
	return nil
}

// setNamePorts sets the file's ports unless they are overridden, and notes those that the task loses either way.
func (d *decorator) setNamePorts(ports []int) {
	if !d.file.setsPorts {
		if missing := without(ports, d.NamePorts); len(missing) > 0 {
			d.note("name_ports overrides %s, and lacks %s, so calls by name at these ports do not use the mesh",
				d.ServicesFile, listPorts(missing))
		}
		return
	}
	if dropped := without(d.NamePorts, ports); len(dropped) > 0 {
		d.note("removed the name ports %s of the input: in %s the service calls nothing there", listPorts(dropped), d.ServicesFile)
	}
	d.NamePorts = ports
}

// setRollback sets the file's default, which yields to the settings that rollback contradicts.
func (d *decorator) setRollback(on bool) {
	inInput := d.rollsBack()
	d.Rollback = &on
	if d.checkRollback() != nil {
		d.Rollback = new(false)
	}
	if inInput && !d.rollsBack() {
		d.note("turned off the input's rollback: with %s it is on only for HTTP and gRPC with %s; -rollback overrides that",
			d.ServicesFile, drain)
	}
}

// withPortsOrigin adds to an error about the names where their ports come from, if the user has not written them.
func (d *decorator) withPortsOrigin(err error) error {
	if !d.file.setsPorts || len(d.NamePorts) == 0 {
		return err
	}
	return fmt.Errorf("%w\nname_ports is %s, the ports of the services that it calls in %s", err, listPorts(d.NamePorts), d.ServicesFile)
}

func without(ports, others []int) []int {
	return slices.DeleteFunc(slices.Clone(ports), func(port int) bool { return slices.Contains(others, port) })
}

func listPorts(ports []int) string { return "[" + tasknames.JoinPorts(ports) + "]" }
