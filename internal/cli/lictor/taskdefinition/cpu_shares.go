package taskdefinition

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// CPUSharesNote starts the note about shares of CPU time with which the application or the proxy starves.
const CPUSharesNote = "CPU shares: "

// maxMeshCPU is the cpu of the largest task, which has 192 cores.
const maxMeshCPU = 192 << 10

// taskCPU returns the cpu of the resulting task, which can be a placeholder or empty.
func (d *decorator) taskCPU() string { return cmp.Or(d.CPU, d.original.CPU) }

func (d *decorator) checkMeshCPU() error {
	if d.MeshCPU == 0 {
		return nil
	}
	if d.MeshCPU < 0 || d.MeshCPU > maxMeshCPU {
		return fmt.Errorf("mesh_cpu: %d must be from 0 to %d CPU units", d.MeshCPU, maxMeshCPU)
	}

	own := taskdef.TotalCPU(d.original.Containers)
	size := taskdef.Definition{CPU: d.taskCPU()}
	if limit := int(size.CPUUnits()); limit > 0 && own+d.MeshCPU > limit {
		return fmt.Errorf("mesh_cpu: %d and the %d of your containers are more than the task's cpu of %d, which ECS rejects: "+
			"lower them, or remove both", d.MeshCPU, own, limit)
	}
	return nil
}

// divideMeshCPU gives a quarter of mesh_cpu to each container that can have a health check, and the rest to the proxy. A health check
// runs with the shares of its container, and ECS replaces a busy task in which it keeps timing out.
func (d *decorator) divideMeshCPU(added []container) {
	rest := d.MeshCPU
	for i, c := range added {
		if c.Name == consulClient || c.Name == healthSync || c.Name == drain && d.Kind == sidecarKind {
			added[i].CPU = d.MeshCPU / 4
			rest -= added[i].CPU
		}
	}
	for i, c := range added {
		if c.Name == sidecar || c.Name == sidecarProxy {
			added[i].CPU = rest
		}
	}
}

// noteCPUShares notes shares with which the application or the proxy starves. A run does not inherit mesh_cpu.
func (d *decorator) noteCPUShares() error {
	if slices.ContainsFunc(d.containers, func(c object) bool { return isPlaceholder(c.text("cpu")) }) {
		return nil
	}
	warning := taskdef.CheckCPUShares(d.original.Containers, d.MeshCPU, d.taskCPU() != "")
	if warning == nil {
		return nil
	}

	if earlier := taskdef.TotalCPU(d.earlierHelpers); warning.ProxyStarves && earlier > taskdef.MinCPUShares {
		warning.Remedy = fmt.Sprintf("set mesh_cpu to %d, as in the input", earlier)
	}
	d.note("%s%s", CPUSharesNote, warning)
	return nil
}
