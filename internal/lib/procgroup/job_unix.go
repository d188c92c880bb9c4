//go:build !windows && !plan9

package procgroup

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const pollInterval = 10 * time.Millisecond // interval for checking whether a process group has exited, since there is no event

// KillGroup starts cmd in a new process group, which is killed when cmd's context ends.
func KillGroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}

// Run runs cmd, which was created with ctx. When ctx ends, cmd and the child processes get SIGTERM, and after patience
// SIGKILL. If cmd exits before, the child processes continue to run. A command with input from a terminal is terminated
// without child processes: in a separate process group it could not read from the terminal.
func Run(ctx context.Context, cmd *exec.Cmd, patience time.Duration) error {
	cmd.WaitDelay = patience
	if readsTerminal(cmd) {
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
		return cmd.Run()
	}
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTSTP) // Ctrl-Z would stop this process but not cmd
	defer signal.Stop(stops)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	err := cmd.Run()
	if ctx.Err() == nil || cmd.Process == nil {
		return err
	}
	group := -cmd.Process.Pid
	for ; patience > 0 && !errors.Is(syscall.Kill(group, 0), syscall.ESRCH); patience -= pollInterval {
		time.Sleep(pollInterval)
	}
	_ = syscall.Kill(group, syscall.SIGKILL) // all processes may have exited
	return err
}

func readsTerminal(cmd *exec.Cmd) bool {
	file, ok := cmd.Stdin.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetInt(int(file.Fd()), unix.TIOCGPGRP)
	return err == nil
}
