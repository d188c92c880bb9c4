package taskrun

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
)

const (
	defaultInterval = 30
	defaultTimeout  = 5
	defaultRetries  = 3
	maxBackoff      = time.Minute // the interval grows at least to this with Options.HealthBackoff
)

// checkHealth runs the health check until the container has ended. The returned channel is closed after the last check.
func (t *Task) checkHealth(c *container, r running, ended <-chan struct{}) <-chan struct{} {
	checked := make(chan struct{})
	h := c.definition.HealthCheck
	if h == nil {
		close(checked)
		return checked
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-ended
		cancel()
	}()
	go func() {
		defer close(checked)
		defer cancel()
		t.followHealth(ctx, c, r, h)
	}()
	return checked
}

// followHealth checks a container like Docker. An interval begins when a check ends. Until the first success, a failed check does not
// count if it began in the start period.
func (t *Task) followHealth(ctx context.Context, c *container, r running, h *taskdef.HealthCheck) {
	seconds := func(n, otherwise int) time.Duration { return time.Duration(cmp.Or(n, otherwise)) * time.Second }
	last := seconds(h.Interval, defaultInterval)
	interval := cmp.Or(t.runner.options.HealthInterval, last)
	changed := time.Now()
	grace := time.Now().Add(time.Duration(h.StartPeriod) * time.Second)
	failures, succeeded := 0, false
	var failingSince time.Time
	for {
		wait := interval
		switch {
		case t.runner.options.StartInterval > 0 && !succeeded && time.Now().Before(grace):
			wait = t.runner.options.StartInterval
		case t.runner.options.HealthBackoff:
			wait = backoff(interval, max(last, maxBackoff), time.Since(changed))
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
		if t.paused.Load() {
			continue
		}
		began := time.Now()
		err := t.runHealthCheck(ctx, c, r, checkCommand(h.Command), seconds(h.Timeout, defaultTimeout))
		health := ""
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			failures, succeeded, health = 0, true, awslocal.Healthy
		case !succeeded && began.Before(grace):
		default:
			if failures++; failures == 1 {
				changed = time.Now() // the next checks follow soon
				failingSince = began
			}
			retries := cmp.Or(h.Retries, defaultRetries)
			early := t.runner.options.SlowFailure && time.Since(failingSince) < time.Duration(retries)*last
			if failures >= retries && !early {
				health = awslocal.Unhealthy
			}
		}
		if health != "" && health != t.Container(c.definition.Name).Health {
			t.change(c, func(s *awslocal.Container) { s.Health = health })
			changed = time.Now()
		}
	}
}

func (t *Task) runHealthCheck(ctx context.Context, c *container, r running, command []string, limit time.Duration) error {
	if inProcess := t.runner.options.RunHealthCheck; inProcess != nil {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if known, err := inProcess(ctx, c.env, command); known {
			return err
		}
	}
	return r.run(ctx, command, nil, limit)
}

// backoff returns the interval of a health check: a quarter of the time since the last change of the result, between
// the first and the last interval.
func backoff(first, last, unchanged time.Duration) time.Duration {
	return max(first, min(last, unchanged/4))
}

func checkCommand(command []string) []string {
	switch command[0] {
	case "CMD":
		return command[1:]
	case "CMD-SHELL":
		return []string{"/bin/sh", "-c", command[1]}
	}
	return command
}

// Exec runs a command in a running container, with the container's environment, and returns the combined output. An
// exit code other than 0 is an error.
func (t *Task) Exec(ctx context.Context, name string, args ...string) (string, error) {
	t.mu.Lock()
	c := t.find(name)
	var r running
	if c != nil {
		r = c.running
	}
	t.mu.Unlock()
	if r == nil {
		return "", fmt.Errorf("task %s has no running container %q", t.ID, name)
	}
	var out bytes.Buffer
	err := r.run(ctx, args, &out, 0)
	return out.String(), err
}
