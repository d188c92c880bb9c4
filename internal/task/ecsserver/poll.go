package ecsserver

import (
	"context"
	"time"
)

const pollInterval = 500 * time.Millisecond

// poll calls done until it returns true or an error, or ctx ends.
func poll(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !pause(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// pollFor is poll with a timeout, which is no error.
func pollFor(ctx context.Context, timeout time.Duration, done func() (bool, error)) error {
	deadline := time.Now().Add(timeout)
	return poll(ctx, func() (bool, error) {
		ok, err := done()
		return ok || time.Now().After(deadline), err
	})
}

// pause returns false if ctx ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
