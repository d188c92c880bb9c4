package awsapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/smithy-go/middleware"

	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
)

// throttledAttempts take about two minutes.
const throttledAttempts = 40

// outlastThrottling is the source of configuration that OutlastThrottling adds. The SDK's clients ignore it.
type outlastThrottling struct{ notify func() }

// OutlastThrottling returns a configuration whose Services retry a throttled call for about two minutes, also with a lower
// AWS_MAX_ATTEMPTS. It is for commands that send many requests and have no next round. Other errors get no further attempts.
// notify may be nil. It is called once for each call that is still throttled after the usual attempts.
func OutlastThrottling(cfg aws.Config, notify func()) aws.Config {
	cfg.ConfigSources = append(slices.Clone(cfg.ConfigSources), outlastThrottling{notify})
	return cfg
}

// newRetryer selects a retryer as the SDK's clients do, with two options of its own.
func newRetryer(cfg aws.Config) aws.Retryer {
	options := func(o *retry.StandardOptions) {
		// With an empty quota, a single throttled page would fail a whole command or round. Rounds have their own backoff.
		o.RateLimiter = ratelimit.None
		o.Backoff = retry.BackoffDelayerFunc(retryDelay)
	}

	var retryer aws.Retryer
	switch {
	case cfg.Retryer != nil:
		retryer = cfg.Retryer()
	case cfg.RetryMode == aws.RetryModeAdaptive:
		retryer = retry.NewAdaptiveMode(func(o *retry.AdaptiveModeOptions) { o.StandardOptions = append(o.StandardOptions, options) })
	default:
		retryer = retry.NewStandard(options)
	}
	if cfg.RetryMaxAttempts > 0 {
		return retry.AddWithMaxAttempts(retryer, cfg.RetryMaxAttempts)
	}
	return retryer
}

// retryDelay replaces the SDK's delays, with which each throttled call would hold up a round of the controller for up to 3 s.
func retryDelay(attempt int, _ error) (delay time.Duration, _ error) {
	pause := backoff.Backoff{First: 200 * time.Millisecond, Last: 5 * time.Second}
	for range attempt {
		delay = pause.Next()
	}
	return delay, nil
}

// call sends a request in the SDK's retry loop. It returns the error of the last attempt, also if ctx ends before the next one.
func (s *Service) call(ctx context.Context, action string, body []byte, header http.Header) ([]byte, error) {
	retryer := s.retryer
	usualAttempts := retryer.MaxAttempts() // 0 is unlimited
	outlast := sourcesOf[outlastThrottling](s.cfg)
	var notify func()
	if len(outlast) > 0 && usualAttempts > 0 {
		retryer = retry.AddWithMaxAttempts(retryer, max(usualAttempts, throttledAttempts))
		notify = outlast[0].notify
	}

	var response []byte
	var lastErr error
	var throttled, failed int
	err := retryLoop(ctx, retryer, func(ctx context.Context) error {
		response, lastErr = s.send(ctx, body, header.Clone())
		switch {
		case errs.KindOf(lastErr) == errs.Throttled:
			throttled++
			if throttled == usualAttempts && notify != nil {
				notify()
			}
		case lastErr != nil:
			failed++
			if failed == usualAttempts {
				return retryOverride{error: lastErr, retryable: false}
			}
		}
		return lastErr
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", action, cmp.Or(lastErr, errs.Errorf(errs.Unavailable, "%w", err)))
	}
	return response, nil
}

// retryLoop runs the SDK's retry middleware around a function, which builds its own request.
func retryLoop(ctx context.Context, retryer aws.Retryer, attempt func(context.Context) error) error {
	handler := func(ctx context.Context, _ middleware.FinalizeInput) (middleware.FinalizeOutput, middleware.Metadata, error) {
		return middleware.FinalizeOutput{}, middleware.Metadata{}, attempt(ctx)
	}
	loop := retry.NewAttemptMiddleware(retryer, func(request any) any { return request })
	_, _, err := loop.HandleFinalize(ctx, middleware.FinalizeInput{}, middleware.FinalizeHandlerFunc(handler))
	return err
}

// These errors have the methods by which the SDK's retryers classify a failure. Unlike the SDK's own types, they add no text.
type (
	connectionError struct{ error }
	statusError     struct {
		error
		status int
	}
	retryOverride struct {
		error
		retryable bool
	}
)

func (e connectionError) ConnectionError() bool { return true }
func (e connectionError) Unwrap() error         { return e.error }

func (e statusError) HTTPStatusCode() int { return e.status }
func (e statusError) Unwrap() error       { return e.error }

func (e retryOverride) RetryableError() bool { return e.retryable }
func (e retryOverride) Unwrap() error        { return e.error }
