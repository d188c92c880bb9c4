package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/taskdef"
)

// containerService is an ECS service with one task, which runs in containers.
type containerService struct {
	*service
	calls    string             // name of the other service
	replaced chan *taskrun.Task // the latest task that has replaced another one
}

// runContainers runs two services that call each other in containers, where there is a Docker engine. They run until the end.
func (w *world) runContainers(ctx context.Context) error {
	if err := w.startDocker(ctx, os.Getenv("DOCKER_HOST")); err != nil || w.containers == nil {
		return err
	}
	w.report.section("Two services in containers, orders and billing")
	return w.report.do(ctx,
		step{"task-definition -kind sidecar", func(ctx context.Context) (string, error) {
			for _, names := range [][2]string{{"orders", "billing"}, {"billing", "orders"}} {
				s, err := w.createDefinition(ctx, names[0], "default", names[1]+".default", w.sidecarFlags()...)
				if err != nil {
					return "", err
				}
				w.pair = append(w.pair, &containerService{service: s, calls: names[1], replaced: make(chan *taskrun.Task, 1)})
			}
			return containersOf(w.pair[0].service), nil
		}},
		w.commandStep("consul intention create", "each may call the other",
			[]string{"intention", "create", "-partition", demoPartition, "default/orders", "default/billing"},
			[]string{"intention", "create", "-partition", demoPartition, "default/billing", "default/orders"},
		),
		step{"ECS runs a task of each service", w.startPair},
		step{"they call each other", func(ctx context.Context) (string, error) {
			for _, s := range w.pair {
				if err := s.callOther(ctx, s.task); err != nil {
					return "", err
				}
			}
			return "through their proxies", nil
		}},
		step{"docker stop stops the orders task", func(ctx context.Context) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, taskTimeout)
			defer cancel()
			task := w.pair[0].task
			if err := task.DockerStop(ctx, "orders"); err != nil {
				return "", err
			}
			select {
			case <-task.Done():
				return task.Reason(), nil
			case <-ctx.Done():
				return "", ctx.Err()
			}
		}},
		step{"ECS starts a replacement task", func(ctx context.Context) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, taskTimeout)
			defer cancel()
			s := w.pair[0]
			select {
			case task := <-s.replaced:
				return "task " + task.ID[:8] + " calls billing", errors.Join(task.Await(ctx, s.name, taskdef.ConditionHealthy), s.callOther(ctx, task))
			case <-ctx.Done():
				return "", ctx.Err()
			}
		}},
	)
}

// startPair starts a task of each service, and waits until the applications are healthy.
func (w *world) startPair(ctx context.Context) (string, error) {
	for _, s := range w.pair {
		var err error
		if s.task, err = w.runContainerTask(s); err != nil {
			return "", err
		}
		w.replacing.Go(func() { w.replace(ctx, s, s.task) })
	}
	healthy, cancel := context.WithTimeout(ctx, taskTimeout) // replace runs for longer
	defer cancel()
	for _, s := range w.pair {
		if err := s.task.Await(healthy, s.name, taskdef.ConditionHealthy); err != nil {
			return "", fmt.Errorf("%w\n%s", err, s.logOf(sidecar))
		}
	}
	return fmt.Sprintf("task %s, task %s", w.pair[0].task.ID[:8], w.pair[1].task.ID[:8]), nil
}

func (w *world) runContainerTask(s *containerService) (*taskrun.Task, error) {
	spec := w.taskSpec(s.definition)
	spec.Group = "service:" + s.name
	return w.containers.Run(spec)
}

// replace starts another task whenever the task of a service has ended, until ctx ends. A task that was never healthy is
// replaced later.
func (w *world) replace(ctx context.Context, s *containerService, task *taskrun.Task) {
	for {
		soon := time.After(restartDelay)
		select {
		case <-task.Done():
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
		if task.Container(s.name).Health != awslocal.Healthy {
			select {
			case <-soon:
			case <-ctx.Done():
				return
			}
		}
		next, err := w.runContainerTask(s)
		if err != nil {
			if ctx.Err() == nil {
				w.report.notice(fmt.Sprintf("Failed to start a task for service %s: %v", s.name, err))
			}
			return
		}
		w.report.notice(fmt.Sprintf("Task %s of %s has stopped: %s. Task %s replaces it.", task.ID[:8], s.name, task.Reason(), next.ID[:8]))
		select {
		case <-s.replaced:
		default:
		}
		s.replaced <- next
		task = next
	}
}

// callOther calls the other service through the application of a task, until it responds.
func (s *containerService) callOther(ctx context.Context, task *taskrun.Task) error {
	_, err := callUntil(ctx, newCaller(false), "http://"+net.JoinHostPort(task.IPv4, strconv.Itoa(s.port))+"/"+s.calls, false)
	return err
}
