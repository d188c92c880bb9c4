// Command consul-ecs runs in the containers of an ECS task that connect the application with Consul.
package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/memlimit"
	"github.com/lictor/lictor/internal/task"
)

func main() {
	args := os.Args[1:]
	if filepath.Base(os.Args[0]) == "consul-dataplane" { // the name in the published Terraform modules
		args = append([]string{"dataplane"}, args...)
	}
	if len(args) > 0 && (args[0] == "health" || args[0] == "net-dial") {
		// ECS starts these every few seconds. Handlers for all signals and a memory limit would cost more than the check.
		os.Exit(command.Run(context.Background(), command.OSEnv(), task.Root(), args))
	}
	memlimit.SetFromCgroup()
	os.Exit(task.Main(context.Background(), args))
}
