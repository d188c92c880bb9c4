package task

import (
	"context"
	"net"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/task/taskenv"
)

// taskHealth is the health of a task without a client agent at one time.
type taskHealth struct {
	statuses      map[string]string // of the dataplane and the synced containers
	failed        bool              // ECS reports one of them as unhealthy
	proxyStarting bool              // neither ECS nor its ready port reports the proxy as ready yet
}

func (h taskHealth) of(container string) string { return h.statuses[container] }

func (h taskHealth) passing() bool {
	for _, status := range h.statuses {
		if status != taskmeta.Healthy {
			return false
		}
	}
	return true
}

// observe combines the task's metadata with probes of the proxy's and the application's ports.
func (s *catalogSync) observe(ctx context.Context, task *taskmeta.Task, port *portProbe) taskHealth {
	h := taskHealth{statuses: map[string]string{}}
	for _, name := range append([]string{taskenv.DataplaneContainer}, s.Config.HealthSyncContainers...) {
		h.statuses[name] = healthOf(task, name)
		h.failed = h.failed || h.statuses[name] == unhealthy && task.Container(name) != nil
	}
	// ECS has no result for a whole interval of the health check, which probes the same port.
	if status := h.of(taskenv.DataplaneContainer); status != taskmeta.Healthy && status != unhealthy {
		if h.proxyStarting = !s.proxyReady(ctx); !h.proxyStarting {
			h.statuses[taskenv.DataplaneContainer] = taskmeta.Healthy
		}
	}
	if !s.ignoresApplication(task) && !port.open(ctx) {
		h.statuses[taskenv.DataplaneContainer] = portClosed
	}
	return h
}

func (s *catalogSync) proxyReady(ctx context.Context) bool {
	return accepts(ctx, net.JoinHostPort(loopback, strconv.Itoa(s.Config.ReadyPort())))
}

// ignoresApplication reports whether the operator has kept the application's health out of the catalog: all its
// containers run with an ECS health check, and none is synced. The check of the port stands in for a missing health
// check, and does not override that choice. Until ECS reports the proxy as healthy, the application may be missing in task.
func (s *catalogSync) ignoresApplication(task *taskmeta.Task) bool {
	if task.Container(taskenv.ReadyContainer) != nil {
		return false // no definition of 0.1 has it, and on EC2 the application is missing until its image is pulled
	}
	apps := slices.DeleteFunc(slices.Clone(task.Containers), func(c taskmeta.Container) bool { return !taskenv.IsApplication(c) })
	return len(s.Config.HealthSyncContainers) == 0 && len(apps) > 0 && healthOf(task, taskenv.DataplaneContainer) == taskmeta.Healthy &&
		!slices.ContainsFunc(apps, func(c taskmeta.Container) bool { return c.KnownStatus != taskmeta.Running || c.Health.Status == "" })
}
