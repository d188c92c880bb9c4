package taskdef

import (
	"path"
	"slices"
	"strings"
)

// IsSidecar reports whether the container runs consul-ecs sidecar, whatever the names of the container and its image.
func (c *Container) IsSidecar() bool { return c.runsConsulECS("sidecar") }

// IsDrainOf reports whether the container runs consul-ecs drain in a task with these containers.
func (c *Container) IsDrainOf(task []Container) bool {
	return c.runsConsulECS("drain") || len(c.Command) > 0 && c.Command[0] == "drain" &&
		slices.ContainsFunc(task, func(other Container) bool { return other.IsSidecar() && other.Image == c.Image })
}

// runsConsulECS reports whether the container runs a command of consul-ecs. Other programs, such as Thanos, have a command
// sidecar too, so something has to name consul-ecs.
func (c *Container) runsConsulECS(command string) bool {
	words := strings.Fields(strings.Join(slices.Concat(c.EntryPoint, c.Command), " "))
	if i := slices.Index(words, command); i != 0 {
		return i > 0 && path.Base(words[i-1]) == "consul-ecs"
	}
	clues := append(c.VariableNames(), c.Name, c.Image)
	if c.HealthCheck != nil {
		clues = append(clues, c.HealthCheck.Command...)
	}
	return slices.ContainsFunc(clues, func(s string) bool { return strings.Contains(s, "consul-ecs") || strings.HasPrefix(s, "CONSUL_ECS_") })
}

// Getenv returns the last value of a variable in the container's environment.
func (c *Container) Getenv(name string) (value string) {
	for _, v := range c.Environment {
		if v.Name == name {
			value = v.Value
		}
	}
	return value
}

// VariableNames returns the names in the container's environment and secrets.
func (c *Container) VariableNames() (names []string) {
	for _, v := range c.Environment {
		names = append(names, v.Name)
	}
	for _, s := range c.Secrets {
		names = append(names, s.Name)
	}
	return names
}
