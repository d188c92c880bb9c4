package controller

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// scanWithToken creates the namespaces of tasks, and returns the services and tokens of the cluster's tasks; with an error,
// those that it could read. The login metadata in a token's description has the task ID, so tags are not needed.
func (c *controller) scanWithToken(ctx context.Context) ([]taskEntry, error) {
	namespaces, err := c.namespaces(ctx)
	if err != nil {
		return nil, err
	}
	var entries []taskEntry
	services, err := c.services(ctx, namespaces)
	for _, s := range services {
		entries = append(entries, taskEntry{s.task, func() error { return c.deregister(ctx, s) }})
	}
	failed := []error{err}
	for _, namespace := range namespaces {
		tokens, _, err := c.consul.ACL().TokenList((&api.QueryOptions{Partition: c.partition, Namespace: namespace}).WithContext(ctx))
		if err != nil {
			failed = append(failed, fmt.Errorf("failed to list tokens of namespace %q: %w", namespace, err))
		}
		for _, t := range tokens {
			if task := ecsstatus.LoginTask(t.AuthMethod, t.Description, c.clusterARN); task != "" {
				entries = append(entries, taskEntry{task, func() error { return c.deleteToken(ctx, t, task) }})
			}
		}
	}
	return entries, errors.Join(append(failed, c.ensureNamespaces(ctx, namespaces))...)
}

func (c *controller) deleteToken(ctx context.Context, t *api.ACLTokenListEntry, task string) error {
	opts := &api.WriteOptions{Partition: t.Partition, Namespace: t.Namespace}
	if _, err := c.consul.ACL().TokenDelete(t.AccessorID, opts.WithContext(ctx)); err != nil && !aclsetup.IsMissing(err) {
		return fmt.Errorf("failed to delete token %s: %w", t.AccessorID, err)
	}
	c.Log.Info("token deleted successfully: its task has stopped", "accessor_id", t.AccessorID, "task", task)
	return nil
}

// namespaces returns all namespaces of the partition, since each may have login tokens. Servers without namespaces
// return one empty name.
func (c *controller) namespaces(ctx context.Context) ([]string, error) {
	list, _, err := c.consul.Namespaces().List((&api.QueryOptions{Partition: c.partition}).WithContext(ctx))
	if c.partition == "" && aclsetup.IsMissing(err) {
		return []string{""}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("failed to list namespaces: %w", err)
	}
	var names []string
	for _, n := range list {
		if n.DeletedAt == nil {
			names = append(names, n.Name)
		}
	}
	return names, nil
}
