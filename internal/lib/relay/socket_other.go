//go:build !linux

package relay

import (
	"errors"
	"syscall"
)

func readNow(fd uintptr, b []byte) (int, syscall.Errno) { return withErrno(syscall.Read(int(fd), b)) }

func writeNow(fd uintptr, b []byte) (int, syscall.Errno) { return withErrno(syscall.Write(int(fd), b)) }

func withErrno(n int, err error) (int, syscall.Errno) {
	errno, _ := errors.AsType[syscall.Errno](err) // system calls have no other errors
	return n, errno
}

// queuesOf knows nothing on this system, so a reset does not wait for the kernel's queue.
func queuesOf(uintptr) Queues { return Queues{} }

func limitUnsent(uintptr) {}
