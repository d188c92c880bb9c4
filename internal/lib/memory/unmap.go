// Package memory returns memory to the system that an idle process does not use.
package memory

import (
	"context"
	"time"
)

const (
	startTime = 10 * time.Second // for the start of a program
	interval  = 30 * time.Second // costs 1 ms of processor time each
)

// KeepUnmapped calls UnmapProgram after the start, and regularly until ctx ends.
func KeepUnmapped(ctx context.Context) {
	next := time.NewTimer(startTime)
	defer next.Stop()
	for {
		select {
		case <-next.C:
			UnmapProgram()
			next.Reset(interval)
		case <-ctx.Done():
			return
		}
	}
}
