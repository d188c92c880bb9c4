package limit

import (
	"math/rand/v2"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

// ThrottledError is the error for a request above a limit. Its kind is errs.Throttled.
type ThrottledError struct {
	Why   string        // message for the caller
	After time.Duration // when to retry, randomized to spread the retries
}

func (e *ThrottledError) Error() string { return e.Why }

// Unwrap returns the error kind.
func (e *ThrottledError) Unwrap() error { return errThrottled }

var errThrottled = errs.New(errs.Throttled, "throttled")

// RetryAfter returns the seconds for a Retry-After header, at least one.
func (e *ThrottledError) RetryAfter() int { return int((e.After + time.Second - 1) / time.Second) }

// RetryLater returns the error for a short overload.
func RetryLater(why string) *ThrottledError { return newRefused(why, time.Second, 3*time.Second) }

// newRefused returns an error with a random retry time between wait and wait+spread.
func newRefused(why string, wait, spread time.Duration) *ThrottledError {
	return &ThrottledError{Why: why, After: max(time.Second, wait+rand.N(spread))}
}
