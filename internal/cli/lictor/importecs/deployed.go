package importecs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/taskdefinition"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const alreadyDeployed = "already in the mesh. The import keeps the sidecar's name and ports, but does not read the servers: `mesh/` and " +
	"`names/` would reset intentions, protocols, routes and names. Copy only what is new into the files that you have applied."

func (d *definition) containers() (containers []taskdef.Container) {
	var outer struct {
		TaskDefinition       struct{ ContainerDefinitions []json.RawMessage }
		ContainerDefinitions []json.RawMessage
	}
	_ = json.Unmarshal(d.text, &outer) // decorate reports invalid definitions
	for _, text := range slices.Concat(outer.TaskDefinition.ContainerDefinitions, outer.ContainerDefinitions) {
		var c taskdef.Container
		_ = json.Unmarshal(text, &c) // as above; a number in quotes does not affect the other fields
		containers = append(containers, c)
	}
	return containers
}

// needsMerge reports whether s has joined the mesh with other files than those of the output directory.
func (s *service) needsMerge() bool { return s.deployed != nil && s.earlier == nil }

// sidecarHas reports whether the deployed sidecar has p among its named ports.
func (s *service) sidecarHas(p *port) bool {
	if s.deployed == nil {
		return false
	}
	for _, named := range s.deployed.Service.Ports {
		if named.Port == p.number {
			return true
		}
	}
	return false
}

// meshConfig returns the settings of consul-ecs in the definition, nil if it has none.
func (d *definition) meshConfig() (*ecsconfig.Config, error) {
	for _, c := range d.containers() {
		if !c.IsSidecar() && c.Getenv(ecsconfig.EnvironmentVariable) == "" {
			continue
		}
		for _, s := range c.Secrets {
			if slices.Contains([]string{ecsconfig.ServiceVariable, ecsconfig.PortVariable, ecsconfig.EnvironmentVariable}, s.Name) {
				return nil, fmt.Errorf("%s is a secret: move it to environment", s.Name)
			}
		}
		settings, err := ecsconfig.SidecarJSON(c.Getenv)
		if err != nil {
			return nil, err
		}
		config := &ecsconfig.Config{Envoy: strings.EqualFold(c.Getenv(ecsconfig.ProxyVariable), ecsconfig.ProxyEnvoy)}
		if err := json.Unmarshal(settings, config); err != nil {
			return nil, err
		}
		if config.Service.Name = strings.ToLower(cmp.Or(config.Service.Name, d.Family)); notInName.MatchString(config.Service.Name) {
			return nil, fmt.Errorf("the service name %q has other characters than letters, digits, - and _", config.Service.Name)
		}
		return config, nil
	}
	return nil, nil
}

// readDeployed starts s with the ports of its sidecar, if it has one, since the applied name table refers to them.
func (s *service) readDeployed() (err error) {
	if s.deployed, err = s.definition.meshConfig(); s.deployed == nil {
		return err
	}
	if number := s.deployed.Service.Port; number != 0 {
		s.port(number)
	}
	for _, p := range s.deployed.Service.Ports {
		s.port(p.Port).name = p.Name
	}
	return nil
}

// checkScopes returns an error if the import would move a sidecar to another partition or namespace.
func (m *move) checkScopes() error {
	flags := func(partition, namespace string) string {
		return strings.ToLower("-partition " + cmp.Or(partition, tenancy.DefaultName) + " -namespace " + cmp.Or(namespace, tenancy.DefaultName))
	}
	for _, s := range m.services {
		if s.deployed == nil || m.postponed(s) {
			continue
		}
		if own := flags(s.deployed.Service.Partition, s.deployed.Service.Namespace); own != flags(m.settings.Partition, m.settings.Namespace) {
			return fmt.Errorf("%s already has a sidecar in another partition or namespace: import with %s, "+
				"or leave it out with -only", s.label, own)
		}
	}
	return nil
}

// keepDeployed adds the settings of the sidecar that the application and its calls depend on, unless -outside or -proxy
// replaces them. setNames adds its listen.
func (s *service) keepDeployed(t *taskdefinition.Settings) {
	old := s.deployed
	if old == nil {
		return
	}
	if old.Envoy {
		t.Proxy = cmp.Or(t.Proxy, ecsconfig.ProxyEnvoy)
	}
	t.NamePorts = unique(slices.Concat(t.NamePorts, old.Names.Ports))
	t.Outside = cmp.Or(t.Outside, old.Application.Outside)
	if old.Rollback {
		t.Rollback = cmp.Or(t.Rollback, new(true))
	}
	if port := old.Application.LoadBalancerPort; port != 0 { // the ECS service refers to it
		t.LoadBalancerPort = &port
		if name := s.definition.sidecarPortName(port); name != "" { // and Lattice to this
			t.LoadBalancerPortName = &name
		}
	}
}

// sidecarPortName returns the name of the sidecar's mapping of a port, or "".
func (d *definition) sidecarPortName(port int) string {
	for _, c := range d.ContainerDefinitions {
		for _, m := range c.PortMappings {
			if c.Name == ecsconfig.SidecarContainer && m.tcpPort() == port {
				return m.Name
			}
		}
	}
	return ""
}
