package timerslack

import "syscall"

// Set sets the timer slack of all threads, which new threads and child processes inherit. It does nothing in a build with cgo,
// where Go cannot reach all threads.
func Set() {
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(Slack.Nanoseconds()), 0)
}
