// Package backoff waits with a context, and computes the wait between retries.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// For waits for d. If ctx ends first, it returns false immediately.
func For(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Backoff computes waits between retries. The upper bound doubles each time, and each wait is a random time in the
// upper half of the range, so that clients with a common failure retry at different times.
type Backoff struct {
	First, Last time.Duration // bounds of the first and of the longest wait

	bound time.Duration // of the previous wait; 0 before the first
}

// Next returns the next wait, for callers with several events to wait for.
func (b *Backoff) Next() time.Duration {
	b.bound = min(max(2*b.bound, b.First), b.Last)
	return b.bound - rand.N(b.bound/2+1)
}

// Wait waits for the time returned by Next. If ctx ends first, it returns false immediately.
func (b *Backoff) Wait(ctx context.Context) bool { return For(ctx, b.Next()) }

// Reset starts again with the first wait, after a successful attempt.
func (b *Backoff) Reset() { b.bound = 0 }
