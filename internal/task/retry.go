package task

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

// class groups errors by the delay until the next attempt.
type class uint8

const (
	temporary class = iota // something is not available yet: retry soon
	throttled              // too many requests: retry later
	refused                // an operator has to change something: retry rarely
	permanent              // another attempt would return the same error
)

// backoffs has the delays for each class of errors. Callers use a copy.
var backoffs = [...]backoff.Backoff{
	temporary: {First: 100 * time.Millisecond, Last: 5 * time.Second},
	throttled: {First: time.Second, Last: 30 * time.Second},
	refused:   {First: time.Second, Last: 30 * time.Second},
}

// retry calls try until success, a permanent failure or the end of ctx, and returns the last error. Each failure is
// logged with the text complaint.
func retry(ctx context.Context, log *slog.Logger, complaint string, try func(context.Context) error) error {
	pauses := backoffs
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		c := classOf(err)
		if c == permanent || ctx.Err() != nil {
			return err
		}
		wait := pauses[c].Next()
		log.Error(complaint, logging.Err, err, "retry_in", wait.Round(time.Millisecond))
		if !backoff.For(ctx, wait) {
			return err
		}
	}
}

// retryFor is retry with a timeout.
func (t *inTask) retryFor(ctx context.Context, d time.Duration, complaint string, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return retry(ctx, t.log, complaint, try)
}

func classOf(err error) class {
	var status api.StatusError
	if errors.As(err, &status) {
		return classOfStatus(status)
	}
	switch errs.KindOf(err) {
	case errs.Throttled:
		return throttled
	case errs.Invalid:
		return permanent
	case errs.Denied:
		return refused
	}
	return temporary
}

func classOfStatus(err api.StatusError) class {
	switch {
	case err.Code == http.StatusTooManyRequests || strings.Contains(err.Body, "Throttling") || strings.Contains(err.Body, "rate limit"):
		return throttled
	case err.Code == http.StatusBadRequest && strings.Contains(err.Body, "Failed to read request body"):
		return temporary // timeout of a slow connection
	case err.Code == http.StatusBadRequest && strings.Contains(err.Body, "does not exist"):
		return refused // the namespace or partition may not have been created yet
	case err.Code == http.StatusBadRequest, err.Code == http.StatusRequestEntityTooLarge:
		return permanent
	case err.Code == http.StatusForbidden, err.Code == http.StatusUnauthorized:
		return refused
	}
	return temporary
}
