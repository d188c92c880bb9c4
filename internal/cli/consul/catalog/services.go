package catalog

import (
	"strings"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/local"
	"github.com/lictor/lictor/internal/lib/command"
)

// services has the commands for service registrations of the agent.
func services() *command.Command {
	return &command.Command{
		Name: "services", Short: "Register, deregister and export services",
		Sub:      []*command.Command{servicesDeregister(), servicesExport(), servicesExported(), servicesRegister()},
		Mistaken: map[string]string{"list": "consul catalog services", "ls": "consul catalog services"},
	}
}

// serviceFiles returns the service definitions in files, in order; "-" is standard input.
func serviceFiles(env *command.Env, paths []string) ([]local.ServiceDefinition, error) {
	var all []local.ServiceDefinition
	for _, path := range paths {
		text, err := command.LoadFile(env, path)
		if err != nil {
			return nil, command.Errorf("Failed to load data: %w", err)
		}
		some, ignored, err := config.Services(path, "", []byte(text))
		if err != nil {
			return nil, err
		}
		if len(ignored) > 0 {
			command.Fprintf(env.Err, "Warning: %s: ignored %s: this command reads only services; pass other settings to consul agent -config-file\n",
				path, strings.Join(ignored, ", "))
		}
		for i := range some {
			if some[i].Name == "" {
				return nil, command.Errorf("failed to parse %s: a service has no name", path)
			}
		}
		all = append(all, some...)
	}
	if len(paths) > 0 && len(all) == 0 {
		return nil, command.Errorf("No service is defined in %s", strings.Join(paths, ", "))
	}
	return all, nil
}
