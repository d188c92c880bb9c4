//go:build linux

package calls

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	niceness = -15 // 28 times the share of CPU time that other work gets
	wakeUps  = 10  // about as many as a call through the mesh needs
	attempts = 3   // of a measurement on an overloaded machine

	// From these scheduling delays on, the machine is too busy for the deadlines. A call can be ten times as late, since it also queues
	// behind others in the caller's proxy.
	maxEventDelay   = 250 * time.Millisecond
	maxFiguresDelay = 100 * time.Millisecond
)

// traffic keeps the events, which share it, from running beside the test of figures, whose deadlines are too short for their load.
var traffic sync.RWMutex

// raisePriority keeps other work on the machine from starving this session, which has the servers and tasks. Linux shares the cores
// between sessions if it groups them, and otherwise between threads.
func raisePriority() error {
	err := os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(niceness)), 0o600)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return syscall.Setpriority(syscall.PRIO_PGRP, 0, niceness)
}

// watchScheduler measures how late timers wake a goroutine, until stop returns the longest delay of a series of wakeUps. It uses no
// client, proxy or application, so failing calls do not affect it.
func watchScheduler(ctx context.Context) (stop func() time.Duration) {
	const interval = 25 * time.Millisecond
	ctx, cancel := context.WithCancel(ctx)
	var longest time.Duration
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			began := time.Now()
			for range wakeUps {
				<-time.After(interval)
			}
			longest = max(longest, time.Since(began)-wakeUps*interval)
		}
	})
	return func() time.Duration {
		cancel()
		running.Wait()
		return longest.Round(time.Millisecond)
	}
}

// counts reports whether an attempt counts, given the result of watchScheduler. It must not know the attempt's own result: repeating
// only the bad ones would hide a fault that is not in every attempt.
func counts(t *testing.T, what string, attempt int, delay, limit time.Duration) bool {
	t.Helper()
	switch {
	case delay < limit:
		t.Logf("%s: the scheduling delay is %v", what, delay)
		return true
	case attempt < attempts:
		t.Logf("REPORT: %s: attempt %d of %d is repeated, since the scheduling delay is %v", what, attempt, attempts, delay)
		return false
	default:
		t.Logf("REPORT: %s: the last attempt counts, although the scheduling delay is %v", what, delay)
		return true
	}
}
