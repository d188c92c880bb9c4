package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/task/aclsetup"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

const (
	reportInterval  = 2 * reconcileInterval
	reportTimeout   = 5 * time.Second
	maxStoppedPages = 10 // of 100 tasks each
)

// report sends the servers the result of a round, and the failed tasks of the cluster, if a report is due.
func (c *controller) report(ctx context.Context, roundErr error) {
	if ctx.Err() != nil || time.Since(c.reported) < reportInterval {
		return
	}
	c.reported = time.Now()
	if !c.noReports {
		if failures, err := c.tasks.failures(ctx); err != nil {
			roundErr = errors.Join(roundErr, fmt.Errorf("failed to read the stopped tasks: %w", err))
		} else {
			c.failures = failures
		}
	}
	report := ecsstatus.Report{Cluster: c.clusterARN, Command: c.command(), Failures: ecsstatus.Latest(c.failures)}
	if roundErr != nil {
		report.Error = ecsstatus.Shorten(roundErr.Error())
	}
	bounded, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	opts := (&api.WriteOptions{Partition: c.partition}).WithContext(bounded)
	err := c.call(bounded, func(servers *api.Client) error {
		_, err := servers.Raw().Write("/v1/operator/controller-status", report, nil, opts)
		return err
	})
	if c.noReports = aclsetup.IsMissing(err); err != nil && !c.noReports && roundErr == nil && ctx.Err() == nil {
		c.Log.Warn("failed to report the controller's round to the servers", logging.Err, err)
	}
	if c.addresses != nil && err == nil {
		if err := c.reportAddresses(ctx); err != nil && ctx.Err() == nil {
			c.Log.Warn("failed to report the addresses of tasks, so callers without a sidecar are listed without their owner", logging.Err, err)
		}
	}
}

// failures returns the failed tasks of the mesh. A task that has stopped is described only once.
func (e *ecsAPI) failures(ctx context.Context) ([]ecsstatus.Failure, error) {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	ids, _, err := e.list(ctx, taskmeta.Stopped, maxStoppedPages)
	if err != nil {
		return nil, err
	}
	tasks := map[string]*awsapi.Task{}
	var unknown []string
	for _, id := range ids {
		if t := e.stoppedTasks[id]; t != nil && t.LastStatus == taskmeta.Stopped {
			tasks[id] = t
		} else {
			unknown = append(unknown, id)
		}
	}
	described, _, err := e.aws.DescribeTasks(ctx, e.cluster, unknown, "TAGS")
	if err != nil {
		return nil, err
	}
	for _, t := range described {
		tasks[taskmeta.ResourceName(t.TaskARN)] = t
	}
	e.stoppedTasks = tasks
	return ecsstatus.Failures(slices.DeleteFunc(slices.Collect(maps.Values(tasks)), outsideMesh)), nil
}

// outsideMesh decides by tags and names, since the controller may not read task definitions.
func outsideMesh(t *awsapi.Task) bool {
	return !slices.Contains(t.Tags, awsapi.Tag{Key: ecsconfig.TagMesh, Value: "true"}) &&
		!slices.ContainsFunc(t.Containers, func(c awsapi.Container) bool { return strings.HasPrefix(c.Name, "consul-") })
}
