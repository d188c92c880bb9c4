package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/lictor/lictor/internal/model/ecsstatus"
)

// parallelRemovals bounds the concurrent removals. Managed servers take up to 300 ms for the deletion of a token.
const parallelRemovals = 16

// ecsTask is a task of the cluster, with the partition and namespace in its tags.
type ecsTask struct{ id, partition, namespace string }

// taskLister lists the tasks of the cluster.
type taskLister interface {
	running(ctx context.Context) ([]ecsTask, error)
	ended(ctx context.Context, ids []string) ([]string, error)
	failures(ctx context.Context) ([]ecsstatus.Failure, error)
}

// taskEntry is something that the servers store for a task.
type taskEntry struct {
	task   string
	remove func() error
}

// reconcile creates the namespaces of tasks, and deletes the tokens and services of stopped tasks.
func (c *controller) reconcile(ctx context.Context) error {
	scan := c.scanWithToken
	if c.login != nil {
		scan = c.scanLoggedIn
	}
	entries, scanErr := scan(ctx)
	if scanErr != nil && len(entries) == 0 {
		return scanErr
	}
	var tasks []string
	for _, entry := range entries {
		tasks = append(tasks, entry.task)
	}
	slices.Sort(tasks)
	tasks = slices.Compact(tasks)
	c.registered.Store(new(slices.Clone(tasks)))
	ended, err := c.tasks.ended(ctx, tasks)
	if err != nil {
		return errors.Join(scanErr, err)
	}
	failed := make([]error, len(entries))
	var removals errgroup.Group
	removals.SetLimit(parallelRemovals)
	for i, entry := range entries {
		if slices.Contains(ended, entry.task) {
			removals.Go(func() error {
				failed[i] = entry.remove()
				return nil
			})
		}
	}
	_ = removals.Wait() // failed has all errors
	return errors.Join(scanErr, errors.Join(failed...))
}

// createNamespaces calls create for the namespaces in the tags of running tasks that have lacks. Tags are used only with partitions.
func (c *controller) createNamespaces(ctx context.Context, have []string, create func(name string) error) error {
	if c.partition == "" {
		return nil
	}
	tasks, err := c.tasks.running(ctx)
	if err != nil {
		return err
	}
	var failed []error
	for _, t := range tasks {
		switch name := strings.ToLower(t.namespace); {
		case (t.partition == "") != (name == ""):
			failed = append(failed, fmt.Errorf("task %s: task definition requires both partition and namespace tags", t.id))
		case t.partition == c.partition && !slices.Contains(have, name):
			have = append(have, name)
			if err := create(name); err != nil {
				failed = append(failed, fmt.Errorf("failed to create namespace %q: %w", name, err))
			} else {
				c.Log.Info("namespace created or recorded", "namespace", name)
			}
		}
	}
	return errors.Join(failed...)
}
