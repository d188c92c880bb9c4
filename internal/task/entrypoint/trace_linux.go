package entrypoint

import (
	"fmt"
	"log/slog"
	"os/exec"
	"runtime"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/lib/logging"
)

// traceGrace is how long tracing goes on after the last port is bound, for its other address family and for workers.
const traceGrace = 3 * time.Second

// tracer changes the wildcard address and those of the task to the loopback address, in bind calls of a process and its descendants.
type tracer struct {
	log     *slog.Logger
	ports   []uint16
	unbound []uint16
	until   time.Time // zero while there are unbound ports

	threads    map[int]*bindCall    // all known ones; nil outside of a changed call
	v6Only     map[string]bool      // by inode
	onLoopback map[uint16]*bindCall // by port, the latest that has bound 127.0.0.1
}

// syscallInfo is struct ptrace_syscall_info.
type syscallInfo struct {
	op   uint8
	_    [23]byte
	nr   uint64 // the result at the exit of a call
	args [6]uint64
	_    [8]byte
}

// startTraced starts cmd so that it listens on the loopback address at ports. wait returns its exit code, or 128 plus a
// signal. Like an init process it collects all children of this process.
func startTraced(cmd *exec.Cmd, ports []uint16, log *slog.Logger) (wait func() int, err error) {
	started, code := make(chan error), make(chan int, 1)
	go func() {
		runtime.LockOSThread() // the tracer is a thread; without an unlock it ends with the goroutine
		cmd.SysProcAttr.Ptrace = true
		if group, err := unix.IoctlGetInt(0, unix.TIOCGPGRP); err == nil && group == unix.Getpgrp() {
			cmd.SysProcAttr.Foreground = true // else it cannot read from the container's pseudoTerminal
		}
		if err := cmd.Start(); err != nil {
			started <- err
			return
		}
		pid := cmd.Process.Pid
		if err := attach(pid); err != nil {
			_ = cmd.Process.Kill()
			started <- fmt.Errorf(`listen = "trace" needs ptrace and Linux 5.3 or later: %w`, err)
			return
		}
		started <- nil
		t := tracer{
			log: log, ports: ports, unbound: slices.Clone(ports),
			threads: map[int]*bindCall{pid: nil}, v6Only: map[string]bool{}, onLoopback: map[uint16]*bindCall{},
		}
		code <- t.run(pid)
	}()
	return func() int { return <-code }, <-started
}

// attach waits for the stop of a new process, and traces its system calls and its descendants.
func attach(pid int) error {
	for {
		if _, err := unix.Wait4(pid, nil, 0, nil); err == nil {
			break
		} else if err != unix.EINTR { //nolint:errorlint // a plain errno
			return err
		}
	}
	if _, err := readSyscall(pid); err != nil {
		return err
	}
	const options = unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_TRACEFORK | unix.PTRACE_O_TRACEVFORK |
		unix.PTRACE_O_TRACEEXEC
	if err := unix.PtraceSetOptions(pid, options); err != nil {
		return err
	}
	return unix.PtraceSyscall(pid, 0)
}

// run handles the stops of all threads until the process main has ended. Once the ports are bound, it detaches from each thread
// at its next stop.
func (t *tracer) run(main int) int {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WALL, nil)
		switch {
		case err == unix.EINTR: //nolint:errorlint // a plain errno
			continue
		case err != nil:
			return -1
		case status.Signaled() && pid == main:
			return 128 + int(status.Signal())
		case status.Exited() && pid == main:
			return status.ExitStatus()
		case !status.Stopped():
			delete(t.threads, pid)
			continue
		}
		signal := status.StopSignal()
		switch _, known := t.threads[pid]; {
		case signal == unix.SIGTRAP|0x80:
			signal = 0
			t.handleSyscall(pid)
		case status.TrapCause() > 0: // a new thread, process or program
			signal = 0
		case !known && signal == unix.SIGSTOP: // the first stop of a new thread
			signal, t.threads[pid] = 0, nil
		}
		request := unix.PTRACE_SYSCALL
		if changed, known := t.threads[pid]; known && changed == nil && !t.until.IsZero() && time.Now().After(t.until) {
			request = unix.PTRACE_DETACH
			delete(t.threads, pid)
		}
		_, _, _ = unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(pid), 0, uintptr(signal), 0, 0) // it may have been killed
	}
}

func readSyscall(pid int) (info syscallInfo, err error) {
	//nolint:gosec // the kernel writes at most the given size
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GET_SYSCALL_INFO, uintptr(pid), unsafe.Sizeof(info),
		uintptr(unsafe.Pointer(&info)), 0, 0)
	if errno != 0 {
		return info, errno
	}
	return info, nil
}

// handleSyscall handles the entry or the exit of a system call.
func (t *tracer) handleSyscall(pid int) {
	info, err := readSyscall(pid)
	changed := t.threads[pid]
	switch {
	case err != nil: // it was killed
	case info.op == unix.PTRACE_SYSCALL_INFO_EXIT && changed != nil:
		t.threads[pid] = nil
		_, _ = unix.PtracePokeData(pid, changed.pointer, changed.original) // it may have been killed
		if info.nr == 0 {
			t.bound(changed)
		}
	case info.op != unix.PTRACE_SYSCALL_INFO_ENTRY:
	case info.nr == unix.SYS_SETSOCKOPT && info.args[1] == unix.IPPROTO_IPV6 && info.args[2] == unix.IPV6_V6ONLY:
		var value [4]byte
		_, err := unix.PtracePeekData(pid, uintptr(info.args[3]), value[:])
		inode := socketOf(pid, info.args[0]).inode
		if delete(t.v6Only, inode); err == nil && value != [4]byte{} {
			t.v6Only[inode] = true
		}
	case info.nr == unix.SYS_BIND:
		if err := t.changeBind(pid, socketOf(pid, info.args[0]), uintptr(info.args[1]), info.args[2]); err != nil {
			t.log.Warn("failed to make the application listen on 127.0.0.1 using ptrace; "+
				"if the application switches to another user, add the SYS_PTRACE capability to its container",
				logging.Err, err)
		}
	}
}

func (t *tracer) bound(call *bindCall) {
	if call.actual == loopback {
		t.onLoopback[call.port] = call
	}
	t.unbound = slices.DeleteFunc(t.unbound, func(p uint16) bool { return p == call.port })
	if len(t.unbound) == 0 && t.until.IsZero() {
		t.until = time.Now().Add(traceGrace)
		t.log.Info("the application now listens on the loopback address; ptrace is no longer needed and will detach",
			"in", traceGrace)
	}
}
