package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// lifecycleSteps returns the steps for services, sidecars and health checks.
func (w *world) lifecycleSteps(web, api *service) []step {
	both := func(f func(*service) error) error { return errors.Join(f(web), f(api)) }
	return []step{
		{"both services are in the catalog", func(ctx context.Context) (string, error) {
			err := both(func(s *service) error { return w.registered(ctx, s) })
			return demoPartition + "/" + demoNamespace + " and " + demoPartition + "/default", err
		}},
		{"the sidecars report health", func(ctx context.Context) (string, error) {
			return "both checks are passing", both(func(s *service) error { return w.synced(ctx, s, "passing") })
		}},
		{"web becomes unhealthy", func(ctx context.Context) (string, error) {
			if err := os.WriteFile(web.unhealthyFile(), nil, 0o600); err != nil {
				return "", err
			}
			return "its check is critical", w.synced(ctx, web, "critical")
		}},
		{"web is healthy again", func(ctx context.Context) (string, error) {
			if err := os.Remove(web.unhealthyFile()); err != nil {
				return "", err
			}
			return "its check is passing", w.synced(ctx, web, "passing")
		}},
	}
}

// endSteps returns the steps that stop the tasks and check for leftovers.
func (w *world) endSteps(web, api *service) []step {
	both := func(f func(*service) error) error { return errors.Join(f(web), f(api)) }
	return []step{
		{"SIGTERM to both tasks", func(ctx context.Context) (string, error) {
			return stopServices(ctx, web, api)
		}},
		{"both services are gone", func(ctx context.Context) (string, error) {
			return "removed from the catalog", both(func(s *service) error { return w.waitDeregistered(ctx, s) })
		}},
		{"both tasks deleted their ACL tokens", func(ctx context.Context) (string, error) {
			return "none is listed", both(func(s *service) error { return w.checkTokensRemoved(ctx, s) })
		}},
	}
}

// synced waits until the check of the application's container has a status.
func (w *world) synced(ctx context.Context, s *service, status string) error {
	return until(ctx, func(ctx context.Context) error {
		e, err := w.instance(ctx, s, s.name)
		if err != nil {
			return err
		}
		if e == nil {
			return fmt.Errorf("%s is not in the catalog", s.name)
		}
		for _, c := range e.Checks {
			if strings.TrimSuffix(c.CheckID, "-consul-ecs") == e.Service.ID+"-"+s.name && c.Status == status {
				return nil
			}
		}
		return fmt.Errorf("the health check of %s is not %s", s.name, status)
	})
}

// registered waits until the service and its sidecar are in the catalog.
func (w *world) registered(ctx context.Context, s *service) error {
	return until(ctx, func(ctx context.Context) error {
		for _, name := range []string{s.name, s.name + "-sidecar-proxy"} {
			e, err := w.instance(ctx, s, name)
			if err != nil {
				return err
			}
			if e == nil {
				return fmt.Errorf("%s is not in the catalog", name)
			}
		}
		return nil
	})
}

// waitDeregistered waits until neither the service nor its task's node is in the catalog.
func (w *world) waitDeregistered(ctx context.Context, s *service) error {
	return until(ctx, func(ctx context.Context) error {
		for _, name := range []string{s.name, s.name + "-sidecar-proxy"} {
			e, err := w.instance(ctx, s, name)
			if err == nil && e != nil {
				err = fmt.Errorf("%s is still in the catalog", e.Service.ID)
			}
			if err != nil {
				return err
			}
		}
		out, err := w.tools.consul(ctx, w.operator(), "catalog", "nodes", "-partition", demoPartition)
		if err == nil && strings.Contains(out, s.task.ID[:8]) {
			err = fmt.Errorf("the node of %s is still in the catalog:\n%s", s.name, out)
		}
		return err
	})
}

// checkTokensRemoved checks that no token of the task exists.
func (w *world) checkTokensRemoved(ctx context.Context, s *service) error {
	out, err := w.tools.consul(ctx, w.operator(), "acl", "token", "list", "-partition", demoPartition, "-namespace", "*")
	if err == nil && strings.Contains(out, s.task.ID) {
		err = fmt.Errorf("task %s has stopped, but the servers still list an ACL token that it should have deleted:\n%s", s.task.ID, out)
	}
	return err
}
