package taskdefinition

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// listenChoices explains the values of listen, for a port.
const listenChoices = `, so its calls to other services on that port would reach itself. Choose how to free the port:
  listen = "loopback"   you configure it to listen on 127.0.0.1:%[1]d
  listen = "port:%[2]d"  you configure it to listen on another port
  listen = "trace"      consul-ecs moves it to 127.0.0.1:%[1]d
Load balancers and other callers still reach it at port %[1]d. Common settings:
  Spring Boot   SERVER_ADDRESS=127.0.0.1 or SERVER_PORT=%[2]d
  ASP.NET Core  ASPNETCORE_URLS=http://127.0.0.1:%[1]d
  gunicorn      --bind 127.0.0.1:%[1]d
  uvicorn       UVICORN_HOST=127.0.0.1 or UVICORN_PORT=%[2]d
  Node, Go      often PORT=%[2]d or HOST=127.0.0.1
  Rails         BINDING=127.0.0.1 or PORT=%[2]d
  nginx         listen 127.0.0.1:%[1]d;
  Redis         --bind 127.0.0.1`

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
		return errors.New("name_ports, listen: these settings require -kind sidecar or dataplane")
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
		case d.Kind == sidecarKind && d.Listen == "" && (port == *d.Port || d.hasNamedPort(port)):
			d.note("port %d is in name_ports, but stays the application's: the task cannot call other services by name on it. "+
				"If it has to, set -listen", port)
		case port == *d.Port && d.Listen == "":
			return fmt.Errorf("listen must be set: the application listens on port %[1]d, which is also in name_ports"+listenChoices, port,
				sparePort(port))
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
	if d.Listen == ecsconfig.ListenLoopback || moved != 0 && d.Outside == ecsconfig.OutsideClosed {
		d.note("configure the application to listen on 127.0.0.1:%d: on 0.0.0.0 it fails with \"address already in use\"",
			d.localPort())
	} else if moved != 0 {
		d.note("configure the application to listen on port %d; its port mapping stays %d", moved, *d.Port)
	}
	return nil
}

// tracedPorts returns the ports at which app-entrypoint has to move a container to 127.0.0.1.
func (d *decorator) tracedPorts(c taskdef.Container) (ports []string) {
	if d.Listen != ecsconfig.ListenTrace {
		return nil
	}
	all := append(d.application().Ports, *d.Port)
	for _, p := range d.ports {
		if d.Outside == ecsconfig.OutsideClosed && !slices.Contains(all, p.Port) {
			all = append(all, p.Port)
		}
	}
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

// sparePort suggests a port for an application that has to leave one.
func sparePort(port int) int { return 10000 + (port+1)%9000 }
