package taskrun

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const (
	cgroupLabel  = "lictor.cgroup" // label of a pause container with the cgroup of its task
	cgroupPrefix = "lictor-"

	cpuPeriod    = 100_000 // the kernel's default period of a CPU quota, in microseconds
	unitsPerCore = 1024
)

// newCgroup returns the cgroup for the containers of a task, as the engine's setting CgroupParent. The engine creates it with
// the first container.
func (e *Engine) newCgroup(id string) string {
	if e.info.CgroupDriver == "systemd" {
		return cgroupPrefix + id + ".slice"
	}
	return "/" + cgroupPrefix + id
}

// cgroupPaths returns the paths of a cgroup, or of a file in it. Version 1 of cgroups has a directory for each controller, and
// systemd puts the slice of a task into another one.
func cgroupPaths(parent, file string) (paths []string) {
	for _, above := range []string{"", "*", "*/*"} {
		found, _ := filepath.Glob(filepath.Join("/sys/fs/cgroup", above, parent, file)) // the pattern is valid
		paths = append(paths, found...)
	}
	return paths
}

// setLimits limits the memory and the CPU time of all containers of the task together. Like the limit of a container, it has no
// effect on machines whose kernel does not support it.
func (t *Task) setLimits() error {
	limits := map[string]int64{} // by the names of the files in both versions of cgroups
	if memory := t.definition.MemoryMiB() << 20; memory > 0 {
		limits["memory.max"] = memory
		limits["memory.limit_in_bytes"] = memory
	}
	if units := t.definition.CPUUnits(); units > 0 && t.runner.options.LimitCPU {
		quota := units * cpuPeriod / unitsPerCore
		limits["cpu.max"] = quota
		limits["cpu.cfs_quota_us"] = quota
	}

	for file, limit := range limits {
		for _, path := range cgroupPaths(t.cgroup, file) {
			if err := os.WriteFile(path, []byte(strconv.FormatInt(limit, 10)), 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeCgroup removes the cgroup of a task without containers.
func removeCgroup(parent string) {
	if !strings.HasPrefix(strings.TrimPrefix(parent, "/"), cgroupPrefix) {
		return // the task has none
	}
	for _, path := range cgroupPaths(parent, "") {
		_ = os.Remove(path) // systemd may have removed it
	}
}
