package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
)

const (
	// maxStops is the number of failed tasks at which a job is given up and a step fails, as with the circuit breaker of ECS.
	maxStops = 3
	// A replacement waits for twice as long as the last one, up to maxBackoff, unless the stopped task has run for stableTime.
	maxBackoff = 30 * time.Second
	stableTime = time.Minute
)

// taskHistory has the tasks of one of the user's definitions.
type taskHistory struct {
	mu       sync.Mutex    // guards the fields below
	latest   *taskrun.Task // nil before the first
	began    time.Time     // when the containers of latest could start
	backoff  time.Duration // for which latest has waited
	stops    int           // tasks that have failed
	failure  error         // of the last of those, or of a task that could not be created
	finished bool          // a job has succeeded
}

func (h *taskHistory) lastFailure() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failure
}

// startOwnTask creates the ECS service of a definition, or starts its job.
func (w *world) startOwnTask(ctx context.Context, t *ownTask) (string, error) {
	var err error
	if t.isJob {
		err = w.runJob(ctx, t)
	} else {
		err = w.createOwnService(ctx, t)
	}
	if err != nil {
		return "", err
	}
	err = until(ctx, func(context.Context) error {
		t.history.mu.Lock()
		defer t.history.mu.Unlock()
		if t.task = t.history.latest; t.task == nil && t.history.failure == nil {
			return errors.New("ECS has not started a task")
		}
		return nil
	})
	if t.task == nil {
		return "", cmp.Or(err, t.history.lastFailure())
	}
	if err := t.await(ctx, sidecar, taskdef.ConditionHealthy); err != nil && t.task.Reason() == "" { // watchOwnTask reports a stop
		return "", err
	}
	return "task " + t.task.ID[:8], nil
}

func (w *world) createOwnService(ctx context.Context, t *ownTask) error {
	input := map[string]any{
		"cluster": clusterName, "serviceName": t.name, "taskDefinition": w.register(&t.service), "desiredCount": 1, "launchType": t.launchType,
	}
	if w.containers == nil { // two tasks would need the same ports
		input["deploymentConfiguration"] = map[string]int{"minimumHealthyPercent": 0, "maximumPercent": 100}
	}
	return w.callECS(ctx, "CreateService", input, new(struct{}))
}

// placeOwnTasks runs the tasks that the local ECS asks for, until ctx ends.
func (w *world) placeOwnTasks(ctx context.Context) {
	w.aws.OnRunTask(func(request awslocal.RunRequest) (string, error) {
		i := slices.IndexFunc(w.own, func(t *ownTask) bool { return request.Cluster == clusterName && request.Group == "service:"+t.name })
		run := w.runSpec
		if i >= 0 {
			run = func(spec taskrun.Spec) (*taskrun.Task, error) { return w.runNext(ctx, w.own[i], spec) }
		}
		task, err := run(taskrun.SpecOf(request))
		if err != nil {
			return "", err
		}
		return task.ID, nil
	})
}

func (w *world) runSpec(spec taskrun.Spec) (*taskrun.Task, error) {
	if !w.hasEngine() {
		spec.Environment = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME")}
	}
	return cmp.Or(w.containers, w.tasks).Run(spec)
}

func (w *world) runJob(ctx context.Context, t *ownTask) error {
	spec := w.taskSpec(t.definition)
	spec.LaunchType = t.launchType
	_, err := w.runNext(ctx, t, spec)
	return err
}

// runNext starts the next task of a definition, and reports its end.
func (w *world) runNext(ctx context.Context, t *ownTask, spec taskrun.Spec) (*taskrun.Task, error) {
	start := make(chan struct{})
	spec.Start = start
	task, err := w.runSpec(spec)

	h := &t.history
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil {
		h.failure = err
		return nil, err
	}
	previous := h.latest
	if time.Since(h.began) >= stableTime {
		h.backoff = 0
	}
	if previous != nil {
		h.backoff = min(max(2*h.backoff, time.Second), maxBackoff)
	}
	backoff := h.backoff
	h.latest, h.began = task, time.Now().Add(backoff)

	go func() { // ends with ctx
		// ECS takes some time to provision a task, so that a crashing service does not spin. A deployment needs both tasks at once.
		if previous != nil && (w.containers == nil || previous.Reason() != "") {
			if !wait(ctx, previous.Done()) || !wait(ctx, time.After(backoff)) {
				return
			}
		}
		if previous != nil {
			w.report.notice(fmt.Sprintf("A new task of %s starts at %s: %s", t.name, task.IPv4, task.LogFile("*")))
		}
		close(start)
		if wait(ctx, task.Done()) {
			w.handleStop(ctx, t, task, spec.Definition)
		}
	}()
	return task, nil
}

// wait waits for an event, and reports whether ctx is still live.
func wait[T any](ctx context.Context, event <-chan T) bool {
	select {
	case <-event:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// handleStop reports the end of a task. ECS replaces that of a service. One without a port is retried, since it may be a worker.
func (w *world) handleStop(ctx context.Context, t *ownTask, task *taskrun.Task, d *taskdef.Definition) {
	finished := t.isJob && hasSucceeded(task, d)
	h := &t.history
	h.mu.Lock()
	h.finished = finished
	if !finished {
		h.stops++
		h.failure = stopError(t.name, task, d)
	}
	stops, failure := h.stops, h.failure
	h.mu.Unlock()

	if finished {
		w.report.notice("The task of " + t.name + " has finished.")
		return
	}
	w.report.notice("The " + failure.Error())
	switch {
	case !t.isJob:
	case stops >= maxStops:
		w.report.notice(fmt.Sprintf("%s has failed %d times, and is not started again.", t.name, stops))
	default:
		if err := w.runJob(ctx, t); err != nil && ctx.Err() == nil {
			w.report.notice(fmt.Sprintf("Failed to start a task of %s: %v", t.name, err))
		}
	}
}

// hasSucceeded reports whether an essential container of the user has exited with 0, and no other has failed.
func hasSucceeded(task *taskrun.Task, d *taskdef.Definition) (succeeded bool) {
	for _, c := range d.Containers {
		switch state := task.Container(c.Name); {
		case !c.IsEssential() || c.Name == drain: // that does not start if the application ends at once
		case !endedCleanly(state):
			return false
		case state.ExitCode == 0 && c.Name != sidecar:
			succeeded = true
		}
	}
	return succeeded
}

// endedCleanly reports whether a container has run, and has exited with 0 or because its task was stopping.
func endedCleanly(c awslocal.Container) bool {
	const terminated = 128 + int(syscall.SIGTERM)
	return c.Known == awslocal.Stopped && c.Reason == "" && (c.ExitCode == 0 || c.ExitCode == terminated)
}

// stopError describes why a task has stopped, with the last lines of the containers that may have caused it.
func stopError(name string, task *taskrun.Task, d *taskdef.Definition) error {
	const maxLines = 5
	text := fmt.Sprintf("task of %s has stopped: %s", name, task.Reason())
	for _, c := range d.Containers {
		state := task.Container(c.Name)
		if state.Known != awslocal.Stopped || (c.Name == sidecar || c.Name == drain) && (state.ExitCode == 0 || endedCleanly(state)) {
			continue
		}
		text += fmt.Sprintf("\n  container %s exited with code %d", c.Name, state.ExitCode)
		lines := strings.FieldsFunc(task.Log(c.Name), func(r rune) bool { return r == '\n' })
		for _, line := range lines[max(0, len(lines)-maxLines):] {
			text += "\n    " + fit(line, 400)
		}
	}
	return errors.New(text)
}

// watchOwnTask waits until a task has been up for two seconds and is healthy, or a job has finished. It returns an error if the tasks
// keep stopping. An application that is not healthy yet is no error: it may be waiting for an intention.
func (w *world) watchOwnTask(ctx context.Context, t *ownTask) (string, error) {
	timeout := 20 * time.Second
	if slices.ContainsFunc(w.own, func(caller *ownTask) bool { return slices.Contains(caller.calls, t.name) }) {
		timeout = taskTimeout // its callers wait for it
	}
	watch, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var finished bool
	var failure error
	h, watched, since := &t.history, t.task, time.Now()
	unhealthy := until(watch, func(ctx context.Context) error {
		h.mu.Lock()
		t.task, finished = h.latest, h.finished
		if h.stops >= maxStops {
			failure = h.failure
		}
		h.mu.Unlock()
		if finished || t.isJob && failure != nil {
			return nil
		}
		e, err := w.instance(ctx, &t.service, t.name)
		if t.task != watched || e == nil {
			watched, since = t.task, time.Now()
		}
		passing := e != nil && e.Checks.AggregatedStatus() == api.HealthPassing && t.task.Reason() == ""
		if err == nil && (!passing || time.Since(since) < 2*time.Second) {
			err = errors.New("not healthy")
		}
		return err
	})
	switch {
	case finished:
		return "and has finished", nil
	case failure != nil && (t.isJob || unhealthy != nil):
		return "", fmt.Errorf("the %w", failure)
	case unhealthy != nil:
		return "but it is not healthy yet", ctx.Err()
	}
	return "healthy in the catalog", nil
}
