package consul

import (
	"context"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/memlimit"
)

// Main runs consul as the program of this process, and returns the exit code.
func Main(ctx context.Context, args []string) int {
	if len(args) > 1 && args[0] == "connect" && args[1] == "proxy" { // it is a sidecar too (decision 42)
		memlimit.TuneSidecarGC()
	}
	return command.Run(ctx, command.OSEnv(), Root(), args)
}
