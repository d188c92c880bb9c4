package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/lib/backoff"
)

const mebibyte = 1 << 20

// cpuTime returns the user and system time of a process, 0 after its exit. /proc has it only in units of 10 ms.
func cpuTime(pid int) time.Duration {
	clock := int32(^pid<<3 | 2) // what clock_getcpuclockid(3) returns on Linux
	var t unix.Timespec
	if unix.ClockGettime(clock, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// privateMemory returns RssAnon in bytes, 0 after the exit. It leaves out the executable, which the kernel can reclaim.
func privateMemory(pid int) int64 { return procValue(pid, "status", "RssAnon") << 10 }

// procValue returns the number after a key in a file of a process, 0 after its exit.
func procValue(pid int, file, key string) (n int64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	_, value, _ := strings.Cut(string(text), "\n"+key+":")
	_, _ = fmt.Sscan(value, &n)
	return n
}

// children returns the child processes of a process.
func children(pid int) (pids []int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		list, _ := os.ReadFile(file) // the thread may have ended
		for field := range strings.FieldsSeq(string(list)) {
			if child, err := strconv.Atoi(field); err == nil {
				pids = append(pids, child)
			}
		}
	}
	return pids
}

// limitCPU works like the CPU quota of a container, without root: once the process has used its share of a period, it is
// stopped until the next one.
func limitCPU(ctx context.Context, p *agentproc.Process, cores float64) {
	const period, interval = 100 * time.Millisecond, 5 * time.Millisecond
	process, quota := p.Cmd.Process, time.Duration(cores*float64(period))
	for allowed := cpuTime(process.Pid); !p.Exited() && ctx.Err() == nil; {
		end := time.Now().Add(period)
		allowed = min(allowed, cpuTime(process.Pid)) + quota // an excess is carried over, unused time is not
		if cpuTime(process.Pid) < allowed {
			_ = process.Signal(syscall.SIGCONT)
		}
		for time.Now().Before(end) && cpuTime(process.Pid) < allowed {
			time.Sleep(interval)
		}
		if cpuTime(process.Pid) >= allowed {
			_ = process.Signal(syscall.SIGSTOP)
			backoff.For(ctx, time.Until(end))
		}
	}
}
