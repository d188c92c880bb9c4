package config

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/agent/local"
)

// Services parses a file with only service definitions. format is "hcl" or "json"; empty uses the extension of name,
// and HCL without an extension, which includes JSON.
func Services(name, format string, text []byte) ([]local.ServiceDefinition, error) {
	if format == "" {
		format = formatOf(name)
	}
	if len(text) > maxFileBytes {
		return nil, fmt.Errorf("failed to parse %s: the file is larger than %d bytes", name, maxFileBytes)
	}
	given, _, err := parse(name, format, text)
	if err != nil {
		return nil, err
	}
	var all []local.ServiceDefinition
	var wrong problems
	for _, key := range slices.Sorted(maps.Keys(given)) {
		s := given[key]
		if s.field.defines != serviceType {
			wrong.add("invalid config key %s", key)
			continue
		}
		all = appendDefined(all, s.value)
	}
	if err := wrong.err(); err != nil {
		return nil, fmt.Errorf("failed to parse %s: %w"+
			"Only services are registered. The file of an agent is for `consul agent -config-file`: keep its services in a file of their own", name, err)
	}
	return all, nil
}

// checkServices returns the error with which an agent would reject the services and checks.
func checkServices(c *Config) error {
	if p := c.SidecarPorts; p.Min > p.Max {
		return fmt.Errorf("ports.sidecar_min_port: %d is above ports.sidecar_max_port: %d", p.Min, p.Max)
	}
	if p := c.ExposePorts; p.Min > p.Max {
		return fmt.Errorf("ports.expose_min_port: %d is above ports.expose_max_port: %d", p.Min, p.Max)
	}
	return local.Validate(c.Local(), c.Services, c.Checks)
}
