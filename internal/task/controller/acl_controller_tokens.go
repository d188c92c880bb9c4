package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

// loginDescription is the prefix of the description of tokens from logins with metadata.
const loginDescription = "token created via login: "

// ecsTask is a task of the cluster, with the partition and namespace in its tags.
type ecsTask struct{ id, partition, namespace string }

// taskLister lists the tasks of the cluster.
type taskLister interface {
	running(ctx context.Context) ([]ecsTask, error)
	ended(ctx context.Context, ids []string) ([]string, error)
	crashLoops(ctx context.Context) ([]ecsstatus.CrashLoop, error)
}

// reconcile creates the namespaces of tasks, and deletes the tokens and services of stopped tasks. The login metadata
// in a token's description has the task ID, so tags are not needed.
func (c *controller) reconcile(ctx context.Context) error {
	namespaces, err := c.namespaces(ctx)
	if err != nil {
		return err
	}
	var failed []error
	var tokens []*api.ACLTokenListEntry
	for _, namespace := range namespaces {
		list, _, err := c.consul.ACL().TokenList((&api.QueryOptions{Partition: c.partition, Namespace: namespace}).WithContext(ctx))
		if err != nil {
			failed = append(failed, fmt.Errorf("failed to list tokens of namespace %q: %w", namespace, err)) // continue with the other namespaces
			continue
		}
		tokens = append(tokens, list...)
	}
	services, err := c.services(ctx, namespaces)
	failed = append(failed, err, c.ensureNamespaces(ctx, namespaces))
	ended, err := c.tasks.ended(ctx, c.tasksOf(tokens, services))
	if err != nil {
		return errors.Join(append(failed, err)...)
	}
	for _, s := range services {
		if slices.Contains(ended, s.task) {
			failed = append(failed, c.deregister(ctx, s))
		}
	}
	for _, t := range tokens {
		task, ok := c.taskOf(t)
		if !ok || !slices.Contains(ended, task) {
			continue
		}
		opts := &api.WriteOptions{Partition: t.Partition, Namespace: t.Namespace}
		if _, err := c.consul.ACL().TokenDelete(t.AccessorID, opts.WithContext(ctx)); err != nil && !aclsetup.IsMissing(err) {
			failed = append(failed, fmt.Errorf("failed to delete token %s: %w", t.AccessorID, err))
			continue
		}
		c.Log.Info("token deleted successfully: its task has stopped", "accessor_id", t.AccessorID, "task", task)
	}
	return errors.Join(failed...)
}

// tasksOf returns the distinct tasks that have tokens or services.
func (c *controller) tasksOf(tokens []*api.ACLTokenListEntry, services []taskService) []string {
	var tasks []string
	for _, t := range tokens {
		if task, ok := c.taskOf(t); ok {
			tasks = append(tasks, task)
		}
	}
	for _, s := range services {
		tasks = append(tasks, s.task)
	}
	slices.Sort(tasks)
	return slices.Compact(tasks)
}

// taskOf returns the task ID of a login token, if the task belongs to this cluster.
func (c *controller) taskOf(t *api.ACLTokenListEntry) (task string, ok bool) {
	text, ok := strings.CutPrefix(t.Description, loginDescription)
	if !ok || t.AuthMethod == "" { // a clone of a login token has the same description
		return "", false
	}
	var meta map[string]string
	if err := json.Unmarshal([]byte(text), &meta); err != nil {
		return "", false
	}
	return meta[aclsetup.MetaTask], meta[aclsetup.MetaTask] != "" && meta[aclsetup.MetaCluster] == c.clusterARN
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

// ensureNamespaces creates the namespaces in the tags of running tasks, with a policy for reading the services of other
// namespaces. Tags are used only with partitions.
func (c *controller) ensureNamespaces(ctx context.Context, have []string) error {
	if c.partition == "" {
		return nil
	}
	tasks, err := c.tasks.running(ctx)
	if err != nil {
		return err
	}
	defaults := func() *api.NamespaceACLConfig {
		return &api.NamespaceACLConfig{PolicyDefaults: []api.ACLLink{{Name: crossNamespace}}}
	}
	var failed []error
	c.withRole = slices.DeleteFunc(c.withRole, func(namespace string) bool { return !slices.Contains(have, namespace) }) // removes deleted namespaces
	for _, namespace := range have {
		failed = append(failed, c.ensureGatewayRole(ctx, namespace))
	}
	for _, t := range tasks {
		switch {
		case t.partition == "" && t.namespace == "":
			continue
		case t.partition == "" || t.namespace == "":
			failed = append(failed, fmt.Errorf("task %s: task definition requires both partition and namespace tags", t.id))
			continue
		case t.partition != c.partition || slices.Contains(have, t.namespace):
			continue
		}
		ns := &api.Namespace{Name: t.namespace, Partition: c.partition, ACLs: defaults()}
		if _, _, err := c.consul.Namespaces().Create(ns, (&api.WriteOptions{Partition: c.partition}).WithContext(ctx)); err != nil {
			failed = append(failed, fmt.Errorf("failed to create namespace %q: %w", t.namespace, err))
			continue
		}
		have = append(have, t.namespace)
		c.Log.Info("namespace created", "namespace", t.namespace)
		failed = append(failed, c.ensureGatewayRole(ctx, t.namespace))
	}
	return errors.Join(append(failed, c.defaultNamespaceReads(ctx))...)
}

// defaultNamespaceReads permits services of the default namespace to read the services of all namespaces.
func (c *controller) defaultNamespaceReads(ctx context.Context) error {
	ns, _, err := c.consul.Namespaces().Read("default", (&api.QueryOptions{Partition: c.partition}).WithContext(ctx))
	if err != nil || ns == nil {
		return err
	}
	if ns.ACLs == nil {
		ns.ACLs = &api.NamespaceACLConfig{}
	}
	if slices.ContainsFunc(ns.ACLs.PolicyDefaults, func(l api.ACLLink) bool { return l.Name == crossNamespace }) {
		return nil
	}
	ns.ACLs.PolicyDefaults = append(ns.ACLs.PolicyDefaults, api.ACLLink{Name: crossNamespace})
	_, _, err = c.consul.Namespaces().Update(ns, (&api.WriteOptions{Partition: c.partition}).WithContext(ctx))
	return err
}
