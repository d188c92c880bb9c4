package proxysetup

import (
	"cmp"
	"fmt"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// parentDeathSignal ends the tasks of a lictor dev that was killed. Only the main thread has it, which initializes variables.
var parentDeathSignal = func() (signal int32) {
	//nolint:gosec // the kernel writes an int
	_, _, _ = unix.Syscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&signal)), 0)
	return signal
}()

// dropRoot changes the user and group of the process to id. Of its capabilities it keeps NET_BIND_SERVICE, also for Envoy:
// names and gateways may have ports such as 80.
func dropRoot(id int) error {
	for _, log := range []*os.File{os.Stdout, os.Stderr} {
		if info, err := log.Stat(); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
			_ = log.Chown(id, id) // needed only if Envoy opens /dev/stdout for an access log
		}
	}
	keeps := prctl(unix.PR_SET_KEEPCAPS, 1, 0) == nil // fails in a build with cgo
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(id)); err != nil {
		return fmt.Errorf("failed to change the group, which needs the capability SETGID: %w", err)
	}
	if err := syscall.Setuid(id); err != nil {
		return fmt.Errorf("failed to change the user, which needs the capability SETUID: %w", err)
	}
	_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(parentDeathSignal), 0, 0, 0) // the change has cleared it
	if !keeps {
		return nil
	}
	_ = prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0) // Envoy's image has setuid programs; every supported kernel has the option
	if setCapabilities(1<<unix.CAP_NET_BIND_SERVICE) != nil {
		return setCapabilities(0) // the container lacks that one
	}
	_ = prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, unix.CAP_NET_BIND_SERVICE) // otherwise Envoy reports its failed bind
	return nil
}

func prctl(option, a, b uintptr) error {
	if _, _, errno := syscall.AllThreadsSyscall6(unix.SYS_PRCTL, option, a, b, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

func setCapabilities(set uint32) error {
	header := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	data := &[2]unix.CapUserData{{Effective: set, Permitted: set, Inheritable: set}}
	//nolint:gosec // unix.Capset changes only one thread
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_CAPSET, uintptr(unsafe.Pointer(header)), uintptr(unsafe.Pointer(data)), 0)
	if errno != 0 {
		return fmt.Errorf("failed to drop capabilities: %w", errno)
	}
	return nil
}
