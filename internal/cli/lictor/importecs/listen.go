package importecs

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// listenUnchanged is the mode for a service that calls no other service at its own ports.
const listenUnchanged = "unchanged"

const listenUsage = "Set up calls by host name in the first deployment. If an application listens on a port at which it also calls " +
	"other services, this `mode` frees the port for the proxy: loopback, port:N or trace, as in lictor task-definition. " +
	"Use SERVICE=MODE for one service, and SERVICE=unchanged if it calls no service at its own port. Can be repeated. " +
	"Example: -listen web=loopback (default: lictor doctor -move tells you later which services need it)"

// listenFlag extends -listen of lictor task-definition by SERVICE=MODE.
type listenFlag struct {
	all       flag.Value
	byService map[string]string
}

func (listenFlag) String() string { return "" }

func (f listenFlag) Set(text string) error {
	name, mode, ok := strings.Cut(strings.ToLower(text), "=")
	if !ok {
		return f.all.Set(text)
	}
	if mode == "" || mode != listenUnchanged && (ecsconfig.Application{Listen: mode}).Check() != nil {
		return fmt.Errorf("the mode %q is not loopback, port:N, trace or %s", mode, listenUnchanged)
	}
	f.byService[name] = mode
	return nil
}

// assignListen finds the services of -listen SERVICE=MODE, by their name in the mesh or else in ECS.
func (m *move) assignListen() error {
	byName := m.servicesByName()
	for _, name := range slices.Sorted(maps.Keys(m.serviceListen)) {
		if byName[name] == nil {
			return fmt.Errorf("-listen: there is no service %q: choose one of %s", name, join(slices.Collect(maps.Keys(byName))))
		}
		byName[name].listen = m.serviceListen[name]
	}
	for _, s := range m.services {
		if s.earlier == nil {
			continue
		}
		if s.listen != "" && s.listen != s.earlier.Listen {
			return fmt.Errorf("-listen: %s was imported earlier, and -add does not change its files: set listen in services/%s.*", s.label, s.name)
		}
		s.listen = s.earlier.Listen
	}
	return nil
}

// collisions returns the ports at which the task listens, and which its proxy needs for names. The sidecar needs none for a name
// that leads to the same port of the task itself.
func (m *move) collisions(s *service) []int {
	needed := slices.Concat(m.settings.NamePorts, m.earlier.namePorts(s.earlier))
	for _, callee := range m.services {
		for _, a := range callee.aliases {
			if callee != s || a.to.number != a.number {
				needed = append(needed, a.number)
			}
		}
	}
	return slices.DeleteFunc(unique(needed), func(number int) bool {
		return !slices.ContainsFunc(s.mappings(), func(m portMapping) bool { return m.tcpPort() == number }) && !s.hasPort(number)
	})
}

// allGetNames reports whether the user wants name ports in all services without an observation. See decision 123.
func (m *move) allGetNames() bool {
	t := m.settings
	return len(t.NamePorts) > 0 || t.Listen != "" || t.Outside == ecsconfig.OutsideClosed
}

// sharedNamePorts returns the name ports that all services get. -add keeps them, since another one can be a port of an earlier service.
func (m *move) sharedNamePorts() []int {
	if m.add {
		return m.earlier.NamePorts
	}
	if !m.allGetNames() {
		return nil
	}
	return m.namePorts()
}

// setNames sets the name ports, listen and outside in t. Unless the user asks for them, s gets only those of its running sidecar.
func (m *move) setNames(s *service, t *taskdefinition.Settings) {
	mode := s.listen
	if s.deployed != nil {
		mode = cmp.Or(mode, s.deployed.Application.Listen)
	}
	if !m.allGetNames() && s.listen == "" {
		t.Listen = mode
		return
	}

	t.NamePorts = unique(slices.Concat(t.NamePorts, m.namePorts()))
	if len(s.ports) == 0 || len(s.ecs.LoadBalancers) > 0 {
		t.Outside = ""
	}
	switch collisions := m.collisions(s); {
	case mode == listenUnchanged:
		t.Listen, t.Outside = "", ""
		t.NamePorts = slices.DeleteFunc(t.NamePorts, func(port int) bool { return slices.Contains(collisions, port) })
	case mode != "" || len(collisions) > 0 || t.Outside == ecsconfig.OutsideClosed:
		t.Listen = cmp.Or(mode, t.Listen, ecsconfig.ListenLoopback)
	default:
		t.Listen, t.Outside = "", ""
	}
}

// omitOwnPorts removes the ports of a service without listen from the name ports in t. If another service has a name at such a port,
// which a sidecar of 0.7.0 can have been deployed with, only the user knows whether s calls it. -add changes no file of an earlier service.
func (m *move) omitOwnPorts(s *service, t *taskdefinition.Settings) error {
	if t.Listen != "" {
		return nil
	}
	for _, port := range m.collisions(s) {
		if s.earlier == nil && s.hasPort(port) && slices.Contains(t.NamePorts, port) {
			return fmt.Errorf("its calls to other services at its own port %d bypass the mesh, since its sidecar has that name port "+
				"without listen: import with -listen %[2]s=loopback, or with -listen %[2]s=%s if it makes none",
				port, s.name, listenUnchanged)
		}
	}
	t.NamePorts = slices.DeleteFunc(t.NamePorts, s.hasPort)
	return nil
}

// ingressCollisions returns the ports at which Service Connect's proxy listens, and which the new task definition needs.
func (s *service) ingressCollisions() []int {
	t := s.settings
	needed := slices.Concat(reservedPorts(t), t.NamePorts, []int{ecsconfig.Application{Listen: t.Listen}.MovedPort()})
	for _, text := range t.Upstreams {
		if u, err := ecsconfig.ParseUpstream(text); err == nil {
			needed = append(needed, u.LocalBindPort)
		}
	}
	return slices.DeleteFunc(needed, func(port int) bool { return !slices.Contains(s.ingress, port) })
}

// closesCloudMap reports whether the new task definition refuses the callers that find s in Cloud Map.
func (s *service) closesCloudMap() bool {
	return s.cloudMap && s.settings.Outside == ecsconfig.OutsideClosed
}

// staysOpen reports whether the new task definition is closed, but Service Connect's proxy still lets every caller in.
func (s *service) staysOpen() bool {
	return s.servesConnect() && s.settings.Outside == ecsconfig.OutsideClosed
}

// newAddresses returns where the application has to listen from now on; nothing if it needs no change.
func (s *service) newAddresses() (addresses []string) {
	t := s.settings
	if moved := (ecsconfig.Application{Listen: t.Listen}).MovedPort(); moved != 0 && t.Outside == ecsconfig.OutsideClosed {
		return []string{fmt.Sprint("127.0.0.1:", moved)}
	} else if moved != 0 {
		return []string{fmt.Sprint("port ", moved)}
	}
	if t.Listen != ecsconfig.ListenLoopback {
		return nil
	}
	for i, p := range s.ports {
		if i == 0 || t.Outside == ecsconfig.OutsideClosed || slices.Contains(t.NamePorts, p.number) {
			addresses = append(addresses, fmt.Sprint("127.0.0.1:", p.number))
		}
	}
	for _, m := range s.mappings() {
		if slices.Contains(t.NamePorts, m.tcpPort()) {
			addresses = append(addresses, fmt.Sprint("127.0.0.1:", m.tcpPort()))
		}
	}
	return addresses
}
