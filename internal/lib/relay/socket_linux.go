package relay

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

func readNow(fd uintptr, b []byte) (int, unix.Errno) { return transferNow(unix.SYS_RECVFROM, fd, b, 0) }

func writeNow(fd uintptr, b []byte) (int, unix.Errno) {
	return transferNow(unix.SYS_SENDTO, fd, b, unix.MSG_NOSIGNAL)
}

// transferNow makes a system call that cannot block, without telling the scheduler. That would wake its monitor thread for each
// message of an otherwise idle proxy, and hand the processor to another thread when the receiver runs first.
func transferNow(call, fd uintptr, b []byte, flags uintptr) (int, unix.Errno) {
	//nolint:gosec // the pointer is converted in the call, as package unsafe demands
	n, _, errno := unix.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags|unix.MSG_DONTWAIT, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), 0 //nolint:gosec // at most len(b)
}

func queuesOf(fd uintptr) Queues {
	socket := int(fd) //nolint:gosec // a descriptor fits an int
	info, err := unix.GetsockoptTCPInfo(socket, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.State == unix.BPF_TCP_CLOSE {
		return Queues{} // a Unix socket writes to its peer's queue, and a connection that was reset sends no more
	}
	unread, _ := unix.IoctlGetInt(socket, unix.SIOCINQ) // 0 after an error
	inFlight := info.Unacked > 0 || info.Last_data_sent < forwardingTime
	return Queues{acknowledged: info.Bytes_acked, unsent: info.Notsent_bytes > 0, inFlight: inFlight, unread: unread}
}

// forwardingTime is for how many milliseconds acknowledged data still counts as in flight. Envoy discards what it reads with a reset.
const forwardingTime = 25

func limitUnsent(fd uintptr) {
	const limit = 256 << 10
	socket := int(fd)                                                               //nolint:gosec // a descriptor fits an int
	_ = unix.SetsockoptInt(socket, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, limit) // fails for a Unix socket, whose queue is small
}
