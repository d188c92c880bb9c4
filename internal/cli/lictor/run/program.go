package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/procgroup"
)

// runProgram runs a program with the streams and the variables of this process, and returns its exit code as a shell would.
func runProgram(ctx context.Context, env *command.Env, args []string, signals <-chan os.Signal) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin = env.In
	cmd.Stdout = env.RawOut()
	cmd.Stderr = env.Err
	err := procgroup.Forward(cmd, signals, unlessTyped)
	if err == nil {
		return nil
	}

	exit, started := errors.AsType[*exec.ExitError](err)
	if !started {
		return fmt.Errorf("cannot run the program: %w", err)
	}
	if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return exitCodeOf(status.Signal())
	}
	return command.ExitCode(exit.ExitCode())
}

func exitCodeOf(signal syscall.Signal) command.ExitCode { return command.ExitCode(128 + int(signal)) }

// unlessTyped drops the signals of Ctrl-C and Ctrl-\ in the foreground of a terminal. The program has got them from the terminal
// already, and many programs skip their cleanup at a second one.
func unlessTyped(signal os.Signal) os.Signal {
	if (signal == syscall.SIGINT || signal == syscall.SIGQUIT) && inForeground() {
		return nil
	}
	return signal
}

func inForeground() bool {
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return false
	}
	defer terminal.Close()
	group, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && group == unix.Getpgrp()
}
