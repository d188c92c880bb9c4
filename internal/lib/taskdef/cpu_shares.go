package taskdef

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Values of a container's cpu.
const (
	// MinCPUShares is what ECS gives a container whose cpu is missing, 0 or 1.
	MinCPUShares = 2

	// smallCPU is the most that causes no warning. Samples for monitoring agents have such values, which leave others CPU time.
	smallCPU = 16

	// leastMeshCPU is the least that is advised for the mesh, since its health checks cost the same in a task of any size. A share is
	// no reservation: the application gets all the time that the mesh does not use.
	leastMeshCPU = 128
)

// CPUShares returns the weight with which the container competes with the others of its task for CPU time.
func (c *Container) CPUShares() int { return max(c.CPU, MinCPUShares) }

// TotalCPU returns the sum of the containers' cpu.
func TotalCPU(containers []Container) (total int) {
	for _, c := range containers {
		total += c.CPU
	}
	return total
}

// CPUShareWarning describes shares with which a part of a busy task gets almost no CPU time.
type CPUShareWarning struct {
	// ProxyStarves is false if it is the application that starves.
	ProxyStarves    bool
	Problem, Remedy string
}

// String returns the problem and its remedy as one sentence.
func (w *CPUShareWarning) String() string { return w.Problem + ": " + w.Remedy }

// application returns the containers that serve the task's calls, as far as a definition tells.
func application(running []Container) []Container {
	others := slices.DeleteFunc(slices.Clone(running), IsAgent)
	if len(others) == 0 { // a collector that is a service
		return running
	}
	if withPorts := slices.DeleteFunc(slices.Clone(others), func(c Container) bool { return len(c.PortMappings) == 0 }); len(withPorts) > 0 {
		return withPorts
	}
	return others
}

// CheckCPUShares compares the cpu of the mesh's containers with that of the task's own. It returns nil if neither starves the other.
// The Terraform module sidecar and the CDK library have copies of this rule, which TestStacks_SameContainers compares with it.
func CheckCPUShares(own []Container, meshCPU int, taskHasCPU bool) *CPUShareWarning {
	running := slices.DeleteFunc(slices.Clone(own), func(c Container) bool { return RunsToCompletion(c.Name, own) })
	withCPU := slices.DeleteFunc(slices.Clone(running), func(c Container) bool { return c.CPU <= MinCPUShares })
	applicationHasCPU := slices.ContainsFunc(application(running), func(c Container) bool { return c.CPU > MinCPUShares })

	if meshCPU > MinCPUShares {
		if applicationHasCPU {
			return nil
		}
		return &CPUShareWarning{
			Problem: "cpu is set for the mesh's containers but not for the application, which gets almost no CPU time while they are busy",
			Remedy:  "remove mesh_cpu",
		}
	}
	if !slices.ContainsFunc(withCPU, func(c Container) bool { return c.CPU > smallCPU }) {
		return nil
	}

	var names []string
	for _, c := range withCPU {
		names = append(names, c.Name)
	}
	list := strings.Join(names, ", ")
	warning := &CPUShareWarning{
		ProxyStarves: true,
		Problem:      "cpu is set for " + list + " but not for the mesh's containers, which get almost no CPU time in a busy task",
		Remedy:       "remove cpu from " + list,
	}
	// In a task without cpu, the containers' sum is what ECS reserves on the instance, so the advice keeps that sum.
	if !taskHasCPU && applicationHasCPU {
		largest := slices.MaxFunc(withCPU, func(a, b Container) int { return cmp.Compare(a.CPU, b.CPU) })
		advised := min(max(TotalCPU(withCPU)/8, leastMeshCPU), largest.CPU/2)
		warning.Remedy = fmt.Sprintf("set cpu of %s to %d and mesh_cpu to %d", largest.Name, largest.CPU-advised, advised)
	}
	return warning
}
