package systemd

import (
	"time"

	"golang.org/x/sys/unix"
)

// monotonic returns the monotonic clock of the system, which systemd uses.
func monotonic() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // this clock always exists
	return time.Duration(now.Nano())
}
