//go:build windows || plan9

package procgroup

import (
	"context"
	"os/exec"
	"time"
)

// KillTogether does nothing: there are no process groups on this system.
func KillTogether(*exec.Cmd) {}

// Run runs cmd until its context ends.
func Run(_ context.Context, cmd *exec.Cmd, patience time.Duration) error {
	cmd.WaitDelay = patience
	return cmd.Run()
}
