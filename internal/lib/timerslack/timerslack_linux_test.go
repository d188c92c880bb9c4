//go:build !cgo

package timerslack

import (
	"runtime"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSet_AllThreads(t *testing.T) {
	Set()
	var locked, done sync.WaitGroup
	const threads = 16 // some exist, and some are new
	locked.Add(threads)
	for range threads {
		done.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
			if got, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err != nil || int64(got) != Slack.Nanoseconds() {
				t.Errorf("the timer slack of a thread is %d ns, %v; want %v", got, err, Slack)
			}
		})
	}
	done.Wait()
}
