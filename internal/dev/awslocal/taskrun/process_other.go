//go:build !linux

package taskrun

import (
	"os"
	"syscall"
)

// onThread calls f in a goroutine. A separate thread is needed on Linux only.
func onThread(f func()) { go f() }

func (p *containerThread) containerAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}

func (p *containerThread) commandAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}

func (p *containerThread) started(int) {}

// kill kills the container's process group. Processes that have left the group continue to run.
func (p *containerThread) kill(first *os.Process, _ string) { p.killRest(first.Pid, "") }

func (p *containerThread) killRest(pid int, _ string) { _ = syscall.Kill(-pid, syscall.SIGKILL) }
