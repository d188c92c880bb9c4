// Command consul-ecs runs in the containers of an ECS task that connect the application with Consul.
package main

import (
	"context"
	"os"
	"path/filepath"
	"runtime"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/memlimit"
	"github.com/lictor/lictor/internal/task"
)

func main() {
	args := os.Args[1:]
	if filepath.Base(os.Args[0]) == "consul-dataplane" { // the name in the published Terraform modules
		args = append([]string{"dataplane"}, args...)
	}
	limitMemory(args)
	os.Exit(command.Run(context.Background(), task.OSEnv(), task.Root(), args))
}

// limitMemory configures the runtime for a command whose memory every task pays for (decision 42).
func limitMemory(args []string) {
	runtime.MemProfileRate = 0 // nothing reads the profile
	garbage := memlimit.SidecarGCPercent
	switch {
	case len(args) == 0:
	case args[0] == "drain":
		garbage = -1 // it only waits, so the collector's own memory would be wasted
	case args[0] == "health-sync" && os.Getenv("GOMAXPROCS") == "":
		runtime.GOMAXPROCS(1) // each processor has its own caches of memory
	}
	memlimit.SetGCPercent(garbage)
	memlimit.SetFromCgroup()
}
