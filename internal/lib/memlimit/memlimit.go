// Package memlimit derives GOMEMLIMIT from the memory limit of the container, so that garbage is collected before the
// kernel kills the process. GOMEMLIMIT in the environment has precedence.
package memlimit

import (
	"context"
	"fmt"
	"math"
	"os"
	"runtime/debug"

	automemlimit "github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/lictor/lictor/internal/lib/taskmeta"
)

// percent is the part of a limit for the Go runtime. The rest is for the executable and the kernel's socket buffers.
const percent = 90

// SetFromCgroup applies the lowest limit of the cgroup (v1 or v2) and its visible parents. Without one it does nothing.
func SetFromCgroup() { setFrom(automemlimit.FromCgroup) }

func setFrom(read func() (uint64, error)) {
	if overridden() {
		return
	}
	if limit, err := read(); err == nil {
		lower(limit)
	}
}

// SetFromTask applies the limit of the ECS task, if it is lower. That limit is on the parent of the container's cgroup,
// which a cgroup v2 namespace hides. Outside of ECS it does nothing.
func SetFromTask(ctx context.Context, getenv func(string) string) error {
	if overridden() || getenv(taskmeta.EnvironmentVariable) == "" {
		return nil
	}
	metadata, err := taskmeta.FromEnv(getenv)
	if err != nil {
		return err
	}
	task, err := metadata.Task(ctx)
	if err != nil {
		return fmt.Errorf("failed to read the memory limit of the ECS task: %w", err)
	}
	lower(uint64(max(task.Limits.Memory, 0) * (1 << 20)))
	return nil
}

// The garbage between two collections, in percent of the live heap. Go's default is 100. See decision 42.
const (
	SidecarGCPercent = 25 // runs in every task, and allocates little
	ServerGCPercent  = 50
)

// SetGCPercent sets GOGC, unless the environment does.
func SetGCPercent(garbage int) {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(garbage)
	}
}

// Current returns GOMEMLIMIT in bytes, and false if there is none.
func Current() (int64, bool) {
	limit := debug.SetMemoryLimit(-1)
	return limit, limit != math.MaxInt64
}

func overridden() bool { return os.Getenv("GOMEMLIMIT") != "" }

// lower reduces GOMEMLIMIT to its part of limit, in bytes. 0 is no limit.
func lower(limit uint64) {
	if limit == 0 || limit > math.MaxInt64 {
		return
	}
	current, _ := Current()
	debug.SetMemoryLimit(min(current, int64(limit)/100*percent))
}
