package run

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// socketPair returns two connected sockets that no other process can reach.
func socketPair() (a, b net.Conn, err error) {
	syscall.ForkLock.RLock() // macOS has no SOCK_CLOEXEC
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}

	a, errA := adopt(fds[0])
	b, errB := adopt(fds[1])
	if errA == nil && errB != nil {
		_ = a.Close()
	}
	if errB == nil && errA != nil {
		_ = b.Close()
	}
	return a, b, errors.Join(errA, errB)
}

func adopt(fd int) (net.Conn, error) {
	file := os.NewFile(uintptr(fd), "socket") //nolint:gosec // a descriptor is not negative
	defer file.Close()
	return net.FileConn(file)
}
