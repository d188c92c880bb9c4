package taskdefinition

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

func (d *decorator) application() ecsconfig.Application {
	a := ecsconfig.Application{Listen: d.Listen, Outside: d.Outside}
	for _, port := range d.NamePorts {
		if port != *d.Port && (d.mappedBy(port) != "" || d.hasNamedPort(port)) {
			a.Ports = append(a.Ports, port)
		}
	}
	return a
}

// localPort returns the port at which the application itself listens.
func (d *decorator) localPort() int { return cmp.Or(d.application().MovedPort(), *d.Port) }

// mappedBy returns the name of the container that maps a TCP port, "" if there is none.
func (d *decorator) mappedBy(port int) string {
	if i := slices.IndexFunc(d.original.Containers, func(c taskdef.Container) bool { return mapsPort(c, port) }); i >= 0 {
		return d.original.Containers[i].Name
	}
	return ""
}

// ownPortError is for a name port that the application holds. The module sidecar and the CDK library have the same text.
func (d *decorator) ownPortError(port int) error {
	other := fmt.Sprintf("If not, give it a list of its own without %d: -name-port overrides -config and the input, "+
		"and -name-port none is the empty list.", port)
	if d.file.setsPorts {
		other = fmt.Sprintf("Or give the services that it calls another port in %s, and call them there.", d.ServicesFile)
	}
	return fmt.Errorf(ownPortText, port, other)
}

const ownPortText = `name_ports: the service itself listens on port %[1]d, so its calls by name at that port would bypass the mesh.
Choose one:
  - If it calls names at that port, bind it to 127.0.0.1 and set -listen loopback, or move it to port N and set -listen port:N.
  - %[2]s
  - A cluster that finds its peers by name needs a list without that port, and calls others at localhost, with -upstream SERVICE:9191`

// checkNames checks name_ports, listen and outside. taken has the owners of the task's ports.
func (d *decorator) checkNames(taken map[int]string) error {
	d.NamePorts = slices.Compact(slices.Sorted(slices.Values(d.NamePorts)))
	a := d.application()
	if err := a.Check(); err != nil || len(d.NamePorts) == 0 && d.Listen == "" {
		return err
	}
	moved := a.MovedPort()
	onLoopback := d.Listen != "" && moved == 0
	switch {
	case !d.withoutAgent():
		return errors.New("name_ports, listen: these settings require -kind sidecar")
	case d.transparent():
		return errors.New("name_ports and listen cannot be combined with -transparent: remove them and call NAME.virtual.consul, " +
			"or remove -transparent")
	case d.Listen != "" && *d.Port == 0:
		return errors.New("listen: the service has no port: remove -listen, or set -port")
	case moved != 0 && (taken[moved] != "" || slices.Contains(d.NamePorts, moved)):
		return fmt.Errorf("listen: port %d belongs to %s: choose another", moved, cmp.Or(taken[moved], "name_ports"))
	}
	for _, port := range d.NamePorts {
		switch other := d.mappedBy(port); {
		case port < 1 || port > math.MaxUint16:
			return fmt.Errorf("name_ports: %d is not a port from 1 to 65535", port)
		case d.Listen == "" && (port == *d.Port || d.hasNamedPort(port)):
			return d.ownPortError(port)
		case port == *d.Port:
		case d.hasNamedPort(port) && !onLoopback:
			return fmt.Errorf(`listen: the application and the proxy (name_ports) both need port %d: set listen to `+
				`"loopback" and bind the application to 127.0.0.1, or to "trace", which does that automatically`, port)
		case d.hasNamedPort(port):
		case taken[port] != "":
			return fmt.Errorf("name_ports: port %d belongs to %s, so the application cannot call other services on it", port, taken[port])
		case other != "" && !onLoopback:
			return fmt.Errorf(`name_ports: container %q listens on port %d, which the proxy needs for calls to other services: `+
				`move the container to another port, or to 127.0.0.1 with listen = "loopback"`,
				other, port)
		}
	}
	d.noteMovedPorts()
	isOwn := func(port int) bool { return port == *d.Port || d.hasNamedPort(port) }
	if d.Listen != "" && slices.ContainsFunc(d.NamePorts, isOwn) {
		d.note("with listen, the service's own name leads to one instance at a time, so a cluster cannot find all its peers by it: " +
			"give a cluster no -listen, and -upstream for other services at its ports")
	}
	return nil
}

// loopbackPorts returns the ports besides the default one at which containers have to listen on 127.0.0.1.
func (d *decorator) loopbackPorts() []int {
	all := d.application().Ports
	for _, p := range d.ports {
		if d.Outside == ecsconfig.OutsideClosed && p.Port != *d.Port && !slices.Contains(all, p.Port) {
			all = append(all, p.Port)
		}
	}
	return all
}

// noteMovedPorts notes every address at which the user has to make a container listen.
func (d *decorator) noteMovedPorts() {
	const failure = `on 0.0.0.0 it fails with "address already in use"`
	switch moved := d.application().MovedPort(); {
	case d.Listen == "" || d.Listen == ecsconfig.ListenTrace:
		return
	case moved != 0 && d.Outside != ecsconfig.OutsideClosed:
		d.note("configure the application to listen on port %d; its port mapping stays %d", moved, *d.Port)
		return
	}
	addresses := map[string][]string{"": {fmt.Sprint("127.0.0.1:", d.localPort())}} // by container; "" has the default port
	for _, port := range d.loopbackPorts() {
		name := d.mappedBy(port)
		if name == d.mappedBy(*d.Port) {
			name = ""
		}
		addresses[name] = append(addresses[name], fmt.Sprint("127.0.0.1:", port))
	}
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		owner := "the application"
		if name != "" {
			owner = fmt.Sprintf("container %q", name)
		}
		d.note("configure %s to listen on %s: %s", owner, strings.Join(addresses[name], " and "), failure)
	}
}

// HardeningNote starts the note about a hardened definition that gets name ports.
const HardeningNote = "with name_ports the definition is no longer hardened"

// noteHardening notes that the sidecar of a task with names is less restricted than the application.
func (d *decorator) noteHardening() {
	hardened := slices.ContainsFunc(d.original.Containers, func(c taskdef.Container) bool {
		user, _, _ := strings.Cut(c.User, ":")
		return slices.Contains(d.Apps, c.Name) && (c.ReadonlyRootFilesystem || user != "" && user != "0" && user != "root")
	})
	if hardened && len(d.NamePorts) > 0 {
		d.note("%s: the sidecar starts as root, with a writable root file system (ECS.20 and ECS.5 of Security Hub). "+
			"To avoid that, use -upstream SERVICE:9191 instead, and call localhost:9191", HardeningNote)
	}
}

// tracedPorts returns the ports at which app-entrypoint has to move a container to 127.0.0.1.
func (d *decorator) tracedPorts(c taskdef.Container) (ports []string) {
	if d.Listen != ecsconfig.ListenTrace {
		return nil
	}
	all := slices.Insert(d.loopbackPorts(), len(d.application().Ports), *d.Port) // the order of the other generators
	first := d.Apps[max(0, slices.IndexFunc(d.Apps, func(name string) bool { return !d.runsToCompletion(name) }))]
	for _, port := range all {
		if cmp.Or(d.mappedBy(port), first) == c.Name {
			ports = append(ports, strconv.Itoa(port))
		}
	}
	return ports
}

// traceContainers puts app-entrypoint before the containers that it has to move, with the shutdown delay if they have one.
func (d *decorator) traceContainers() error {
	for i, original := range d.original.Containers {
		ports, c := d.tracedPorts(original), &d.containers[i]
		if len(ports) == 0 {
			continue
		}
		if !slices.Contains(d.Apps, original.Name) {
			return fmt.Errorf("listen: container %q listens on a port in name_ports, which the proxy needs. The mode trace "+
				"resolves this conflict only for application containers: add the container with -app", original.Name)
		}
		if err := unknownProgram(original); err != nil {
			return fmt.Errorf("listen: cannot use the mode trace: %w", err)
		}
		var entry []string
		if err := c.get("entryPoint", &entry); err != nil {
			return err
		}
		if _, _, delayed := splitEntrypoint(entry); !delayed {
			if len(entry) == 0 && !slices.Contains(d.pinned, original.Name) {
				d.note("container %q now starts through consul-ecs app-entrypoint, which replaces its image's ENTRYPOINT; "+
					"if the image has one, copy it to entryPoint in the input", original.Name)
			}
			entry = append([]string{copiedBinary, "app-entrypoint"}, entry...)
			if err := mountBinary(c, original); err != nil {
				return fmt.Errorf("listen: cannot use the mode trace: %w", err)
			}
		}
		c.set("entryPoint", slices.Insert(entry, 2, loopbackPortsFlag+strings.Join(ports, ",")))
	}
	return nil
}

const loopbackPortsFlag = "-loopback-ports="
