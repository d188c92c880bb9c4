//go:build !linux

package relay

import "syscall"

// DelayPortChoice has an effect only on Linux.
func DelayPortChoice(_, _ string, _ syscall.RawConn) error { return nil }
