//go:build linux

package harness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

// niceness gives a suite 28 times the share of CPU time that other work gets.
const niceness = -15

// Suite describes a package of tests that use the harness.
type Suite struct {
	// Commits are those whose programs the tests run, besides the working tree. They are built first, since the tests have no network.
	Commits []string
	// RealTime raises the priority of the tests and their tasks, for deadlines in real seconds. That starves other work.
	RealTime bool
}

// Main runs the tests and exits. Long tests run in a network namespace, so that they change no route or filter of this machine.
func (s Suite) Main(m *testing.M) {
	if tier.CI.Enabled() && os.Geteuid() == 0 && !isolated() {
		if err := s.runIsolated(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if s.RealTime && isolated() {
		if err := raisePriority(); err != nil {
			fmt.Println("REPORT: other work can starve the tasks, since their priority cannot be raised:", err)
		}
	}
	controlplane.Main(m)
}

func isolated() bool { return os.Getenv(controlplane.IsolatedVariable) != "" }

func (s Suite) runIsolated() error {
	for _, commit := range append(s.Commits, controlplane.TestedCommit()) {
		if commit == "" {
			continue
		}
		for _, name := range []string{"lictor", "consul-ecs"} {
			if _, err := programs.Release(name, commit); err != nil {
				return err
			}
		}
	}

	// This process outlives an interrupt, so that it can end the callers that the tests have started.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	runtime.LockOSThread() // Pdeathsig follows the thread
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", `ip link set lo up; exec "$@"`, "-"}, os.Args...)...)
	cmd.Env = append(os.Environ(), controlplane.IsolatedVariable+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// With a session of their own, raisePriority affects only these tests.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }() // what a panic, a timeout or an interrupt has left
	return cmd.Wait()
}

// raisePriority keeps other work on the machine from starving this session, which has the servers and tasks. Linux shares the cores
// between sessions if it groups them, and otherwise between threads.
func raisePriority() error {
	err := os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(niceness)), 0o600)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syscall.Setpriority(syscall.PRIO_PGRP, 0, niceness)
}

// Need skips a test unless its tasks can run, and the programs are installed.
func Need(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range append(names, "ip") {
		installed.Program(t, name)
	}
	if !isolated() {
		t.Skip("needs root for network namespaces, and harness.Suite.Main as TestMain")
	}
}
